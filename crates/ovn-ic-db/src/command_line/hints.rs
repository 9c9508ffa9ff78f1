//! Suggests the right command when the user enters a plausible but invalid command line.

use clap::error::{ContextKind, ErrorKind};

/// The first words of command lines with their hints. `|` separates alternatives, and `*` is any word but a flag. The
/// first entry that fits counts.
const HINTS: &[(&str, &str)] = &[
    (
        "guard on|enable|start|activate",
        "the guard is turned on in steps: \"ovn-ic-db guard suggest\" prints rules, \"ovn-ic-db guard report\" shows what \
         they would refuse, and \"ovn-ic-db guard enforce\" refuses it",
    ),
    (
        "guard disable|stop|deactivate",
        "\"ovn-ic-db guard off\" turns the guard off",
    ),
    (
        "guard status|show|list|rules",
        "\"ovn-ic-db guard\" shows the guard's mode and rules",
    ),
    (
        "cluster join",
        "\"ovn-ic-db cluster add ADDRESS\" on a member lets a node join",
    ),
    (
        "cluster leave|kick|delete|rm",
        "\"ovn-ic-db cluster remove HOST\" removes a member",
    ),
    (
        "zone add|create",
        "a zone appears when its ovn-ic connects; \"ovn-ic-db guard zone NAME\" sets its rule",
    ),
    (
        "zone delete|del|rm",
        "\"ovn-ic-db zone remove NAME\" removes a zone",
    ),
    ("zone ls|status", "\"ovn-ic-db zone list\" lists the zones"),
    ("zones|list", "\"ovn-ic-db zone list\" lists the zones"),
    (
        "status|doctor|zone *",
        "\"ovn-ic-db zone show NAME\" shows one zone, and \"ovn-ic-db status --host HOST\" asks another server",
    ),
    (
        "members|nodes",
        "\"ovn-ic-db cluster members\" lists the members",
    ),
    ("start|serve", "\"ovn-ic-db run\" starts the server"),
    (
        "log|logs",
        "\"ovn-ic-db events\" shows what has happened, and \"ovn-ic-db report\" ends with the logs",
    ),
    (
        "restore * *",
        "\"ovn-ic-db restore DIR\" restores both backups in a directory, and \"ovn-ic-db restore FILE\" one of them",
    ),
];

/// The hint for `--json` and `--format` where they do not exist.
const NO_JSON: &str = "--json and --format follow a command that has JSON output, as in \"ovn-ic-db status --json\"; \
                       the server's log has --log-format json";

/// Returns the message for an error, or `None` if that of `clap` is better. `words` follow the program's name.
pub fn message(error: &clap::Error, words: &[String]) -> Option<String> {
    let wrong = match error.kind() {
        ErrorKind::InvalidSubcommand => error.get(ContextKind::InvalidSubcommand),
        ErrorKind::UnknownArgument => error.get(ContextKind::InvalidArg),
        _ => None,
    };
    let wrong = wrong?.to_string();
    if ["--json", "--format"].contains(&wrong.as_str()) {
        return Some(format!("{wrong}: not valid here; {NO_JSON}"));
    }
    // A similar command exists if the word is only misspelled.
    let is_misspelled = error.get(ContextKind::SuggestedSubcommand).is_some();
    HINTS.iter().find_map(|(pattern, hint)| {
        let parts: Vec<_> = pattern.split(' ').collect();
        let start = words.get(..parts.len())?;
        let fits = parts.iter().zip(start).all(|(part, word)| match *part {
            "*" => !word.starts_with('-') && !is_misspelled,
            part => part.split('|').any(|it| it == word),
        });
        (fits && start.last() == Some(&wrong))
            .then(|| format!("{}: not a valid command; {hint}", start.join(" ")))
    })
}

#[cfg(test)]
mod tests {
    use super::super::parse;
    use super::*;

    fn hint(line: &str) -> Option<String> {
        let words: Vec<_> = line.split(' ').map(str::to_owned).collect();
        let program = format!("ovn-ic-db {line}");
        message(&parse(program.split(' ')).expect_err(line), &words)
    }

    #[test]
    fn each_guess_gets_its_hint_and_each_hint_names_valid_commands() {
        for (pattern, text) in HINTS {
            let mut lines = vec![String::new()];
            for part in pattern.replace('*', "paris").split(' ') {
                let longer = |line: &String| {
                    part.split('|')
                        .map(|word| format!("{line} {word}"))
                        .collect::<Vec<_>>()
                };
                lines = lines.iter().flat_map(longer).collect();
            }
            for line in lines {
                let found = hint(line.trim());
                assert!(found.is_some_and(|it| it.ends_with(text)), "{line}");
            }
            for command in text.split('"').skip(1).step_by(2) {
                let error = parse(command.split(' ')).err().map(|it| it.kind());
                let is_known = matches!(error, None | Some(ErrorKind::MissingRequiredArgument));
                assert!(is_known, "{command}: {error:?}");
            }
        }
    }

    #[test]
    fn other_mistakes_keep_their_message() {
        for line in ["zone lst", "zone show a b", "status --al", "restore a -x"] {
            assert_eq!(hint(line), None, "{line}");
        }
        for line in ["--json status", "backup --json x", "health --format=json"] {
            assert!(hint(line).is_some_and(|it| it.ends_with(NO_JSON)), "{line}");
        }
    }
}
