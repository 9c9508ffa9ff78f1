//! Tests of `--help` and `man`.

use anyhow::{Result, ensure};
use test_harness::cli::Cli;
use test_harness::repository;
use test_harness::text::check_width;

use crate::terminal::on_terminal;

#[test]
fn help_of_each_command_fits_80_columns() -> Result<()> {
    // The manual pages are named after all commands.
    let pages = tempfile::tempdir()?;
    let line = format!("man {}", pages.path().display());
    Cli::new().expect(&line, 0, "")?;
    let mut checked = Vec::new();
    for page in std::fs::read_dir(pages.path())? {
        let name = page?.file_name().to_string_lossy().into_owned();
        let name = name.trim_end_matches(".1").trim_start_matches("ovn-ic-db");
        let words = match name {
            "-ovsdb-server" => name.replacen('-', " ", 1),
            name => name.replacen('-', " ", 2),
        };
        for flag in ["--help", "-h"] {
            let shown =
                Cli::new()
                    .set("COLUMNS", "200")
                    .expect(&format!("{words} {flag}"), 0, "")?;
            check_width(&shown)?;
        }
        checked.push(words);
    }
    ensure!(checked.contains(&" cluster transfer-leader".to_owned()));
    Ok(())
}

#[test]
fn help_has_groups_and_the_width_of_the_terminal() -> Result<()> {
    let (_, shown) = Cli::new().run("--help")?;
    ensure!(shown.contains("\nTroubleshoot:\n  doctor "), "{shown}");
    for (columns, line) in [(60, "--help"), (120, "--help"), (120, "guard zone -h")] {
        let shown = on_terminal(&format!(
            "stty cols {columns} rows 30; NO_COLOR=1 ovn-ic-db {line}"
        ))?;
        let widest = shown.lines().map(str::len).max().unwrap_or(0);
        ensure!((columns - 20..=columns).contains(&widest), "{shown}");
    }
    Ok(())
}

#[test]
fn manual_pages_are_written() -> Result<()> {
    let directory = tempfile::tempdir()?;
    let pages = directory.path().join("man1");
    for _ in 0..2 {
        Cli::new().expect(&format!("man {}", pages.display()), 0, "")?;
    }
    let page = std::fs::read_to_string(pages.join("ovn-ic-db-zone-remove.1"))?;
    ensure!(page.contains("dry\\-run"), "{page}");
    let page = std::fs::read_to_string(pages.join("ovn-ic-db-run.1"))?;
    ensure!(page.matches(".SH ENVIRONMENT").count() == 1, "{page}");
    for variable in ic_settings::variables::VARIABLES {
        let is_listed = page.contains(&format!(".TP\n.B {}\n", variable.name));
        ensure!(is_listed, "{} is missing in:\n{page}", variable.name);
    }
    // A file is in the way.
    Cli::new().expect(&format!("man {}/ovn-ic-db.1", pages.display()), 1, "")?;
    Ok(())
}

#[test]
fn settings_file_of_the_package_never_changes() -> Result<()> {
    let (_, sum) = Cli::new()
        .at(repository())
        .shell("md5sum <packaging/default")?;
    ensure!(
        sum.starts_with("e27a4f8e4beb3bcc471640b83377aa1f"),
        "Do not edit packaging/default. It is a conffile that the installer changes, so dpkg would report a conflict \
         on each migrated host. Describe settings in variables.rs, from which `man ovn-ic-db-run` is made."
    );
    Ok(())
}
