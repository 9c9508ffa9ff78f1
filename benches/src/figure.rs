//! Measurements, grouped by measured quantity and by role.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::Result;
use hdrhistogram::Histogram;

use crate::contender::Role;

/// One measurement of one round.
#[derive(Debug, Clone, Default)]
pub struct Measurement {
    /// The value, in the unit of its [`Figure`].
    pub value: f64,
    /// Median time from request to reply.
    pub p50: Option<Duration>,
    /// 99th percentile of the time from request to reply.
    pub p99: Option<Duration>,
    /// Longest time from request to reply.
    pub longest: Option<Duration>,
    /// Limit for the longest time from request to reply, or `None` if the load has no such limit.
    pub longest_allowed: Option<Duration>,
    /// CPU time of the server per unit, in seconds.
    pub server_time: Option<f64>,
    /// Share of one CPU that the load generator used.
    pub generator: f64,
    /// Number of connections that the server closed without a fault of the client.
    pub lost: u64,
    /// Text for a line below the table.
    pub remark: Option<String>,
    unfinished: bool,
}

impl Measurement {
    /// Creates a measurement with nothing but its value.
    pub fn new(value: f64) -> Self {
        Self {
            value,
            ..Self::default()
        }
    }

    /// Creates a cost that is unknown, as the server did not finish in time. It counts as worse than any other in a
    /// median, and its round has no ratio.
    pub fn unfinished() -> Self {
        Self {
            unfinished: true,
            ..Self::new(f64::INFINITY)
        }
    }

    pub fn is_finished(&self) -> bool {
        !self.unfinished
    }

    pub fn remark(mut self, text: impl Into<String>) -> Self {
        self.remark = Some(text.into());
        self
    }

    /// Sets the latencies from `histogram`, which has nanoseconds.
    pub fn latency(mut self, histogram: &Histogram<u64>) -> Self {
        let at = |quantile| Duration::from_nanos(histogram.value_at_quantile(quantile));
        if !histogram.is_empty() {
            (self.p50, self.p99) = (Some(at(0.5)), Some(at(0.99)));
            self.longest = Some(Duration::from_nanos(histogram.max()));
        }
        self
    }

    /// Sets the limit for the longest time from request to reply. It shows a client that waits while others are served.
    pub fn longest_allowed(mut self, limit: Option<Duration>) -> Self {
        self.longest_allowed = limit;
        self
    }

    /// Returns the longest time from request to reply if it exceeds the limit.
    pub fn too_long(&self) -> Option<Duration> {
        self.longest
            .filter(|longest| self.longest_allowed.is_some_and(|limit| *longest > limit))
    }

    /// Sets the server's CPU time per unit, in seconds.
    pub fn server_time(mut self, seconds: f64) -> Self {
        self.server_time = Some(seconds);
        self
    }

    /// Sets the share of one CPU that this program used.
    pub fn generator(mut self, share: f64) -> Self {
        self.generator = share;
        self
    }

    /// Sets the number of connections that the server closed.
    pub fn lost(mut self, connections: u64) -> Self {
        self.lost = connections;
        self
    }
}

/// Name, unit and orientation of a figure.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Meaning {
    /// Name of the row in the table.
    pub name: String,
    /// Unit, such as `txn/s`.
    pub unit: &'static str,
    /// Whether a larger value is better, as for rates. For times and sizes a smaller value is.
    pub more_is_better: bool,
}

/// One row of the table.
#[derive(Debug)]
pub struct Figure {
    /// Name, unit and orientation.
    pub meaning: Meaning,
    /// One measurement per round, in the order of the rounds.
    pub rounds: BTreeMap<Role, Vec<Measurement>>,
    /// Ratios from short turns, in which both programs had the load one after the other. A ratio over 1 means that
    /// ovn-ic-db is better. Other work on the machine affects both programs of a turn alike.
    pub turns: Vec<f64>,
}

/// Ratio of ovn-ic-db to `ovsdb-server`. A value over 1 means that ovn-ic-db is better.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Ratio {
    /// Median of the ratios of the rounds, or of short turns if there are any.
    pub value: f64,
    /// Lowest ratio of a round. With short turns, the lower quartile.
    pub low: f64,
    /// Highest ratio of a round. With short turns, the upper quartile.
    pub high: f64,
}

impl Figure {
    /// Returns the median of `of` over the rounds of `role`, or `None` if there is no such measurement.
    pub fn median(&self, role: Role, of: impl Fn(&Measurement) -> Option<f64>) -> Option<f64> {
        median(self.rounds.get(&role)?.iter().filter_map(of).collect())
    }

    /// Returns the maximum of `of` over the rounds of `role`, or `None` if there is no such measurement.
    pub fn greatest(&self, role: Role, of: impl Fn(&Measurement) -> Option<f64>) -> Option<f64> {
        self.rounds
            .get(&role)?
            .iter()
            .filter_map(of)
            .reduce(f64::max)
    }

    /// Returns the ratio of ovn-ic-db in the role `ovn_ic_db` to `ovsdb-server`, or `None` if either was not measured.
    pub fn ratio(&self, ovn_ic_db: Role) -> Option<Ratio> {
        if !self.turns.is_empty() {
            let mut turns = self.turns.clone();
            turns.sort_by(f64::total_cmp);
            let quarter = turns.len() / 4;
            return Some(Ratio {
                value: median(turns.clone())?,
                low: turns[quarter],
                high: turns[turns.len() - 1 - quarter],
            });
        }
        let ratios = self.round_ratios(ovn_ic_db, |measurement| {
            if self.meaning.more_is_better {
                Some(measurement.value.recip())
            } else {
                Some(measurement.value)
            }
        })?;
        Some(Ratio {
            low: ratios.iter().copied().reduce(f64::min)?,
            high: ratios.iter().copied().reduce(f64::max)?,
            value: median(ratios)?,
        })
    }

