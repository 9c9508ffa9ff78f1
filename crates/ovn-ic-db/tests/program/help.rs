//! Tests of `--help`.

use anyhow::{Result, ensure};

use crate::status::check_width;
use crate::terminal::on_terminal;
use crate::view_commands::{command, said};

#[test]
fn help_of_each_command_fits_80_columns() -> Result<()> {
    // The manual pages are named after all commands.
    let pages = tempfile::tempdir()?;
    let line = format!("man {}", pages.path().display());
    ensure!(command("/nowhere", &line).status()?.success());
    let mut checked = Vec::new();
    for page in std::fs::read_dir(pages.path())? {
        let name = page?.file_name().to_string_lossy().into_owned();
        let name = name.trim_end_matches(".1").trim_start_matches("ovn-ic-db");
        let words = match name {
            "-ovsdb-server" => name.replacen('-', " ", 1),
            name => name.replacen('-', " ", 2),
        };
        for flag in ["--help", "-h"] {
            let mut help = command("/nowhere", format!("{words} {flag}").trim());
            let (status, shown) = said(help.env("COLUMNS", "200").output()?)?;
            ensure!(status == 0, "{words}: {shown}");
            check_width(&shown)?;
        }
        checked.push(words);
    }
    ensure!(checked.contains(&" cluster transfer-leader".to_owned()));
    Ok(())
}

#[test]
fn help_has_groups_and_the_width_of_the_terminal() -> Result<()> {
    let (_, shown) = said(command("/nowhere", "--help").output()?)?;
    ensure!(shown.contains("\nTroubleshoot:\n  doctor "), "{shown}");
    for (columns, line) in [(60, "--help"), (120, "--help"), (120, "guard zone -h")] {
        let program = env!("CARGO_BIN_EXE_ovn-ic-db");
        let shown = on_terminal(&format!(
            "stty cols {columns} rows 30; NO_COLOR=1 {program} {line}"
        ))?;
        let widest = shown.lines().map(str::len).max().unwrap_or(0);
        ensure!((columns - 20..=columns).contains(&widest), "{shown}");
    }
    Ok(())
}
