//! Checks and conversions of texts.

use std::path::Path;

use anyhow::{Context, Result, ensure};
use serde_json::Value;

/// Checks that a JSON value contains all of some texts.
pub fn ensure_words(value: &Value, all: &[&str]) -> Result<()> {
    for words in all {
        ensure!(value.to_string().contains(words), "no {words:?} in {value}");
    }
    Ok(())
}

/// Returns a path as a text.
pub fn utf8(path: &Path) -> Result<&str> {
    path.to_str().context("UTF-8")
}

/// Returns a text as one line with single spaces.
pub fn unwrapped(text: &str) -> String {
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}

/// Checks that no line is wider than 80 columns.
pub fn check_width(text: &str) -> Result<()> {
    let wide = text.lines().find(|line| line.chars().count() > 80);
    ensure!(wide.is_none(), "{wide:?} is too wide in:\n{text}");
    Ok(())
}
