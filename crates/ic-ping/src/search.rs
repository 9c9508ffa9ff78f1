//! Decides, round by round, which sizes are sent to a target, to find the largest packet that passes.

use std::time::Duration;

use crate::packet::{MIN_SIZE, Tunnel};

/// Number of rounds in which a size must be lost before it counts as too large, or a target as silent.
const ATTEMPTS: u8 = 3;
/// Number of sizes into which a round divides the range that is left.
const STEPS: u16 = 8;
/// The MTU of the usual link, which is tried first.
const USUAL_MTU: u16 = 1500;
/// The largest MTU that is tried.
const MAX_MTU: u16 = 9216;

/// What is known of one target.
#[derive(Debug, Clone, Default)]
pub struct Search {
    /// The size that was asked for. `None` looks for the largest one.
    wanted: Option<u16>,
    usual: u16,
    limit: u16,
    /// The sizes of the last round.
    sent: Vec<u16>,
    /// Number of rounds since the last progress.
    failures: u8,
    /// The largest size that was answered. `None` if none was.
    pub largest: Option<u16>,
    /// The shortest time until an answer.
    pub time: Option<Duration>,
}

impl Search {
    pub fn new(tunnel: &Tunnel, wanted: Option<u16>) -> Search {
        let limit = wanted.unwrap_or(tunnel.largest_within(MAX_MTU));
        Search {
            wanted,
            usual: tunnel.largest_within(USUAL_MTU),
            limit,
            ..Search::default()
        }
    }

    /// Returns the sizes of the next round. Empty if the search has ended.
    pub fn next_round(&mut self) -> Vec<u16> {
        let low = self.largest.unwrap_or(0);
        if self.failures >= ATTEMPTS || low >= self.limit {
            return Vec::new();
        }
        let mut sizes = match (self.largest, self.wanted) {
            (None, None) => vec![MIN_SIZE],
            // The small packet tells a size that is too large from a zone that is silent.
            (None, Some(wanted)) => vec![MIN_SIZE, wanted],
            (Some(_), Some(wanted)) => vec![wanted],
            (Some(_), None) => {
                let lost = self.sent.iter().copied().filter(|it| *it > low).min();
                let high = lost.unwrap_or(if low < self.usual {
                    self.usual
                } else {
                    self.limit
                });
                let step = (high - low).div_ceil(STEPS);
                // The next larger size is in each round, so that a single loss cannot end the search.
                [low + 1]
                    .into_iter()
                    .chain((1..=STEPS).map(|it| (low + it * step).min(high)))
                    .collect()
            }
        };
        sizes.dedup();
        self.failures += 1;
        self.sent.clone_from(&sizes);
        sizes
    }

    /// Notes an answer, which may be that of an earlier round.
    pub fn answered(&mut self, size: u16, time: Duration) {
        self.time = Some(self.time.map_or(time, |it| it.min(time)));
        if self.largest < Some(size) {
            (self.largest, self.failures) = (Some(size), 0);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn largest_size_is_found_although_a_round_is_lost() {
        for passes in (MIN_SIZE..9158).step_by(37).chain([1442, 9158]) {
            for lost_round in 0..5 {
                let mut search = Search {
                    usual: 1442,
                    limit: 9158,
                    ..Search::default()
                };
                for round in 0.. {
                    let sizes = search.next_round();
                    assert!(round < 30);
                    if sizes.is_empty() {
                        break;
                    }
                    for size in sizes
                        .into_iter()
                        .filter(|it| *it <= passes && round != lost_round)
                    {
                        search.answered(size, Duration::ZERO);
                    }
                }
                assert_eq!(search.largest, Some(passes));
            }
        }
    }
}
