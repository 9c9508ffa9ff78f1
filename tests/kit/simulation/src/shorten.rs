//! Shortens a failing scenario as long as it still fails in the same way.

use crate::scenario::Scenario;

/// Maximum delay of messages and writes, in microseconds, that a scenario gets if it still fails with it.
const LOW_DELAY: u64 = 1_000;

/// Returns the part of a fault's text that is the same for all faults of its kind: the words without digits.
pub fn kind(fault: &str) -> String {
    let words = fault.split_whitespace();
    let plain = words.filter(|word| !word.contains(|c: char| c.is_ascii_digit()));
    plain.take(12).collect::<Vec<_>>().join(" ")
}

/// Removes as many steps as possible, and then long delays, in at most `attempts` attempts.
pub fn shorten(
    scenario: &Scenario,
    attempts: usize,
    mut fails: impl FnMut(&Scenario) -> bool,
) -> Scenario {
    let mut attempts = attempts;
    let mut best = scenario.clone();
    let mut try_out = |candidate: Scenario, best: &mut Scenario| {
        let may_try = attempts > 0 && candidate != *best;
        attempts = attempts.saturating_sub(1);
        if may_try && fails(&candidate) {
            *best = candidate;
        }
    };
    // The steps after the fault are removed first, because playing them takes the longest.
    let mut size = best.steps.len().div_ceil(2);
    while size > 0 {
        let mut end = best.steps.len();
        while end > 0 {
            let begin = end.saturating_sub(size);
            let mut candidate = best.clone();
            candidate.steps.drain(begin..end);
            try_out(candidate, &mut best);
            end = begin.min(best.steps.len());
        }
        size /= 2;
    }
    let mut candidate = best.clone();
    candidate.network = LOW_DELAY;
    try_out(candidate, &mut best);
    let mut candidate = best.clone();
    candidate.disk = LOW_DELAY;
    try_out(candidate, &mut best);
    best
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::mixtures::MIXTURES;

    #[test]
    fn shortened_scenario_has_only_needed_steps() {
        let scenario = MIXTURES[0].scenario(7);
        let needed = [scenario.steps[17].clone(), scenario.steps[400].clone()];
        let fails = |candidate: &Scenario| needed.iter().all(|step| candidate.steps.contains(step));
        let short = shorten(&scenario, 1000, fails);
        assert_eq!(short.steps, needed);
        assert_eq!((short.network, short.disk), (LOW_DELAY, LOW_DELAY));
    }

    #[test]
    fn kind_of_fault_ignores_numbers() {
        let one = kind("term 7 has two leaders, 0a31-1 and 7b");
        assert_eq!(one, kind("term 12 has two leaders, 99-1 and 1b"));
        assert_ne!(one, kind("row 7 is lost"));
    }
}
