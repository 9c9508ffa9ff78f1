//! The exit statuses of the commands, as `--help`, the man pages and the reference page describe them.

use clap::Command;

/// The exit statuses of a command that is not in [`SPECIAL`].
pub const USUAL: &str = "0 on success, 1 on failure, 2 for invalid arguments";

/// The commands with other exit statuses.
pub const SPECIAL: &[(&str, &str)] = &[
    (
        "config check",
        "0 if the server would start, 1 if a key, file or port is unusable or a certificate is not valid, 2 if a setting is invalid",
    ),
    (
        "status",
        "0 if both databases are available and have a leader, 1 if not, 2 for an unknown transit switch",
    ),
    (
        "doctor",
        "0 if there are no findings, 1 if a finding is critical or no server replies, 3 if there are only warnings or \
         a zone could not be inspected",
    ),
    (
        "trace",
        "0 if a path exists in both directions, 1 if a link is missing or no server replies, 2 for an invalid \
         endpoint or switch, 3 if the path is unknown",
    ),
    (
        "ping",
        "0 if all targets reply, 1 if one does not or packets are lost, 2 if the test could not run or was \
         inconclusive, 3 if the maximum packet size is below the pods' MTU",
    ),
    (
        "report",
        "0 even if no server replies, 1 if FILE cannot be written",
    ),
    (
        "check",
        "0 if all files are valid, 1 if one is damaged, 2 if one cannot be read or a directory has only one of the two databases",
    ),
    (
        "cluster members",
        "0 if both databases are available and have a leader, 1 if not",
    ),
    (
        "cluster ok-to-stop",
        "0 if it is safe to stop, 1 if quorum or the zones' last port would be lost, 2 if the answer is unknown, 3 if the \
         node is not in a cluster or quorum is already lost",
    ),
    ("health", "0 if the server is healthy, 1 if not"),
    ("ovsdb-server", "0 on success, 1 on any error"),
];

/// Returns the entry of [`SPECIAL`] for a command such as `cluster members`.
pub fn special(name: &str) -> Option<&'static str> {
    let entry: Option<&(&str, &str)> = SPECIAL.iter().find(|(it, _)| *it == name);
    entry.map(|(_, statuses)| *statuses)
}

/// Ends the help of each command below `parent` with its exit statuses. `prefix` precedes the commands' names, and is
/// empty if `parent` is the program.
pub fn add_to_help(parent: Command, prefix: &str) -> Command {
    parent.mut_subcommands(|command: Command| {
        let name = format!("{prefix}{}", command.get_name());
        let command = add_to_help(command, &format!("{name} "));
        if command.is_subcommand_required_set() {
            return command;
        }
        let statuses = special(&name).unwrap_or(USUAL);
        let text = match command.get_after_help() {
            Some(examples) => format!("{examples}\n\nExit status: {statuses}."),
            None => format!("Exit status: {statuses}."),
        };
        command.after_help(text)
    })
}
