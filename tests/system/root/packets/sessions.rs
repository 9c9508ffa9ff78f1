//! Determines from the log of `ovn-ic` whether a member has delayed a zone's reconnection.
//!
//! The time that a zone needs to reconnect says little about the server. Open vSwitch's library pauses for 1, 2, 4 and
//! 8 s between attempts, and tries the addresses in random order, including those of dead nodes. The server is only
//! responsible for closing a session that it can no longer serve, and for serving the first attempt that reaches it.

use std::collections::BTreeMap;
use std::fs;

use anyhow::{Result, ensure};
use test_harness::packets::World;
use test_harness::wait::eventually;

/// Minimum time for which a member without a leader holds a new session: a second, less the rounding of the log's times.
const MIN_HOLD_MS: i64 = 990;
/// Minimum age of a session that the leader moves to its next address, less the rounding.
const MIN_MOVE_AGE_MS: i64 = 9_990;
const DAY_MS: i64 = 86_400_000;

/// An event that costs a zone a pause or a timeout.
#[derive(Debug, PartialEq, Eq)]
pub enum Setback {
    /// The member at `host` has not served a new session, and has told the zone to try another one.
    TurnedAway { host: String, held_ms: i64 },
    /// The zone has left a silent session only because of its inactivity probe.
    ProbeTimeout { host: String },
}

/// The state of a zone's session with one database.
#[derive(Debug, Default, PartialEq, Eq)]
enum SessionState {
    #[default]
    Closed,
    /// Waits for the rows of `_Server`.
    Opening,
    /// Has found a leader in `_Server`.
    Served,
}

/// A zone's last session with one database.
#[derive(Debug, Default)]
struct Session {
    state: SessionState,
    /// Time of day of its first request.
    since_ms: i64,
    /// Whether the leader may have moved the previous session. A move does not wait for the steps of a test, so its new
    /// session can reach a leader just before that resigns, and is then turned away by any server.
    may_follow_move: bool,
}

/// Splits a line about a network connection into its time of day in milliseconds, host, port and message.
fn parse_line(line: &str) -> Option<(i64, &str, &str, &str)> {
    let (remote, message) = line.splitn(5, '|').nth(4)?.split_once(": ")?;
    let (host, port) = remote.split_once(':')?.1.split_once(':')?;
    let number = |from: usize, to: usize| line.get(from..to)?.parse::<i64>().ok();
    let seconds = (number(11, 13)? * 60 + number(14, 16)?) * 60 + number(17, 19)?;
    Some((seconds * 1000 + number(20, 23)?, host, port, message))
}

/// Returns all setbacks in a log, and whether both databases serve the zone at its end.
fn parse_log(log: &str) -> (Vec<Setback>, bool) {
    let (mut setbacks, mut sessions) = (Vec::new(), BTreeMap::new());
    for (time_ms, host, port, message) in log.lines().filter_map(parse_line) {
        let session: &mut Session = sessions.entry(port).or_default();
        let host = host.to_owned();
        if message.contains("-> SERVER_SCHEMA_REQUESTED") {
            (session.state, session.since_ms) = (SessionState::Opening, time_ms);
        } else if message.contains("-> DATA_MONITOR") {
            (session.state, session.may_follow_move) = (SessionState::Served, false);
        } else if message.contains("trying another server") || message.contains("does not have") {
            let held_ms = (time_ms - session.since_ms).rem_euclid(DAY_MS);
            match std::mem::take(&mut session.state) {
                SessionState::Opening if session.may_follow_move && held_ms < MIN_HOLD_MS => {
                    session.may_follow_move = false
                }
                SessionState::Opening => setbacks.push(Setback::TurnedAway { host, held_ms }),
                // A leader that resigns sends its clients away too, but they reconnect without a pause.
                SessionState::Served => {
                    session.may_follow_move =
                        held_ms >= MIN_MOVE_AGE_MS && message.contains("not cluster leader");
                }
                SessionState::Closed => {}
            }
        } else if message.starts_with("no response to inactivity probe") {
            setbacks.push(Setback::ProbeTimeout { host });
            session.state = SessionState::Closed;
        } else if message.starts_with("connect") {
            session.state = SessionState::Closed;
        }
    }
    let served = sessions
        .values()
        .filter(|it| it.state == SessionState::Served);
    (setbacks, served.count() == 2)
}

