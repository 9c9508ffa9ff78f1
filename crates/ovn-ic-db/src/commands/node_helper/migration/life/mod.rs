//! Runs the real decisions through every short sequence of the events in a host's life, on a model of its files.
//!
//! After each event, the node serves what it last served or what the operator chose, refuses with steps that work, or
//! starts empty, which holds the zones. It admits no more clients than were derived, unless the operator has said so,
//! and a node that served refuses no plain reboot. States in which the previous release runs are exempt, and so is a
//! node that has lost both its settings and its record. `events.rs` names the three ways in which that is less obvious.

mod disk;
mod events;
mod programs;

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::path::Path;

use ic_settings::directories::host_data::{DEFAULT_DIRECTORY, DISTRIBUTION_DIRECTORY};
use ic_settings::file::Values;
use ic_settings::record::RECORD_FILE;

use self::disk::Disk;
use self::events::{EVENTS, Event};
use crate::commands::node_helper::Runner;

/// The number of events in a sequence, unless `LIFE_EVENTS` has another.
const LENGTH: usize = 5;
/// The address and the CA of the old servers, which change to the other pair after each rollback.
const OLD_ACCESS: [(&str, &str); 2] = [("10.0.0.1", "/a"), ("10.0.0.3", "/b")];
/// The address that the operator chooses.
const OWN_ADDRESS: &str = "10.0.0.2";

/// What the host does after an event.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
enum Status {
    OldServers,
    Serving,
    /// The last command has printed this refusal.
    Refused(String),
}

/// The state of a host, and what an observer knows about it.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
struct ModelHost {
    disk: Disk,
    status: Status,
    /// The directory of the old service, which is a volume.
    old_directory: &'static Path,
    /// The position of the old servers' settings in [`OLD_ACCESS`].
    old_access: usize,
    /// Whether the old servers have an option that leaves their addresses and plaintext to the operator's decision.
    needs_decision: bool,
    is_service: bool,
    /// Whether the previous release is installed.
    is_earlier: bool,
    /// Whether a drop-in keeps the service from starting before the take-over.
    is_waiting: bool,
    /// Whether the old servers have run since the last take-over.
    needs_take_over: bool,
    /// The settings for clients after the last take-over, with later restrictions by the operator.
    promised: Values,
    /// The names and values that the operator has ever chosen.
    chosen: BTreeSet<(String, String)>,
    /// Whether the settings file is the one that a take-over has written.
    knows_settings: bool,
    /// Whether the record should exist. This does not look at the disk, so that a missing record is no excuse.
    knows_record: bool,
    /// What was promised when the default directory's volume went away with the record, if it did.
    promised_by_volume: Option<Values>,
    /// Whether both were ever lost at one time.
    has_forgotten: bool,
    /// The first promise that was broken.
    fault: Option<String>,
}

impl ModelHost {
    fn new(old_directory: &'static str, needs_decision: bool) -> ModelHost {
        let mut disk = Disk::default();
        disk.write_databases(Path::new(old_directory));
        ModelHost {
            disk,
            status: Status::OldServers,
            old_directory: Path::new(old_directory),
            old_access: 0,
            needs_decision,
            is_service: true,
            is_earlier: false,
            is_waiting: false,
            needs_take_over: true,
            promised: Values::new(),
            chosen: BTreeSet::new(),
            knows_settings: false,
            knows_record: false,
            promised_by_volume: None,
            has_forgotten: false,
            fault: None,
        }
    }

    fn runner(&self) -> Runner {
        if self.is_service {
            Runner::Service
        } else {
            Runner::Container
        }
    }

    fn is_exempt(&self) -> bool {
        self.is_earlier || self.has_forgotten
    }

    fn expect(&mut self, holds: bool, fault: &str) {
        if !holds && !self.is_exempt() {
            self.fault.get_or_insert(fault.to_owned());
        }
    }

    /// Checks what can be tried on a copy of the host: a plain reboot, or each way out of a refusal.
    fn try_out(&self) -> Option<String> {
        if self.is_exempt() {
            return None;
        }
        match &self.status {
            Status::OldServers => None,
            Status::Serving => match self.after(Event::Reboot)? {
                host if host.status == Status::Serving => host.fault,
                host => Some(format!("a reboot leads to {:?}", host.status)),
            },
            Status::Refused(refusal) => self.try_ways_out(refusal, 3),
        }
    }

    /// Follows each way out. It may lead to another refusal, but only so many times.
    fn try_ways_out(&self, refusal: &str, attempts: usize) -> Option<String> {
        let ways = self.ways_out(refusal);
        if ways.is_empty() || attempts == 0 {
            return Some(format!("no way leads out of: {refusal}"));
        }
        ways.into_iter().find_map(|(way, host)| {
            let fault = match &host.status {
                Status::Refused(next) => host.try_ways_out(next, attempts - 1),
                _ => host.fault,
            };
            Some(format!("after `{way}`: {}", fault?))
        })
    }
}

