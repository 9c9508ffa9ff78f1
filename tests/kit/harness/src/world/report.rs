//! The result of a sequence: times, and the transcript of the `ovn-ic-*ctl` tools.

use std::collections::HashMap;
use std::fmt::Write as _;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};

/// The results of the checks.
#[derive(Debug, Default)]
pub struct Report {
    /// Name and duration of each check, in order.
    pub times: Vec<(String, Duration)>,
    /// The commands with their results. UUIDs are replaced by numbers in the order of their appearance, so that two
    /// runs can be compared.
    pub transcript: Vec<String>,
    numbers: HashMap<String, usize>,
}

impl Report {
    /// Runs a check, and records its duration.
    ///
    /// # Errors
    /// If the check fails. The error contains its name.
    pub fn check<T>(&mut self, name: &str, check: impl FnOnce() -> Result<T>) -> Result<T> {
        let start = Instant::now();
        let result = check().with_context(|| format!("check failed: {name}"))?;
        self.times.push((name.to_owned(), start.elapsed()));
        Ok(result)
    }

    /// Records a result that must be the same in two runs.
    pub fn transcribe(&mut self, text: &str) {
        let text = self.without_uuids(text);
        self.transcript.push(text);
    }

    fn without_uuids(&mut self, text: &str) -> String {
        let mut result = String::new();
        let mut rest = text;
        while let Some(first) = rest.chars().next() {
            let found = rest.get(..36).filter(|candidate| {
                candidate.contains('-') && uuid::Uuid::parse_str(candidate).is_ok()
            });
            if let Some(found) = found {
                let next = self.numbers.len();
                let number = *self.numbers.entry(found.to_owned()).or_insert(next);
                let _ = write!(result, "<{number}>");
                rest = &rest[36..];
            } else {
                result.push(first);
                rest = &rest[first.len_utf8()..];
            }
        }
        result
    }

    /// Returns the median duration of the checks.
    #[must_use]
    pub fn median(&self) -> Duration {
        let mut times: Vec<Duration> = self.times.iter().map(|(_, time)| *time).collect();
        times.sort();
        times.get(times.len() / 2).copied().unwrap_or_default()
    }
}

/// Returns a table of both reports with their names, in milliseconds.
#[must_use]
pub fn side_by_side(reference: (&str, &Report), second: (&str, &Report)) -> String {
    let mut text = format!(
        "{:<62} {:>12} {:>12}\n",
        "check (ms)", reference.0, second.0
    );
    let mut line = |name: &str, left: Duration, right: Duration| {
        let [left, right] = [left, right].map(|time| time.as_secs_f64() * 1e3);
        let _ = writeln!(text, "{name:<62} {left:>12.1} {right:>12.1}");
    };
    let (reference, second) = (reference.1, second.1);
    for ((name, left), (_, right)) in reference.times.iter().zip(&second.times) {
        line(name, *left, *right);
    }
    line("median", reference.median(), second.median());
    let (left, right) = quick_sums(reference, second);
    line("sum of the quick checks", left, right);
    text
}

/// Maximum duration of a quick check with `ovsdb-server`. Slower checks wait for a client's reconnection backoff (1, 2,
/// 4 s), not for the server.
const MAX_QUICK_TIME: Duration = Duration::from_millis(500);

/// Returns the total duration of the checks that are quick with `ovsdb-server`, for both reports.
fn quick_sums(reference: &Report, second: &Report) -> (Duration, Duration) {
    reference
        .times
        .iter()
        .zip(&second.times)
        .filter(|((_, left), _)| *left < MAX_QUICK_TIME)
        .fold(Default::default(), |sums, ((_, left), (_, right))| {
            (sums.0 + *left, sums.1 + *right)
        })
}

/// Compares the transcripts and the names of the checks.
///
/// # Errors
/// If they differ.
pub fn compare_transcripts(reference: &Report, second: &Report) -> Result<()> {
    for (left, right) in reference.transcript.iter().zip(&second.transcript) {
        ensure!(
            left == right,
            "ovsdb-server:\n{left}\nthe other server:\n{right}"
        );
    }
    ensure!(
        reference.transcript.len() == second.transcript.len(),
        "the runs have different numbers of commands"
    );
    let names = |report: &Report| -> Vec<String> {
        report.times.iter().map(|(name, _)| name.clone()).collect()
    };
    ensure!(
        names(reference) == names(second),
        "the runs have different checks"
    );
    Ok(())
}
