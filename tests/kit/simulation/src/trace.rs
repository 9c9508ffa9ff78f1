//! The events of a scenario in their order, with the simulated time.

use std::collections::{BTreeMap, VecDeque};
use std::fmt;
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::time::Instant;

/// Number of lines that a shortened trace keeps.
const MAX_LINES: usize = 40;

/// The trace of a scenario. Clones share its lines.
#[derive(Clone, Debug)]
pub struct Trace {
    state: Arc<Mutex<State>>,
    start: Instant,
    whole: bool,
}

#[derive(Debug)]
struct State {
    lines: VecDeque<String>,
    /// The FNV-1a hash of all lines, including dropped ones.
    hash: u64,
    faults: Vec<String>,
    tally: BTreeMap<String, u64>,
}

/// The contents of a finished trace.
#[derive(Debug)]
pub struct TraceResult {
    /// All lines, or the last ones.
    pub text: String,
    /// The hash of all lines, which is the same for each run of a scenario.
    pub hash: u64,
    /// Violated promises, in the order of their discovery.
    pub faults: Vec<String>,
    /// The totals of [`Trace::count`].
    pub tally: BTreeMap<String, u64>,
}

impl Trace {
    /// Starts a trace at the present time. Must be called in a runtime. `whole` keeps all lines, not only the last
    /// ones.
    pub fn begin(whole: bool) -> Trace {
        let state = State {
            lines: VecDeque::new(),
            hash: 0xcbf2_9ce4_8422_2325,
            faults: Vec::new(),
            tally: BTreeMap::new(),
        };
        Trace {
            state: Arc::new(Mutex::new(state)),
            start: Instant::now(),
            whole,
        }
    }

    /// Adds a line.
    pub fn note(&self, text: impl fmt::Display) {
        let at = self.start.elapsed();
        let line = format!("{:>10.6} {text}\n", at.as_secs_f64());
        let mut state = self.state.lock();
        let fold = |hash: u64, byte: u8| (hash ^ u64::from(byte)).wrapping_mul(0x100_0000_01b3);
        state.hash = line.bytes().fold(state.hash, fold);
        state.lines.push_back(line);
        if !self.whole && state.lines.len() > MAX_LINES {
            state.lines.pop_front();
        }
    }

    /// Records a violated promise.
    pub fn fault(&self, text: String) {
        self.note(format_args!("FAULT: {text}"));
        self.state.lock().faults.push(text);
    }

    /// Counts an event. Scenarios without faults prove little unless such events happen in them.
    pub fn count(&self, event: &str) {
        *self.state.lock().tally.entry(event.to_owned()).or_default() += 1;
    }

    /// Returns whether a fault was recorded.
    pub fn has_fault(&self) -> bool {
        !self.state.lock().faults.is_empty()
    }

    /// Returns the contents, and leaves the trace empty.
    pub fn finish(&self) -> TraceResult {
        let mut state = self.state.lock();
        TraceResult {
            text: state.lines.drain(..).collect(),
            hash: state.hash,
            faults: std::mem::take(&mut state.faults),
            tally: std::mem::take(&mut state.tally),
        }
    }
}
