//! The scenarios. Each one is a function that measures one server, or a group of servers, once.

mod cluster;
mod compaction;
mod fan_out;
mod fetch;
mod idle;
mod insert;
mod lock;
mod memory;
mod select;
mod self_check;
mod start_up;
mod update;
mod zones;

pub use zones::endurance;

use std::path::PathBuf;
use std::time::Duration;

use anyhow::Result;

use crate::closed_loop::{Shape, Span};
use crate::contender::{Programs, Role, Server};
use crate::dataset;
use crate::figure::{Figures, Meaning, Measurement};
use crate::options::{Sizes, ZoneSizes};
use crate::reply::Expect;
use crate::swarm::Swarm;

/// A load that is measured with both programs.
pub struct Scenario {
    /// Name for `--only`.
    pub name: &'static str,
    /// Groups of roles. Groups run one after the other, and the roles in a group at the same time.
    pub groups: &'static [&'static [Role]],
    /// Measures one server, or a group, once.
    pub run: fn(&mut Run<'_>) -> Result<()>,
}

/// Limit for the latency of each of many busy writers. Without it, a server could reach a high rate by serving some
/// clients and delaying others.
const LONGEST_WAIT: Duration = Duration::from_millis(100);

const BOTH: &[&[Role]] = &[&[Role::OvsdbServer], &[Role::OvnIcDb]];
const BOTH_AND_DURABLE: &[&[Role]] = &[
    &[Role::OvsdbServer],
    &[Role::OvnIcDb],
    &[Role::OvnIcDbDurable],
];
const BOTH_AT_ONCE: &[&[Role]] = &[&[Role::OvsdbServer, Role::OvnIcDb]];

/// Checks for each program that a failed request is noticed. It measures nothing.
pub const SELF_CHECK: Scenario = Scenario {
    name: "self-check",
    groups: BOTH,
    run: self_check::run,
};

/// The default scenarios, in the order of the table.
pub const ALL: &[Scenario] = &[
    Scenario {
        name: "zones",
        groups: BOTH,
        run: zones::run,
    },
    Scenario {
        name: "update",
        groups: BOTH,
        run: update::plain,
    },
    Scenario {
        name: "durable",
        groups: BOTH_AND_DURABLE,
        run: update::durable,
    },
    Scenario {
        name: "insert",
        groups: BOTH,
        run: insert::run,
    },
    Scenario {
        name: "select",
        groups: BOTH,
        run: select::run,
    },
    Scenario {
        name: "wait",
        groups: BOTH,
        run: select::wait,
    },
    Scenario {
        name: "lock",
        groups: BOTH,
        run: lock::run,
    },
    Scenario {
        name: "fan-out",
        groups: BOTH,
        run: fan_out::run,
    },
    Scenario {
        name: "fetch",
        groups: BOTH,
        run: fetch::alone,
    },
    Scenario {
        name: "fetch-writes",
        groups: BOTH,
        run: fetch::beside_writes,
    },
    Scenario {
        name: "idle",
        groups: BOTH,
        run: idle::run,
    },
    Scenario {
        name: "cluster",
        groups: BOTH_AT_ONCE,
        run: cluster::run,
    },
    Scenario {
        name: "compaction",
        groups: BOTH,
        run: compaction::run,
    },
    Scenario {
        name: "start-up",
        groups: BOTH,
        run: start_up::run,
    },
    Scenario {
        name: "memory",
        groups: BOTH,
        run: memory::run,
    },
];

/// The scenarios that need root, and run only if they are named.
pub const ON_REQUEST: &[Scenario] = &[
    Scenario {
        name: "failover",
        groups: BOTH,
        run: zones::failover::run,
    },
    Scenario {
        name: "short-probes",
        groups: BOTH,
        run: zones::failover::short_probes,
    },
];

pub use zones::backup::SCENARIO as BACKUPS;

/// One scenario with one group of roles, in one round.
pub struct Run<'a> {
    /// The programs for the roles.
    pub programs: &'a Programs,
    /// The role that runs, and that the measurements are recorded for. The scenario of a group sets it for each
    /// measurement.
    pub role: Role,
    /// Number of the round, from 1.
    pub round: u32,
    /// Parent directory of the databases.
    pub dir: PathBuf,
    /// Whether clients use the Unix socket.
    pub unix: bool,
    /// Duration of each load.
    pub span: Span,
    /// Sizes of data and loads.
    pub sizes: Sizes,
    pub zones: ZoneSizes,
    /// The collected results.
    pub figures: &'a mut Figures,
}

