//! Generates the tables of docs/user/reference/commands.md. Run the tests with `UPDATE_EXPECT=1` to write them.

use clap::{Arg, ArgAction, Command};
use ovsdb_testkit::reference::{check_page, table};

use super::{definition, exit_statuses};

/// Where the manual says more about a command.
const LINKS: &[(&str, &str)] = &[
    ("run", "settings.md"),
    ("config check", "settings.md#check-the-settings"),
    ("status", "#status-and-zone"),
    ("zone remove", "#status-and-zone"),
    ("zone release", "#status-and-zone"),
    ("doctor", "#doctor"),
    ("doctor accept", "findings.md#accepted-findings"),
    ("trace", "#trace"),
    ("ping", "#ping"),
    ("report", "#report"),
    ("guard", "guard.md"),
    ("backup", "#backup"),
    ("restore", "#restore"),
    ("repair", "#repair-and-recover"),
    ("cluster add", "cluster.md#adding-a-node"),
    ("cluster ok-to-stop", "cluster.md#before-you-stop-a-member"),
    ("cluster recover", "#repair-and-recover"),
    ("cluster keep-this", DECISION),
    ("cluster join-other", DECISION),
    ("pki", "tls.md#pki"),
    ("health", "#health"),
    ("ovsdb-server", "ovsdb-server.md"),
];
const DECISION: &str = "../troubleshooting.md#a-node-waits-for-a-decision";

/// Returns the visible commands below `parent` that can be run, each with its full name.
fn commands<'a>(parent: &'a Command, prefix: &str) -> Vec<(String, &'a Command)> {
    let mut all = Vec::new();
    for command in parent.get_subcommands().filter(|it| !it.is_hide_set()) {
        let name = format!("{prefix}{}", command.get_name());
        let below = commands(command, &format!("{name} "));
        if !command.is_subcommand_required_set() {
            all.push((name, command));
        }
        all.extend(below);
    }
    all
}

/// Returns the placeholder of an argument's value, after a space. It is empty for a flag without a value.
fn value(argument: &Arg) -> String {
    let takes_value = argument.get_action().takes_values();
    let Some([name]) = argument.get_value_names().filter(|_| takes_value) else {
        return String::new();
    };
    let more = match argument.get_action() {
        ArgAction::Append => "...",
        _ => "",
    };
    if argument.is_positional() && !argument.is_required_set() {
        format!(" [{name}{more}]")
    } else {
        format!(" {name}{more}")
    }
}

fn command_row(name: &str, command: &Command) -> [String; 3] {
    let arguments: String = command.get_positionals().map(value).collect();
    let usage = match LINKS.iter().find(|(it, _)| *it == name) {
        Some((_, link)) => format!("[`{name}{arguments}`]({link})"),
        None => format!("`{name}{arguments}`"),
    };
    let about = command.get_about().expect(name).to_string();
    let statuses = exit_statuses::special(name).unwrap_or_default();
    [usage, about, statuses.to_owned()]
}

fn flag_row(flag: &Arg) -> [String; 2] {
    let name = flag.get_long().expect("a long name");
    let help = flag.get_help().expect(name).to_string();
    [format!("`--{name}{}`", value(flag)), help]
}

#[test]
fn page_has_all_commands_and_the_common_flags() {
    let program = definition();
    let all = commands(&program, "");
    let find = |name: &str| all.iter().find(|(it, _)| it == name).expect(name).1;
    for &(name, _) in LINKS.iter().chain(exit_statuses::SPECIAL) {
        assert!(all.iter().any(|(it, _)| it == name), "no command {name}");
    }
    let rows = all.iter().map(|(name, it)| command_row(name, it));
    let command_table = format!(
        "Unless the table says otherwise, the exit status is {}.\n\n{}",
        exit_statuses::USUAL,
        table(["Command", "Description", "Exit status"], rows)
    );
    // `zone list` has no flags of its own.
    let common = find("zone list").get_arguments();
    let only = find("backup").get_arguments();
    let flags = common.chain(only.filter(|it| it.get_id() == "only"));
    let flag_table = table(["Flag", "Effect"], flags.map(flag_row));
    check_page(
        "commands.md",
        &[("commands", command_table), ("flags", flag_table)],
    );
}

#[test]
fn help_of_each_command_ends_with_its_exit_statuses() {
    let program = definition();
    for (name, command) in commands(&program, "") {
        let end = command.get_after_help().expect(&name).to_string();
        let statuses = exit_statuses::special(&name).unwrap_or(exit_statuses::USUAL);
        let expected = format!("Exit status: {statuses}.");
        assert!(end.ends_with(&expected), "{name}: {end}");
    }
}
