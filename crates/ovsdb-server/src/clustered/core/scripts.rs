//! Runs the scripts in `tests/core`. `start` creates a server, and [`Server::handle`] has the other events.
//!
//! A transaction is named by its position among all transactions, which is its ID too: `t3`. `t3#5` was forwarded under
//! the number 5.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use ovsdb::json::Document;
use ovsdb::{Error, Schema, Uuid};
use ovsdb_engine::Version;
use ovsdb_engine::record::{self, Strictness};
use ovsdb_raft::replica::Leadership;
use ovsdb_raft::wire::transport::ConnectionId;
use ovsdb_testkit::{Line, check_directory};

use super::super::protocol::{DROPPED_RESULTS, ForwardRequest};
use super::Core;
use super::conversion::{Conversion, ConversionEvent, ConversionStep, Converter};
use super::forwarding::ForwardResolution;
use super::legacy::ExecutedForLeader;
use super::sending::{LeaderConnection, SendStep};
use crate::database::ExecutedTransaction;
use crate::job::{Job, JobKey};
use crate::mailbox::{Mailbox, MailboxCallbacks};
use crate::memory::{ExecutedFor, JobMemory};

const SCHEMA: &[u8] = br#"{"name":"D","tables":{"T":{"columns":{"n":{"type":"integer"}}}}}"#;
const INCARNATION: Uuid = Uuid::max();
const LEADER: Uuid = Uuid::nil();
/// Maximum length of a request that the leader accepts, in bytes.
const MAX_MESSAGE: usize = 2 << 20;

#[test]
fn decisions_match_scripts() {
    let mut server = Server::new();
    check_directory(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/core"), |line| {
        server.handle(line);
        server.send();
        std::mem::take(&mut server.output)
    });
}

struct Server {
    core: Core,
    leader: LeaderConnection,
    data: Version,
    owns_lock: Arc<AtomicBool>,
    conversion: Conversion,
    start: Instant,
    output: Vec<String>,
}

impl Server {
    fn new() -> Server {
        let start = Instant::now();
        Server {
            core: Core::new(INCARNATION),
            leader: LeaderConnection {
                is_legacy: false,
                lacks_policy: false,
                link: Some(ConnectionId(1)),
            },
            data: thousand_rows(),
            owns_lock: Arc::new(AtomicBool::new(true)),
            conversion: Conversion::new(start),
            start,
            output: Vec::new(),
        }
    }

    fn handle(&mut self, line: Line<'_>) {
        let value = |name| line.value(name).expect(line.0);
        let core = &mut self.core;
        let mut resolutions = Vec::new();
        match line.word(0) {
            "start" => *self = Server::new(),
            "leader" => {
                let term = value("term");
                let leadership = Leadership {
                    leading: line.has("this-server").then_some(term),
                    leader: (!line.has("none")).then_some(LEADER),
                    is_leader_gone: false,
                    term,
                    connected: true,
                };
                self.leader.is_legacy = line.has("ovsdb-server");
                self.output.extend(
                    core.update_role(&leadership)
                        .map(|role| format!("role: {role:?}")),
                );
            }
            "policy-unsupported" => self.leader.lacks_policy = true,
            "connected" => self.leader.link = Some(ConnectionId(line.number(1))),
            "disconnected" => self.leader.link = None,
            "leader-exits" => core.disconnected(LEADER),
            "lock-lost" => self.owns_lock.store(false, Ordering::Relaxed),
            "transaction" => {
                let job = self.job(line);
                self.queue(job);
            }
            "result" => {
                let results = if line.has("dropped") {
                    DROPPED_RESULTS
                } else {
                    b"[]"
                };
                let results = (!line.has("blocked")).then(|| results.to_vec());
                core.forwarding.answer(
                    INCARNATION,
                    value("term"),
                    value("number"),
                    value("index"),
                    results,
                );
            }
            "rejected" => core.forwarding.reply_rejected(INCARNATION),
            "retry" => core.retry_rejected(),
            "snapshot" => core.forwarding.data_replaced(),
            "stop" => resolutions = core.forwarding.take_all(),
            "applied" => {
                let (term, index) = (value("term"), value("index"));
                if let Some(id) = line.value("transaction").map(id) {
                    core.forwarding.seen(id, &self.data, &self.data);
                    resolutions.extend(
                        core.legacy
                            .applied(id)
                            .map(|(job, results)| ForwardResolution::Done(job, results)),
                    );
                }
                resolutions.extend(core.forwarding.term_ended(term, index, &self.data));
                resolutions.extend(core.forwarding.take_resolved(index));
            }
            "conversion" => self.convert(line),
            other => panic!("unknown event {other}"),
        }
        resolutions.extend(self.core.take_orphaned());
        self.resolve(resolutions);
    }

