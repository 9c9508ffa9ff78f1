//! Feeds forwarded transactions to a leader, and its replies to a follower. The messages come from the real follower
//! and leader, or from the input.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Instant;

use bytes::Bytes;
use ovsdb::Uuid;
use ovsdb::json::Document;
use ovsdb_engine::{ExecutionContext, Outcome, Transaction};
use ovsdb_server::clustered::testing::{
    FollowerRequests, ForwardOutcome, ForwardQueue, ForwardReply, ForwardRequest,
    ForwardResolution, ForwardResult, ForwardedTransaction, read_conversion_reply,
    read_conversion_request, write_conversion_request,
};
use ovsdb_server::job::{Job, JobCallbacks, JobKey};

use crate::sample_database::{UuidSequence, unrestricted, version};

/// Maximum number of lines of an input. Further ones are ignored.
const MAX_LINES: usize = 32;
/// Maximum number of messages that a server may send in a row. More count as an endless loop.
const MAX_MESSAGES: usize = 1 << 16;
/// Maximum number of incarnations of a server. Requests of further ones are ignored, as the leader would forget an
/// earlier incarnation, and could execute its transactions again.
const MAX_INCARNATIONS: usize = 8;

/// Handles the lines of an input. Checks that the leader executes each transaction once in a term and in order, and
/// that each transaction of the follower ends once. The first character of each line selects its kind:
///
/// - `a`, `b`: transactions from one of two other servers to the leader;
/// - `r`: replies to the follower from the input;
/// - `q`: the replies that the real leader has sent so far;
/// - `j`: a client's transaction at the follower, which `s` forwards;
/// - `i`: a transaction id that is in the follower's log;
/// - `n`: the index up to which the follower has applied its log;
/// - `t`: the follower's term;
/// - `f`: the leader rejects the next message;
/// - `c`: the connection is lost;
/// - `l`: a snapshot replaces the follower's data;
/// - `w`, `v`: a request for a conversion, and the reply to it.
pub fn run(data: &[u8]) {
    let mut harness = Harness::new();
    for line in data.split(|byte| *byte == b'\n').take(MAX_LINES) {
        if let Some((kind, rest)) = line.split_first() {
            harness.step(*kind, rest);
        }
    }
    harness.finish();
}

struct Harness {
    leader: FollowerRequests,
    /// For each server and incarnation, its latest term, and the numbers that were executed in that term.
    executed: BTreeMap<(Uuid, Uuid), (u64, BTreeSet<u64>)>,
    follower: ForwardQueue,
    term: u64,
    /// Whether the leader rejects the next message.
    rejects_next: bool,
    /// The number of clients' transactions so far.
    jobs: u64,
    ended: BTreeSet<u64>,
    /// Replies of the leader that the follower has not received yet.
    replies: Vec<ForwardReply>,
}

const INCARNATION: Uuid = Uuid::from_u128(7);
const FOLLOWER: Uuid = Uuid::from_u128(1);

impl Harness {
    fn new() -> Harness {
        Harness {
            leader: FollowerRequests::default(),
            executed: BTreeMap::new(),
            follower: ForwardQueue::new(INCARNATION),
            term: 1,
            rejects_next: false,
            jobs: 0,
            ended: BTreeSet::new(),
            replies: Vec::new(),
        }
    }

