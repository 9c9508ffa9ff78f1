//! Renders accepted findings. They are dimmed, and show `-` and `accepted` in place of `!` and the severity, so that
//! they can be recognized without colour.

use std::fmt::Write;

use ic_view::format::age;
use ic_view::text::{Text, text};
use ic_view::view::{Acceptance, View};

use crate::findings::write_headline;
use crate::names::{Names, name, sentence};
use crate::style::{DIM, paint};
use crate::wrap::write_item;

/// The beginning of the first line, as wide as that of a finding with a number of one digit.
const SIGN: &str = "-    ";

/// Appends acceptances after an empty line, each with its finding or with why it has none.
pub fn write_acceptances<'a>(
    out: &mut String,
    view: &View,
    acceptances: impl Iterator<Item = &'a Acceptance>,
) {
    let names = Names::of(view);
    let mut lines = String::new();
    for acceptance in acceptances {
        let what = match &acceptance.finding {
            Some(finding) => names.sentence(&finding.what, &finding.subjects),
            None => sentence(&Text::from(&*view.why_unused(acceptance)), &[]),
        };
        let since = acceptance.finding.as_ref().map(|finding| finding.since);
        let end = since.map_or("unused".to_owned(), |since| {
            format!("accepted, {}", age(view.time, since))
        });
        write_headline(&mut lines, (SIGN, SIGN.len()), &what, (&end, end.len()));
        write_item(&mut lines, &" ".repeat(SIGN.len()), &note(view, acceptance));
        write_item(
            &mut lines,
            &" ".repeat(SIGN.len()),
            &acceptance.end(view.time),
        );
    }
    if !lines.is_empty() {
        out.push('\n');
    }
    for line in lines.lines() {
        let _ = writeln!(out, "{}", paint(line, DIM));
    }
}

/// Returns the key, and who has accepted the finding when and why.
fn note(view: &View, acceptance: &Acceptance) -> String {
    let mut note = text!("{:code} was accepted", acceptance.key);
    if let Some(time) = acceptance.time {
        note = text!("{} {} ago", note, age(view.time, time));
    }
    let mut note = sentence(&note, &[]);
    if !acceptance.user.is_empty() {
        note += &format!(" by {}", name(&acceptance.user));
    }
    match acceptance.reason.as_str() {
        "" => note + ".",
        reason => format!("{note}: {}", sentence(&Text::from(reason), &[])),
    }
}
