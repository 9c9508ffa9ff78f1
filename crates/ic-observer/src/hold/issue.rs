//! The finding about zones that are held back.

use std::time::Duration;

use ic_paths::analysis::Analysis;
use ic_paths::findings::switches::recreate_switch;
use ic_view::finding::Issue;
use ic_view::text::{Text, text};
use ic_view::view::{Command, FindingKind, Subject};

use crate::findings::disconnected_zones::listed;

/// The key of the finding about held zones.
pub const HELD_KEY: &str = "empty-database";
/// Time within which a hold ends by itself if nothing is missing.
const GRACE: Duration = Duration::from_secs(10);
/// Maximum number of switches that get a command. Further ones get theirs once these have been created.
const MAX_COMMANDS: usize = 20;

/// Returns the issue about the hosts that are held. `switches` are those that are known to be missing.
pub fn held(hosts: &[String], switches: &[String], contents: &Analysis) -> Issue {
    let what = text!(
        "The northbound database was created empty or from old data, so ovn-ic at {} is held back",
        listed(hosts, |it| text!("{:address}", it), "and")
    );
    let names = listed(switches, |it| text!("{:name}", it), "and");
    let missing = match switches.len() {
        0 => text!("all transit switches and routers that the zones had"),
        1 => text!("the missing transit switch {}", names),
        _ => text!("the missing transit switches {}", names),
    };
    let remedy = text!(
        "Do not restart `ovn-ic`: a restart bypasses this protection, and the zone could lose \
         its ports. If the server was started without its data volume or settings such as \
         `NODE_IPS` or `TS_NUM`, fix its configuration. Otherwise restore a backup from before \
         the loss, create {}, or, if no missing switch is needed, run `ovn-ic-db zone release`.",
        missing
    );
    let (kind, key) = (FindingKind::EmptyDatabase, HELD_KEY.to_owned());
    let mut issue = Issue::critical(kind, key, what, remedy);
    issue.effect = Text::from(
        "The zones keep their ports for now. Once released, they delete every transit switch that \
         is missing here, along with their ports on it.",
    );
    issue.evidence = Text::from(
        "These clients are trying to resume from a transaction that is unknown to this database.",
    );
    let named = switches.iter().take(MAX_COMMANDS);
    issue.commands = vec![restore()];
    issue
        .commands
        .extend(named.clone().map(|it| recreate_switch(contents, it)));
    issue.commands.push(release());
    issue.subjects = named.cloned().map(Subject::Switch).collect();
    if switches.is_empty() {
        issue.grace = GRACE;
    }
    issue
}

pub fn restore() -> Command {
    Command::new(
        "",
        "ovn-ic-db restore BACKUP-DIRECTORY  # add --with-rules if the guard's rules were lost too",
    )
}

pub fn release() -> Command {
    Command::new(
        "",
        "ovn-ic-db zone release  # only if no missing switch is needed",
    )
}

/// Returns the issue about hosts that have not reconnected since the hold ended. It stays pending forever, and exists
/// only to suppress their symptoms.
pub fn released(hosts: &[String]) -> Issue {
    let what = text!(
        "The ovn-ic at {} is no longer held back, and has yet to reconnect",
        listed(hosts, |it| text!("{:address}", it), "and")
    );
    let (kind, key) = (FindingKind::EmptyDatabase, "zones-released".to_owned());
    let remedy = Text::from("Wait for the ovn-ic to reconnect.");
    let mut issue = Issue::warning(kind, key, what, remedy);
    issue.grace = Duration::MAX;
    issue
}