/// The number of setbacks that were read from each zone's log.
#[derive(Default)]
pub struct SessionLogs(BTreeMap<&'static str, usize>);

impl SessionLogs {
    /// Waits until both databases serve a zone, so that the next step meets no session that is just opening. Returns the
    /// zone's setbacks since the last call.
    pub fn read_when_connected(
        &mut self,
        world: &World,
        zone: &'static str,
    ) -> Result<Vec<Setback>> {
        let path = world.sandbox().path(&format!("hosts/{zone}/ovn-ic.log"));
        let mut setbacks = eventually(|| {
            let log = fs::read_to_string(&path)?;
            let (setbacks, is_served) = parse_log(&log);
            ensure!(is_served, "{zone} is not connected:\n{log}");
            Ok(setbacks)
        })?;
        let known = self.0.insert(zone, setbacks.len()).unwrap_or(0);
        Ok(setbacks.split_off(known))
    }
}

/// Checks that no zone has needed its probe, and that no member but the one at `stopped` has turned a zone away without
/// waiting for a leader.
///
/// On a busy machine an election can outlast that wait. A member that has waited in vain once may then turn further
/// sessions away at once.
pub fn check_setbacks(setbacks: &[Setback], stopped: Option<&str>) -> Result<()> {
    let has_waited = |member: &String| {
        setbacks.iter().any(|setback| match setback {
            Setback::TurnedAway { host, held_ms } => host == member && *held_ms >= MIN_HOLD_MS,
            Setback::ProbeTimeout { .. } => false,
        })
    };
    let is_allowed = |setback: &Setback| match setback {
        Setback::TurnedAway { host, .. } => stopped == Some(host.as_str()) || has_waited(host),
        Setback::ProbeTimeout { .. } => false,
    };
    ensure!(
        setbacks.iter().all(is_allowed),
        "a member has held a zone up: {setbacks:?}"
    );
    Ok(())
}

#[test]
fn only_early_refusals_and_probe_timeouts_fail_the_check() {
    let opening = ("00.000", "MONITORING -> SERVER_SCHEMA_REQUESTED");
    let served = (
        "00.005",
        "SERVER_MONITOR_REQUESTED -> DATA_MONITOR_COND_SINCE_REQUESTED",
    );
    let refusal = "clustered database server is not cluster leader; trying another server";
    let timeout = "no response to inactivity probe after 5 seconds, disconnecting";
    let passes = |lines: &[(&str, &str)], stopped| {
        let lines = lines.iter().map(|(time, message)| {
            format!("2026-01-01T12:00:{time}Z|00001|ovsdb_cs|INFO|tcp:10.0.0.1:6646: {message}")
        });
        check_setbacks(&parse_log(&lines.collect::<Vec<_>>().join("\n")).0, stopped).is_ok()
    };
    assert!(!passes(&[opening, ("00.010", refusal)], None));
    assert!(passes(&[opening, ("00.010", refusal)], Some("10.0.0.1")));
    assert!(passes(&[opening, ("01.010", refusal)], None));
    assert!(passes(&[opening, served, ("00.010", refusal)], None));
    assert!(!passes(&[opening, served, ("10.010", timeout)], None));
    let is_next_refusal_allowed = |age, attempts| {
        let mut lines = vec![opening, served, (age, refusal)];
        lines.extend([(age, opening.1), (age, refusal)].repeat(attempts));
        passes(&lines, None)
    };
    assert!(is_next_refusal_allowed("10.010", 1));
    assert!(!is_next_refusal_allowed("10.010", 2));
    assert!(!is_next_refusal_allowed("09.000", 1));
}
