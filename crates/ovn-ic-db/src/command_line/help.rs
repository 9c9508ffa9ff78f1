//! The layout of `--help`: its width, and the groups of commands.

use std::fmt::Write;

use clap::Command;
use ic_terminal::{WIDTH, wrap};

/// The headings of the program's help, each with its commands.
const GROUPS: [(&str, &[&str]); 6] = [
    ("Serve", &["run", "config", "ovsdb-server"]),
    ("Inspect", &["status", "events", "health"]),
    ("Troubleshoot", &["doctor", "trace", "ping", "report"]),
    ("Manage", &["zone", "guard", "cluster", "pki"]),
    (
        "Back up and repair",
        &["backup", "restore", "check", "repair", "compact"],
    ),
    ("About the program", &["version", "completions", "man"]),
];

/// Width of the column with the commands' names.
const NAME_COLUMNS: usize = 14;
/// Indentation of the commands.
const INDENT: usize = 2;
/// Least width of the help. A narrower terminal breaks the lines itself.
const MIN_WIDTH: usize = 40;

/// Wraps all help texts, and groups the program's commands. `clap` has only one heading for them.
pub fn lay_out(program: Command) -> Command {
    let size = console::Term::stdout().size_checked();
    let width = size.map_or(WIDTH, |(_, columns)| usize::from(columns).max(MIN_WIDTH));
    let styles = program.get_styles();
    let (header, literal) = (styles.get_header(), styles.get_literal());
    let mut template = String::from("{about-with-newline}\n{usage-heading} {usage}\n");
    let indent = INDENT + NAME_COLUMNS;
    for (heading, names) in GROUPS {
        let _ = writeln!(template, "\n{header}{heading}:{header:#}");
        for command in names.iter().filter_map(|it| program.find_subcommand(it)) {
            let about = command.get_about().map(ToString::to_string);
            let about = wrap(&about.unwrap_or_default(), width - indent);
            let _ = writeln!(
                template,
                "{:INDENT$}{literal}{:NAME_COLUMNS$}{literal:#}{}",
                "",
                command.get_name(),
                about.join(&format!("\n{:indent$}", ""))
            );
        }
    }
    let _ = write!(
        template,
        "\nFor details: ovn-ic-db help COMMAND\nTo manage this node: ovn-ic-db-node\n\n\
         {header}Options for run (the default command):{header:#}\n{{options}}"
    );
    program.help_template(template).term_width(width)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_command_is_in_one_group() {
        let program = super::super::definition();
        let mut all: Vec<_> = program.get_subcommands().map(Command::get_name).collect();
        let mut grouped = GROUPS.map(|(_, names)| names).concat();
        all.sort_unstable();
        grouped.sort_unstable();
        assert_eq!(grouped, all);
    }
}
