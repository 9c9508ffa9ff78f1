//! The finding about zones that are held back.

use std::collections::BTreeSet;
use std::time::Duration;

use ic_paths::analysis::Analysis;
use ic_paths::findings::incus;
use ic_paths::findings::switches::{recreate_switch, reinsert_switches};
use ic_view::finding::Issue;
use ic_view::kube_ovn;
use ic_view::short_list::{Remainder, short_list};
use ic_view::text::{Text, text};
use ic_view::view::{Command, FindingKind, IC_NBCTL, Platform, Subject};

use crate::findings::disconnected_zones::listed;

/// The key of the finding about held zones.
pub const HELD_KEY: &str = "empty-database";
/// The page of the manual that each remedy names.
const GUIDE: &str = "docs/user/held-zones.md";
/// Time within which a hold ends by itself if nothing is missing, and within which a loss can pass without one.
pub const GRACE: Duration = Duration::from_secs(10);
/// Maximum number of switches in the command that creates them, which must fit a shell's line. Further ones follow once
/// these have been created.
const MAX_CREATED: usize = 256;
/// Maximum number of switches among the subjects.
const MAX_SUBJECTS: usize = 20;
/// What a hold means for the zones.
const EFFECT: &str = "The zones keep their own ports, but get no updates. Before OVN 26.03, they drop their routes to \
     zones that the southbound database lacks, which stops that traffic. Once released, they delete every transit \
     switch that is missing here, along with their ports on it.";
/// Maximum number of hosts that are named for each reason.
const MAX_HOSTS: usize = 100;

/// The hosts that are held, by the reason. Each list is sorted.
#[derive(Debug, Default)]
pub struct HeldHosts {
    /// Those that resume from an unknown transaction, and show their switches.
    pub other_data: Vec<String>,
    /// Those that have done so, and cannot show them.
    pub opaque: Vec<String>,
    /// Those that name no transaction while a loss is known.
    pub waiting: Vec<String>,
    /// Those of `other_data` that have no southbound session.
    pub unseen: Vec<String>,
    /// The hosts whose controllers of Kube-OVN wait. They do not count as held.
    pub controllers: Vec<String>,
    /// Whether the server had zones of its own when another one came with other data.
    pub may_be_stray: bool,
}

impl HeldHosts {
    /// Returns all hosts, sorted.
    pub fn all(&self) -> Vec<String> {
        let all = self
            .other_data
            .iter()
            .chain(&self.opaque)
            .chain(&self.waiting);
        BTreeSet::from_iter(all).into_iter().cloned().collect()
    }

    fn evidence(&self) -> Text {
        let reasons = [
            (
                &self.other_data,
                "resumes from a transaction that is unknown to this database",
            ),
            (
                &self.unseen,
                "does not use the southbound database, and cannot show its switches until it does",
            ),
            (
                &self.opaque,
                "has seen other data and runs OVN 26.03 or later, which does not show its switches while it is held",
            ),
            (
                &self.waiting,
                "has restarted or is new, and may have a missing switch; an ovn-ic-nbctl before OVN 23.03 looks the same",
            ),
        ];
        let reasons = reasons.map(|(hosts, reason)| ("The ovn-ic", hosts, reason));
        let controllers = (
            "The controller of Kube-OVN",
            &self.controllers,
            "is waiting for the list of transit switches, so changes of its ovn-ic-config are delayed",
        );
        let mut evidence = Text::new();
        for (who, hosts, reason) in reasons.into_iter().chain([controllers]) {
            if hosts.is_empty() {
                continue;
            }
            let hosts = hosts.iter().map(|it| text!("{:address}", it));
            let hosts = short_list(hosts, MAX_HOSTS, Remainder::More("and"));
            let space = if evidence.is_empty() { "" } else { " " };
            evidence = text!("{}{}{} at {} {}.", evidence, space, who, hosts, reason);
        }
        evidence
    }
}

