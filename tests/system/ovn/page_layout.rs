//! Checks in a browser that no text of the status page leaves its place, for each example view.

use std::fmt::Write as _;
use std::fs;
use std::path::PathBuf;

use anyhow::{Context, Result, ensure};
use ic_page::TraceQuery;
use ic_view::examples;
use test_harness::browser::Browser;

/// An expression that returns the faults of the page.
const FAULTS: &str = include_str!("page_layout.js");
/// The widths of a phone, a tablet and a desktop's window, in pixels.
const WIDTHS: [u32; 3] = [390, 1024, 1400];

/// Returns the page of each example, and one with a trace.
fn pages() -> Vec<(&'static str, String)> {
    let views = examples::all().into_iter();
    let mut pages = Vec::from_iter(views.map(|(name, view)| (name, ic_page::render(&view))));
    let trace = examples::trace();
    let query = TraceQuery {
        from: trace.from.clone(),
        to: trace.to.clone(),
        switch: None,
        result: Ok(trace),
    };
    let page = ic_page::render(&examples::four_zones());
    pages.push(("trace", ic_page::with_trace(&page, &query)));
    pages
}

#[test]
fn no_text_leaves_its_place() -> Result<()> {
    let folder = tempfile::Builder::new().prefix("page-").tempdir()?;
    let browser = Browser::start(folder.path())?;
    let saved = std::env::var_os("EXAMPLE_PAGES").map(PathBuf::from);
    let directory = fs::canonicalize(saved.as_deref().unwrap_or(folder.path()))?;
    let mut report = String::new();
    for (name, page) in pages() {
        // The script would find no server, and mark the page as out of date.
        let (page, _) = page.rsplit_once("<script>").context("no script")?;
        let file = directory.join(format!("{name}.html"));
        fs::write(&file, page)?;
        browser.open(&format!("file://{}", file.display()))?;
        for width in WIDTHS {
            browser.set_viewport(width, 900)?;
            let faults: Vec<String> = serde_json::from_value(browser.value(FAULTS)?)?;
            for fault in faults {
                writeln!(report, "{name} at {width} px: {fault}")?;
            }
        }
    }
    ensure!(report.is_empty(), "{report}");
    Ok(())
}