    fn step(&mut self, kind: u8, rest: &[u8]) {
        let data = Bytes::copy_from_slice(rest);
        // Terms and indexes come from JSON, whose integers have 64 bits with a sign.
        let number = || u64::try_from(std::str::from_utf8(rest).ok()?.parse::<i64>().ok()?).ok();
        match kind {
            b'a' | b'b' => {
                if let Some(request) = ForwardRequest::read(&data) {
                    check_request_format(&request);
                    self.receive_request(Uuid::from_u128(u128::from(kind)), request);
                }
            }
            b'r' => {
                if let Some(reply) = ForwardReply::read(&data) {
                    check_reply_format(&reply);
                    self.receive_reply(reply);
                }
            }
            b'q' => {
                for reply in std::mem::take(&mut self.replies) {
                    self.receive_reply(reply);
                }
            }
            b'j' => self.submit(data),
            b's' => self.forward(),
            b'i' => {
                if let Some(number) = number() {
                    self.follower.seen(job_id(number), &version(), &version());
                }
            }
            b'n' => {
                let resolutions = self.follower.take_resolved(number().unwrap_or(u64::MAX));
                self.resolve(resolutions);
            }
            b't' => {
                if let Some(term) = number() {
                    self.term = self.term.max(term);
                    let resolutions = self.follower.term_ended(term, 0, &version());
                    self.resolve(resolutions);
                }
            }
            b'f' => self.rejects_next = true,
            b'c' => {
                self.follower.leader_disconnected();
                self.follower.send_again();
            }
            b'l' => self.follower.data_replaced(),
            b'w' => {
                if let Some((id, schema)) = read_conversion_request(&data) {
                    assert_eq!(
                        read_conversion_request(&write_conversion_request(id, &schema)),
                        Some((id, schema))
                    );
                }
            }
            b'v' => {
                let _ = read_conversion_reply(&data);
            }
            _ => {}
        }
    }

    /// Gives a request to the leader, executes the new transactions, and collects the replies.
    fn receive_request(&mut self, from: Uuid, request: ForwardRequest) {
        let key = (from, request.incarnation);
        let incarnations = self.executed.keys().filter(|(server, _)| *server == from);
        if !self.executed.contains_key(&key) && incarnations.count() >= MAX_INCARNATIONS {
            return;
        }
        let (latest_term, known) = self.executed.entry(key).or_default();
        if *latest_term < request.term {
            *latest_term = request.term;
            known.clear();
        }
        if std::mem::take(&mut self.rejects_next) {
            self.leader.reject(from, &request);
            return;
        }
        let new = self.leader.receive(from, &request);
        assert!(
            new.is_empty() || request.term == *latest_term,
            "a transaction of an earlier term is executed"
        );
        let ForwardRequest {
            incarnation,
            term,
            all,
            ..
        } = request;
        for number in &new {
            // Requests from the input may have any order. The real follower numbers its transactions in order.
            let is_last = known.last().is_none_or(|last| last < number);
            assert!(
                from != FOLLOWER || is_last,
                "{number} is executed out of order"
            );
            assert!(known.insert(*number), "{number} is executed twice");
        }
        let mut executed = BTreeSet::new();
        for transaction in all.into_iter().filter(|one| new.contains(&one.number)) {
            if !executed.insert(transaction.number) {
                continue;
            }
            let result = ForwardResult {
                number: transaction.number,
                index: transaction.number % 4,
                verdict: execute(&transaction),
            };
            let is_known = self.leader.add_result(from, incarnation, term, result);
            assert!(is_known, "the leader has no request for a result");
        }
        for _ in 0..MAX_MESSAGES {
            let Some((to, reply)) = self.leader.next_reply() else {
                return;
            };
            check_reply_format(&reply);
            let (latest_term, known) = self
                .executed
                .get(&(to, reply.incarnation))
                .expect("an incarnation that sent transactions");
            assert_eq!(reply.term, *latest_term, "a reply for an earlier term");
            for result in &reply.all {
                assert!(known.contains(&result.number), "a reply without a request");
            }
            if to == FOLLOWER {
                self.replies.push(reply);
            }
        }
        panic!("the leader sends messages endlessly");
    }

    /// Submits a client's transaction to the follower.
    fn submit(&mut self, text: Bytes) {
        let Ok(document) = Document::parse(text) else {
            return;
        };
        self.jobs += 1;
        let order = self.jobs;
        let id = job_id(order);
        let version = version();
        let transaction = Transaction::parse(document.root(), version.schema(), Uuid::new_v4);
        let job = Job {
            key: JobKey {
                session: 1 + order % 2,
                number: order,
            },
            order,
            transaction,
            read_only: false,
            role: None,
            arrived: Instant::now(),
            owns_lock: Arc::new(|name| name == "mine"),
            answer: Arc::new(IgnoredResult),
            text: Bytes::copy_from_slice(document.root().source()),
            id: None,
            forwarded_in_term: None,
            oversight: Default::default(),
        };
        self.follower.push(job, id);
    }