/// Plays all sequences, and returns the number of different states. Fails with a shortest sequence for each fault.
fn explore(first: &ModelHost) -> usize {
    let length = std::env::var("LIFE_EVENTS").map_or(LENGTH, |it| it.parse().expect("a number"));
    let mut seen = HashSet::new();
    let mut faults = BTreeMap::new();
    let mut hosts = vec![(first.clone(), Vec::new())];
    for remaining in (0..length).rev() {
        for (before, history) in std::mem::take(&mut hosts) {
            for event in EVENTS {
                // The previous release would run at the end, so nothing could fail.
                let may_upgrade = matches!(event, Event::Upgrade | Event::Migrate { .. });
                if remaining == 0 && before.is_earlier && !may_upgrade {
                    continue;
                }
                let Some(host) = before.after(event).filter(|it| seen.insert(it.clone())) else {
                    continue;
                };
                let history = [&history[..], &[event]].concat();
                if let Some(fault) = host.fault.clone().or_else(|| host.try_out()) {
                    let report = format!(
                        "{history:?}\n{fault}\nBefore the last event:\n{}",
                        before.disk
                    );
                    faults.entry(format!("{event:?} {fault}")).or_insert(report);
                } else if !host.has_forgotten {
                    hosts.push((host, history));
                }
            }
        }
    }
    assert!(
        faults.is_empty(),
        "{}",
        Vec::from_iter(faults.into_values()).join("\n")
    );
    println!("{} states", seen.len());
    seen.len()
}

#[test]
fn host_that_is_served_in_place_keeps_the_promises() {
    assert!(explore(&ModelHost::new(DISTRIBUTION_DIRECTORY, false)) > 100);
}

#[test]
fn host_whose_operator_has_decided_the_take_over_keeps_the_promises() {
    assert!(explore(&ModelHost::new(DISTRIBUTION_DIRECTORY, true)) > 100);
}

#[test]
fn host_whose_old_service_has_its_own_directory_keeps_the_promises() {
    assert!(explore(&ModelHost::new("/srv/ic", false)) > 100);
}

fn host_with_copied_databases() -> ModelHost {
    let mut host = ModelHost::new(DISTRIBUTION_DIRECTORY, false);
    host.disk
        .copy_databases(host.old_directory, Path::new(DEFAULT_DIRECTORY));
    host
}

#[test]
fn host_whose_databases_were_copied_keeps_the_promises() {
    assert!(explore(&host_with_copied_databases()) > 100);
}

/// Each host secretly loses its record and all but some lines of its settings, as if the decisions had not kept them.
#[test]
fn broken_promises_are_noticed() {
    use Event::*;
    let in_place = || ModelHost::new(DISTRIBUTION_DIRECTORY, false);
    let copied = host_with_copied_databases;
    let lose = |is_default| LoseMount { is_default };
    for (host, settings, events, expected) in [
        (copied(), "", &[Reboot][..], "it has ENABLE_SSL= instead of"),
        (copied(), "", &[lose(true), Start], "it serves outdated"),
        (
            in_place(),
            "OVN_DBDIR=/var/lib/ovn",
            &[lose(false)],
            "it starts empty",
        ),
        (in_place(), "", &[], "a reboot leads to Refused"),
        (in_place(), "TS_NUM=x", &[Reboot], "no way leads out"),
    ] {
        let migrate = Migrate {
            is_service: true,
            is_earlier: false,
        };
        let mut host = host.after(migrate).expect("a possible event");
        host.disk.remove(Path::new(RECORD_FILE));
        host.disk.write(host.settings_file(), settings.as_bytes());
        for event in events {
            host = host.after(*event).expect("a possible event");
        }
        let fault = host.fault.clone().or_else(|| host.try_out());
        assert!(
            fault.as_ref().is_some_and(|it| it.starts_with(expected)),
            "{fault:?} instead of {expected}"
        );
    }
}

/// In the sequences, the previous release would first start empty at the boot that loses the mount.
#[test]
fn upgrade_of_a_stopped_server_notices_the_missing_mount() {
    for is_service in [true, false] {
        let migrate = Event::Migrate {
            is_service,
            is_earlier: true,
        };
        let first = ModelHost::new(DISTRIBUTION_DIRECTORY, false);
        let mut host = first.after(migrate).expect("a possible event");
        host.disk.unmount(host.old_directory);
        let host = host.after(Event::Upgrade).expect("a possible event");
        assert!(matches!(host.status, Status::Refused(_)), "{host:?}");
        assert_eq!(host.try_out(), None);
    }
}

/// The promises above also allow a refusal, or exempt these sequences.
#[test]
fn usual_events_leave_the_node_serving_its_databases() {
    use Event::*;
    let template = Overwrite { has_address: false };
    let migrate = |is_service, is_earlier| Migrate {
        is_service,
        is_earlier,
    };
    for events in [
        &[migrate(true, false), template, Reboot, PurgeAndInstall][..],
        &[
            migrate(false, false),
            template,
            ChangeRunner,
            RollBack,
            migrate(true, false),
        ],
        &[migrate(true, true), Upgrade, template, Restore],
        &[migrate(false, true), Upgrade, template, ChangeRunner],
        &[
            migrate(true, false),
            Downgrade,
            RollBack,
            migrate(true, false),
            template,
        ],
        &[
            migrate(true, false),
            Rebuild {
                keeps_default: false,
            },
            template,
        ],
    ] {
        let mut host = ModelHost::new(DISTRIBUTION_DIRECTORY, false);
        for event in events {
            host = host.after(*event).expect("a possible event");
            assert!(
                !matches!(host.status, Status::Refused(_)),
                "{events:?}: {host:?}"
            );
            assert_eq!(host.fault, None, "{events:?}");
            assert_eq!(
                host.disk.is_current(host.old_directory),
                Some(true),
                "{events:?}"
            );
        }
    }
}