impl Run<'_> {
    /// Starts the server on a database with `rows` rows, and waits until it replies. The returned swarm has no
    /// connections yet.
    pub fn start(&self, rows: usize) -> Result<(Server, Swarm)> {
        let (server, _) = self.start_timed(rows, dataset::BULK)?;
        let swarm = Swarm::new(server.endpoint())?;
        Ok((server, swarm))
    }

    /// Starts the server, and returns it with the seconds until it has replied to a request for its last row.
    /// Each record of its file has `per_record` rows.
    pub fn start_timed(&self, rows: usize, per_record: usize) -> Result<(Server, f64)> {
        let mut server = Server::spawn(
            self.programs,
            self.role,
            &self.dir,
            rows,
            per_record,
            self.unix,
        )?;
        let endpoint = server.endpoint();
        let uuid = dataset::uuid(rows.saturating_sub(1));
        let request = format!(
            r#"{{"method":"transact","params":["Bench",{{"op":"select","table":"Port","where":[["_uuid","==",["uuid","{uuid}"]]]}}],"id":0}}"#
        );
        server.until(|| {
            let mut swarm = Swarm::new(endpoint.clone())?;
            let connection = swarm.add()?;
            swarm.call(connection, request.as_bytes(), Expect::Rows(rows.min(1)))
        })?;
        let seconds = server.started.elapsed().as_secs_f64();
        Ok((server, seconds))
    }

    /// Records a rate, for which a larger value is better.
    pub fn rate(&mut self, name: impl Into<String>, unit: &'static str, measurement: Measurement) {
        self.figures.add(
            self.role,
            Meaning {
                name: name.into(),
                unit,
                more_is_better: true,
            },
            measurement,
        );
    }

    /// Records the ratio of ovn-ic-db to `ovsdb-server` in a short turn. The rate itself is recorded with
    /// [`Run::rate`].
    pub fn turn(&mut self, name: impl Into<String>, unit: &'static str, ratio: f64) {
        self.figures.add_turn(
            Meaning {
                name: name.into(),
                unit,
                more_is_better: true,
            },
            ratio,
        );
    }

    /// Returns the latency limit for a load of this shape. Only ovn-ic-db has a limit, and only under several
    /// connections that each have several requests in flight.
    pub fn longest_wait(&self, shape: Shape) -> Option<Duration> {
        let is_crowd = shape.connections > 1 && shape.depth > 1;
        (is_crowd && self.role != Role::OvsdbServer).then_some(LONGEST_WAIT)
    }

    /// Records a time or a size, for which a smaller value is better.
    pub fn cost(&mut self, name: impl Into<String>, unit: &'static str, measurement: Measurement) {
        self.figures.add(
            self.role,
            Meaning {
                name: name.into(),
                unit,
                more_is_better: false,
            },
            measurement,
        );
    }
}

/// A request for all rows and their later updates.
const MONITOR_EVERYTHING: &[u8] = br#"{"method":"monitor_cond_since","params":["Bench","everything",{"Port":[{}],"Notice":[{}]},"00000000-0000-0000-0000-000000000000"],"id":1}"#;

/// Returns whether a message is a notification and not a reply.
fn is_notification(message: &[u8]) -> bool {
    memchr::memmem::find(&message[..message.len().min(64)], b"\"method\":").is_some()
}

/// Requests that set `seq` of one row to a new value each.
struct Updates {
    before: Vec<u8>,
    after: &'static [u8],
    next: u64,
    printed: itoa::Buffer,
}

impl Updates {
    /// Creates requests for row `number`. With `durable`, each requests to be on disk before its reply.
    fn of_row(number: usize, durable: bool) -> Self {
        let uuid = dataset::uuid(number);
        let before = format!(
            r#"{{"method":"transact","params":["Bench",{{"op":"update","table":"Port","where":[["_uuid","==",["uuid","{uuid}"]]],"row":{{"seq":"#
        );
        let after: &[u8] = if durable {
            br#"}},{"op":"commit","durable":true}],"id":"#
        } else {
            br#"}}],"id":"#
        };
        Self {
            before: before.into_bytes(),
            after,
            next: dataset::FIRST_SEQ + 1,
            printed: itoa::Buffer::new(),
        }
    }

    /// Appends the next request, and returns the value that it sets.
    fn push(&mut self, id: usize, out: &mut Vec<u8>) -> u64 {
        out.extend_from_slice(&self.before);
        out.extend_from_slice(self.printed.format(self.next).as_bytes());
        out.extend_from_slice(self.after);
        out.extend_from_slice(self.printed.format(id).as_bytes());
        out.push(b'}');
        self.next += 1;
        self.next - 1
    }
}