    fn job(&self, line: Line<'_>) -> Job {
        let (number, session) = (line.number(1), line.value("session").unwrap_or(1));
        let comment = "x".repeat(line.value("bytes").unwrap_or(0) as usize);
        let lock = if line.has("needs-lock") {
            r#",{"op":"assert","lock":"l"}"#
        } else {
            ""
        };
        let version = if line.has("uses-version") {
            format!(
                r#",{{"op":"delete","table":"T","where":[["_version","==",["uuid","{LEADER}"]]]}}"#
            )
        } else {
            String::new()
        };
        let scans = r#",{"op":"select","table":"T","where":[]}"#;
        let scans = scans.repeat(line.value("scans").unwrap_or(0) as usize);
        let text =
            format!(r#"["D",{{"op":"comment","comment":"{comment}"}}{lock}{version}{scans}]"#);
        let document = Document::parse(text.clone()).expect("JSON");
        let owns_lock = self.owns_lock.clone();
        let mailbox = Mailbox::new(&Arc::default(), "client", &tracing::Span::none());
        let (transaction, memory) = JobMemory::parse(
            document.root(),
            self.data.schema(),
            Uuid::new_v4,
            &mailbox.account,
            ExecutedFor::Member,
        );
        Job {
            key: JobKey { session, number },
            order: number,
            transaction,
            read_only: false,
            role: None,
            arrived: self.start,
            owns_lock: Arc::new(move |_| owns_lock.load(Ordering::Relaxed)),
            answer: Arc::new(MailboxCallbacks {
                mailbox,
                number,
                memory,
                abandonment: None,
            }),
            text: text.into(),
            id: None,
            forwarded_in_term: None,
            oversight: Default::default(),
        }
    }

    fn queue(&mut self, job: Job) {
        let id = id(job.order);
        self.core.forwarding.push(job, id);
    }

    /// Carries out all steps for the leader.
    fn send(&mut self) {
        loop {
            match self
                .core
                .next_send_step(self.leader, self.data.schema(), self.start)
            {
                SendStep::QueueForLegacy(jobs) => {
                    jobs.into_iter().for_each(|job| self.core.legacy.push(job))
                }
                SendStep::QueueForForwarding(jobs) => {
                    jobs.into_iter().for_each(|job| self.queue(job))
                }
                SendStep::Execute(job) => {
                    let job = *job;
                    self.output.push(format!("execute t{}", job.order));
                    let executed = ExecutedTransaction {
                        prerequisite: Uuid::nil(),
                        id: id(job.order),
                        data: job.text.clone(),
                    };
                    self.core.legacy.executed(ExecutedForLeader {
                        job,
                        executed,
                        results: b"[]".to_vec(),
                    });
                }
                SendStep::SendChanges(_, request) => self
                    .output
                    .push(format!("send the changes of t{}", request.result.as_u128())),
                SendStep::Forward(_, request, resolutions) => {
                    self.resolve(resolutions);
                    request.iter().for_each(|request| self.forward(request));
                }
                SendStep::Retry => return self.output.push("retry later".to_owned()),
                SendStep::Wait => return,
            }
        }
    }

    fn forward(&mut self, request: &ForwardRequest) {
        if request.length() > MAX_MESSAGE {
            let resolutions = self.core.forwarding.too_long(request, MAX_MESSAGE);
            return self.resolve(resolutions);
        }
        let all: Vec<_> = request
            .all
            .iter()
            .map(|one| format!("t{}#{}", one.id.as_u128(), one.number))
            .collect();
        self.output.push(format!(
            "forward in term {}: {}",
            request.term,
            all.join(" ")
        ));
    }

    fn resolve(&mut self, resolutions: Vec<ForwardResolution>) {
        for resolution in resolutions {
            self.output.push(match resolution {
                ForwardResolution::Done(job, results) => format!(
                    "t{}: reply {}",
                    job.order,
                    String::from_utf8_lossy(&results)
                ),
                ForwardResolution::Again(job) => format!("t{}: back to the database", job.order),
                ForwardResolution::ResultsLost(job, execution) => match execution.after {
                    Some(_) => format!("t{}: compute the results of its entry", job.order),
                    None => format!("t{}: compute the results without changes", job.order),
                },
                ForwardResolution::Refused(job, error) => {
                    format!("t{}: {}", job.order, error.summary())
                }
                ForwardResolution::Unknown(job) => format!("t{}: disconnect the client", job.order),
            });
        }
    }

    fn convert(&mut self, line: Line<'_>) {
        let event = match line.word(1) {
            "ready" => ConversionEvent::Ready,
            "request-sent" => ConversionEvent::RequestSent,
            "data-sent" => ConversionEvent::DataSent(LEADER),
            "committed" => ConversionEvent::Committed,
            "applied" => ConversionEvent::Applied,
            "failed" => ConversionEvent::Failed(Error::constraint("the data does not fit")),
            "inconclusive" => ConversionEvent::Inconclusive,
            other => panic!("unknown event {other}"),
        };
        let converters = [
            ("this-server", Converter::ThisServer),
            ("leader", Converter::Leader(LEADER)),
            ("ovsdb-server", Converter::LegacyLeader(LEADER)),
        ];
        let converter = converters
            .iter()
            .find(|(name, _)| line.has(name))
            .map(|(_, it)| *it);
        let now = self.start + Duration::from_secs(line.value("seconds").unwrap_or(0));
        let step = self
            .conversion
            .step(event, converter, line.has("has-schema"), now);
        self.output.push(match step {
            ConversionStep::Finish(Err(error)) => error.summary(),
            step => format!("{step:?}").replace(&LEADER.to_string(), "ID"),
        });
    }
}

fn id(number: u64) -> Uuid {
    Uuid::from_u128(number.into())
}

fn thousand_rows() -> Version {
    let empty = Version::empty(Arc::new(Schema::from_text(SCHEMA).expect("a schema")));
    let rows: Vec<_> = (1..=1000).map(|n| format!(r#""{}":{{}}"#, id(n))).collect();
    let record = Document::parse(format!(r#"{{"T":{{{}}}}}"#, rows.join(","))).expect("JSON");
    let applied = record::apply(&empty, record.root(), Strictness::Exact, &mut Uuid::new_v4);
    applied.expect("a valid record").0
}