    /// Forwards the follower's transactions to the leader.
    fn forward(&mut self) {
        for _ in 0..MAX_MESSAGES {
            let (request, resolutions) =
                self.follower
                    .next_message(self.term, version().schema(), Instant::now());
            self.resolve(resolutions);
            let Some(request) = request else {
                return;
            };
            check_request_format(&request);
            self.receive_request(FOLLOWER, request);
        }
        panic!("the follower sends messages endlessly");
    }

    fn receive_reply(&mut self, reply: ForwardReply) {
        for result in reply.all {
            let results = match result.verdict {
                ForwardOutcome::Results(results) => Some(results.to_vec()),
                ForwardOutcome::NotExecuted => None,
            };
            self.follower.answer(
                reply.incarnation,
                reply.term,
                result.number,
                result.index,
                results,
            );
        }
    }

    /// Checks that each of these transactions ends for the first time.
    fn resolve(&mut self, resolutions: Vec<ForwardResolution>) {
        for resolution in resolutions {
            let job = resolution.job();
            assert!(self.ended.insert(job.order), "a transaction ended twice");
        }
    }

    fn finish(mut self) {
        let resolutions = self.follower.take_all();
        self.resolve(resolutions);
        assert_eq!(
            self.ended.len() as u64,
            self.jobs,
            "a transaction did not end"
        );
        assert!(!self.follower.has_sent() && !self.follower.has_unsent());
    }
}

fn job_id(order: u64) -> Uuid {
    Uuid::from_u128(0x1000 + u128::from(order))
}

fn check_request_format(request: &ForwardRequest) {
    let parsed = ForwardRequest::read(&request.write());
    assert_eq!(parsed.as_ref(), Some(request));
}

fn check_reply_format(reply: &ForwardReply) {
    let parsed = ForwardReply::read(&reply.write());
    assert_eq!(parsed.as_ref(), Some(reply));
}

/// Executes a forwarded transaction on the sample database.
fn execute(forwarded: &ForwardedTransaction) -> ForwardOutcome {
    let document =
        Document::parse(forwarded.text.clone()).expect("the text of a transaction is JSON");
    let version = version();
    let transaction = Transaction::parse(document.root(), version.schema(), Uuid::new_v4);
    let mut uuids = UuidSequence(1 << 32);
    let mut draw = || uuids.next();
    let mut context = ExecutionContext {
        read_only: forwarded.permissions.read_only,
        role: forwarded.permissions.role.as_deref(),
        elapsed: forwarded.elapsed,
        ..unrestricted(&mut draw)
    };
    match transaction.execute(&version, &mut context) {
        Outcome::Done { reply, .. } => ForwardOutcome::Results(reply.finish().into()),
        Outcome::Blocked { .. } => ForwardOutcome::NotExecuted,
    }
}

/// Callbacks without an effect. The harness counts the results that [`ForwardQueue`] returns.
struct IgnoredResult;

impl JobCallbacks for IgnoredResult {
    fn done(&self, _: Vec<u8>) {}
    fn blocked(&self, _: Option<u64>) {}
    fn canceled(&self) {}
    fn unknown(&self) {}
}

#[cfg(test)]
mod tests {
    use super::*;

    fn request(incarnation: u128, term: u64) -> String {
        let incarnation = Uuid::from_u128(incarnation);
        let id = Uuid::from_u128(9);
        format!(r#"a["{incarnation}",{term},1,[[1,"{id}",0,["D"]]]]"#)
    }

    #[test]
    fn late_request_of_earlier_incarnation_is_accepted() {
        let lines = [request(1, 1), request(2, 1), request(1, 1)];
        run(lines.join("\n").as_bytes());
    }

    #[test]
    fn late_request_of_earlier_term_is_accepted() {
        let lines = [request(1, 2), request(1, 1), request(1, 2)];
        run(lines.join("\n").as_bytes());
    }
}