    /// Returns the median ratio of a cost in the rounds, or `None` if it was not measured.
    pub fn cost_ratio(
        &self,
        ovn_ic_db: Role,
        cost: impl Fn(&Measurement) -> Option<f64>,
    ) -> Option<f64> {
        median(self.round_ratios(ovn_ic_db, cost)?)
    }

    /// Returns a cost of `ovsdb-server` divided by that of ovn-ic-db, for each round. The machine's speed varies less
    /// within a round than between rounds.
    fn round_ratios(
        &self,
        ovn_ic_db: Role,
        cost: impl Fn(&Measurement) -> Option<f64>,
    ) -> Option<Vec<f64>> {
        let pairs = self
            .rounds
            .get(&Role::OvsdbServer)?
            .iter()
            .zip(self.rounds.get(&ovn_ic_db)?);
        pairs
            .filter(|(theirs, mine)| theirs.is_finished() && mine.is_finished())
            .map(|(theirs, mine)| Some(cost(theirs)? / cost(mine)?))
            .collect()
    }

    /// Returns the measurements of all roles.
    pub fn all(&self) -> impl Iterator<Item = &Measurement> {
        self.rounds.values().flatten()
    }
}

/// All figures, in the order of their first measurement.
#[derive(Debug, Default)]
pub struct Figures(Vec<Figure>);

impl Figures {
    fn figure(&mut self, meaning: Meaning) -> &mut Figure {
        let index = self
            .0
            .iter()
            .position(|figure| figure.meaning == meaning)
            .unwrap_or_else(|| {
                self.0.push(Figure {
                    meaning,
                    rounds: BTreeMap::new(),
                    turns: Vec::new(),
                });
                self.0.len() - 1
            });
        &mut self.0[index]
    }

    /// Adds the measurement of one round.
    pub fn add(&mut self, role: Role, meaning: Meaning, measurement: Measurement) {
        let rounds = &mut self.figure(meaning).rounds;
        rounds.entry(role).or_default().push(measurement);
    }

    /// Adds the ratio of a short turn.
    pub fn add_turn(&mut self, meaning: Meaning, ratio: f64) {
        self.figure(meaning).turns.push(ratio);
    }

    /// Returns the figures in order.
    pub fn iter(&self) -> impl Iterator<Item = &Figure> {
        self.0.iter()
    }
}

/// Returns an empty histogram for times up to an hour, in nanoseconds.
pub fn latencies() -> Result<Histogram<u64>> {
    // The bounds are needed: a histogram without them cuts values at the end of its first bucket.
    Ok(Histogram::new_with_bounds(1, 3_600_000_000_000, 3)?)
}

fn median(mut values: Vec<f64>) -> Option<f64> {
    values.sort_by(f64::total_cmp);
    let upper = *values.get(values.len() / 2)?;
    let lower = values[(values.len() - 1) / 2];
    Some((lower + upper) / 2.0)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn figure(more_is_better: bool, ovn_ic_db: &[f64], ovsdb_server: &[f64]) -> Figure {
        let mut figures = Figures::default();
        let meaning = Meaning {
            name: "x".into(),
            unit: "/s",
            more_is_better,
        };
        for (mine, theirs) in ovn_ic_db.iter().zip(ovsdb_server) {
            figures.add(
                Role::OvsdbServer,
                meaning.clone(),
                Measurement::new(*theirs),
            );
            figures.add(Role::OvnIcDb, meaning.clone(), Measurement::new(*mine));
        }
        figures.0.remove(0)
    }

    #[test]
    fn ratio_over_one_means_ovn_ic_db_is_better() {
        let ratio = |value, low, high| Some(Ratio { value, low, high });
        assert_eq!(
            figure(true, &[4.0, 8.0, 6.0], &[2.0, 2.0, 2.0]).ratio(Role::OvnIcDb),
            ratio(3.0, 2.0, 4.0)
        );
        assert_eq!(
            figure(false, &[1.0], &[2.0]).ratio(Role::OvnIcDb),
            ratio(2.0, 2.0, 2.0)
        );
        assert_eq!(
            figure(true, &[1.0], &[2.0]).ratio(Role::OvnIcDbDurable),
            None
        );
    }

    #[test]
    fn ratio_of_turns_is_median_with_quartiles() {
        let mut figure = figure(true, &[1.0], &[9.0]);
        figure.turns = vec![1.0, 1.3, 9.0, 1.2, 0.1, 1.1, 1.4, 1.5];
        let ratio = figure.ratio(Role::OvnIcDb).unwrap();
        assert_eq!((ratio.low, ratio.high), (1.1, 1.4));
        assert!((ratio.value - 1.25).abs() < 1e-9, "{ratio:?}");
    }

    #[test]
    fn latency_over_limit_is_reported() {
        let mut latency = latencies().unwrap();
        latency.record(101_000_000).unwrap();
        latency.record(1000).unwrap();
        let limit = Some(Duration::from_millis(100));
        let measurement = Measurement::new(1.0).latency(&latency);
        assert_eq!(measurement.too_long(), None, "no limit");
        let too_long = measurement.clone().longest_allowed(limit).too_long();
        assert_eq!(too_long.map(|time| time.as_millis()), Some(101));
        let limit = Some(Duration::from_millis(200));
        assert_eq!(measurement.longest_allowed(limit).too_long(), None);
    }

    #[test]
    fn median_of_even_count_is_the_mean_of_the_middle() {
        assert_eq!(median(vec![1.0, 9.0, 3.0, 5.0]), Some(4.0));
        assert_eq!(median(vec![]), None);
    }
}
