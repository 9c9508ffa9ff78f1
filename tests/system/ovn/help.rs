//! Completion in the real shells, and the man pages as a formatter shows them.

use anyhow::{Result, ensure};
use test_harness::cli::Cli;
use test_harness::programs::require;
use test_harness::repository;

/// The words before the Tab key, and the rest of the last one.
const COMPLETIONS: [(&str, &str); 8] = [
    ("statu", "s"),
    ("--nb-r", "aft-port"),
    ("cluster tr", "ansfer-leader"),
    ("status --w", "atch"),
    ("status --format j", "son"),
    ("cluster ok-to-stop --j", "son"),
    ("guard zone az1 --add-p", "refixes"),
    ("doctor accept --j", "son"),
];

/// Types each line into an interactive shell, after `set_up`. The shell then prints the words that it has completed.
fn check_on_terminal(shell: &str, set_up: &str) -> Result<()> {
    let home = tempfile::tempdir()?;
    let lines = COMPLETIONS.map(|(typed, _)| format!("ovn-ic-db {typed}\t\n"));
    let keys = format!(
        "{set_up}\novn-ic-db() {{ echo \"<$*>\"; }}\n{}exit\n",
        lines.concat()
    );
    let cli = Cli::new().at(home.path()).set("HOME", home.path());
    let cli = cli.set("TERM", "dumb").set("KEYS", keys);
    let (_, shown) = cli.shell(&format!(
        r#"printf %s "$KEYS" | script -qec '{shell}' /dev/null"#
    ))?;
    for (typed, rest) in COMPLETIONS {
        // Zsh ends a flag that takes a value with `=`.
        let is_shown = |end: &str| shown.contains(&format!("<{typed}{rest}{end}>"));
        ensure!(is_shown("") || is_shown("="), "{typed}:\n{shown}");
    }
    Ok(())
}

#[test]
fn bash_completes_subcommands_and_flags() -> Result<()> {
    check_on_terminal("bash --norc", "source <(ovn-ic-db completions bash)")
}

#[test]
fn zsh_completes_subcommands_and_flags() -> Result<()> {
    require("zsh", "zsh")?;
    // The package installs the script as a function of this name.
    let set_up = "ovn-ic-db completions zsh >_ovn-ic-db; fpath=($PWD $fpath); autoload compinit; compinit -u";
    check_on_terminal("zsh -f", set_up)
}

#[test]
fn fish_completes_subcommands_and_flags() -> Result<()> {
    require("fish", "fish")?;
    let home = tempfile::tempdir()?;
    for (typed, rest) in COMPLETIONS {
        let (_, offers) = Cli::new().set("HOME", home.path()).shell(&format!(
            "fish --no-config -c 'ovn-ic-db completions fish | source; complete -C \"ovn-ic-db {typed}\"'"
        ))?;
        let last = typed.rsplit(' ').next().unwrap_or(typed);
        let first = offers.split(['\t', '\n']).next();
        ensure!(first == Some(&format!("{last}{rest}")), "{typed}: {offers}");
    }
    Ok(())
}

/// Formats the page that a command prints, and returns its words. A warning of the formatter is an error.
fn formatted(command: &str) -> Result<String> {
    require("groff", "groff-base")?;
    let script = format!("{command} | groff -man -ww -Tascii -P-cbou -rHY=0");
    let output = Cli::new().at(repository()).command(&script)?.output()?;
    ensure!(
        output.status.success() && output.stderr.is_empty(),
        "{output:?}"
    );
    Ok(single_spaced(&String::from_utf8(output.stdout)?))
}

fn single_spaced(text: &str) -> String {
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}

#[test]
fn man_page_of_run_has_the_settings() -> Result<()> {
    let pages = tempfile::tempdir()?;
    let pages = pages.path().display();
    Cli::new().expect(&format!("man {pages}"), 0, "")?;
    let page = formatted(&format!("cat {pages}/ovn-ic-db-run.1"))?;
    for entry in [
        "OVN_IC_DB_LOG_FORMAT Log format: text or json. Default: text. Flag: --log-format.",
        "POD_NAMESPACE Namespace of the pod. Default: the service account's.",
    ] {
        ensure!(page.contains(entry), "{entry} is missing in: {page}");
    }
    Ok(())
}

#[test]
fn man_page_of_the_node_tool_has_its_whole_usage() -> Result<()> {
    let page = formatted("packaging/make-node-page.sh")?;
    let cli = Cli::new().at(repository());
    let (_, usage) = cli.shell("packaging/ovn-ic-db-node --help")?;
    let paragraphs: Vec<_> = usage.trim_start_matches("Usage:").split("\n\n").collect();
    let headings = ["SYNOPSIS", "DESCRIPTION", "COMMANDS", "NOTES"];
    ensure!(paragraphs.len() == headings.len(), "{usage}");
    for (heading, paragraph) in headings.into_iter().zip(paragraphs) {
        let section = format!("{heading} {}", single_spaced(paragraph));
        ensure!(page.contains(&section), "{section} is missing in: {page}");
    }
    Ok(())
}