/// Returns the issue about a known loss, and about the hosts that are held. `switches` are those that are known to be
/// missing.
pub fn held(
    hosts: &HeldHosts,
    switches: &[String],
    contents: &Analysis,
    platform: Platform,
) -> Issue {
    let cause = if hosts.may_be_stray {
        "A zone has seen data that the northbound database never had"
    } else {
        "The northbound database was created empty or from old data"
    };
    let all = hosts.all();
    let what = if all.is_empty() {
        text!("{}, so an ovn-ic that restarts can be held back", cause)
    } else {
        text!(
            "{}, so ovn-ic at {} is held back",
            cause,
            listed(&all, |it| text!("{:address}", it), "and")
        )
    };
    let names = listed(switches, |it| text!("{:name}", it), "and");
    let missing = match switches.len() {
        0 => text!("all transit switches and routers that the zones had"),
        1 => text!("the missing transit switch {}", names),
        _ => text!("the missing transit switches {}", names),
    };
    let way_out = if hosts.opaque.is_empty() {
        text!(
            "Otherwise restore a backup from before the loss, create {}, or, if no missing switch \
             is needed, run `ovn-ic-db zone release`; see {}.",
            missing,
            GUIDE
        )
    } else {
        text!(
            "Otherwise restore a backup from before the loss. If zones stay held, create {}, check \
             that each zone lists no other, and run `ovn-ic-db zone release`; see {}.",
            missing,
            GUIDE
        )
    };
    let remedy = if hosts.may_be_stray {
        text!(
            "That zone's host may belong to another interconnection: then lead it back to its own servers, and run \
             `ovn-ic-db zone release`. If it belongs here, this database has old data, so create {}, or restore a \
             backup from before the loss. If zones stay held, check that each zone lists no other switch, and release them; \
             see {}.",
            missing,
            GUIDE
        )
    } else {
        text!(
            "If the server was started without its data volume or settings such as `NODE_IPS` or \
             `TS_NUM`, fix its configuration. {}",
            way_out
        )
    };
    let (kind, key) = (FindingKind::EmptyDatabase, HELD_KEY.to_owned());
    let mut issue = Issue::critical(kind, key, what, remedy);
    issue.effect = Text::from(EFFECT);
    issue.evidence = hosts.evidence();
    let named = &switches[..switches.len().min(MAX_CREATED)];
    incus::add_caveat(&mut issue, contents, named);
    if !hosts.may_be_stray {
        issue.commands.push(restore());
    }
    if !hosts.opaque.is_empty() || !hosts.unseen.is_empty() || hosts.may_be_stray {
        issue.commands.extend(listings_for(platform));
    }
    issue.commands.extend(creations(contents, named));
    issue
        .commands
        .extend(reinsert_switches(contents, named).map(|mut command| {
            command.line += "  # instead, if ovn-ic-nbctl is from before OVN 23.03";
            command
        }));
    issue.commands.push(release());
    if hosts.may_be_stray {
        let mut command = restore();
        command.line += "  # instead, if this database has lost data";
        issue.commands.push(command);
    }
    let subjects = named.iter().take(MAX_SUBJECTS).cloned();
    issue.subjects = subjects.map(Subject::Switch).collect();
    if switches.is_empty() {
        issue.grace = GRACE;
    }
    issue
}

/// Returns one command that creates all of these switches, followed by one for each router. The switches come in one
/// transaction, so that no zone is served with only some of them.
fn creations(contents: &Analysis, names: &[String]) -> Vec<Command> {
    let (mut arguments, mut commands) = (String::new(), Vec::new());
    for command in names.iter().map(|it| recreate_switch(contents, it)) {
        match command.line.strip_prefix(IC_NBCTL) {
            Some(own) => arguments += own,
            None => commands.push(command),
        }
    }
    if !arguments.is_empty() {
        commands.insert(0, Command::new("", format!("{IC_NBCTL}{arguments}")));
    }
    commands
}

/// Returns the issue about a cluster in [`Phase::Founding`](super::phase::Phase::Founding). `hosts` are held, and
/// `controllers` wait.
pub fn founding(hosts: &[String], controllers: Vec<String>) -> Issue {
    let remedy = text!(
        "Start the other nodes. If they have the data of an earlier cluster, this node joins them. If there was no \
         such cluster, and the zones cannot wait for them, run `ovn-ic-db zone release`; see {}.",
        GUIDE
    );
    let (kind, key) = (FindingKind::EmptyDatabase, HELD_KEY.to_owned());
    let what = text!(
        "This cluster was created empty, and its members have never been a majority of `NODE_IPS`"
    );
    let mut issue = if hosts.is_empty() {
        Issue::warning(
            kind,
            key,
            text!("{}, so it serves no zone yet", what),
            remedy,
        )
    } else {
        let hosts = listed(hosts, |it| text!("{:address}", it), "and");
        Issue::critical(
            kind,
            key,
            text!("{}, so ovn-ic at {} is held back", what, hosts),
            remedy,
        )
    };
    issue.effect = Text::from(EFFECT);
    let waiting = HeldHosts {
        controllers,
        ..HeldHosts::default()
    };
    issue.evidence = waiting.evidence();
    issue.commands = vec![Command::new("", "ovn-ic-db cluster members"), release()];
    issue.grace = GRACE;
    issue
}

/// Returns the commands that list a zone's transit switches and routers, in the forms for the zones of a platform.
pub fn listings_for(platform: Platform) -> Vec<Command> {
    let commands = |nbctl| listing_lines(nbctl).map(|line| Command::new("each zone", line));
    platform.commands(commands(kube_ovn::NBCTL), commands("ovn-nbctl"))
}

/// Returns the lines that list a zone's transit switches, and its transit routers.
pub fn listing_lines(nbctl: &str) -> [String; 2] {
    [
        ("Logical_Switch", "other_config:interconn-ts"),
        ("Logical_Router", "options:interconn-tr"),
    ]
    .map(|(table, key)| format!("{nbctl} --bare --columns=name find {table} '{key}!=\"\"'"))
}

pub fn restore() -> Command {
    Command::new("", "ovn-ic-db restore BACKUP-DIRECTORY")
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
