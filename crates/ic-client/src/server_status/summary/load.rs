//! The load of a database, summed over its servers.

use ovsdb_server::report::{DatabaseStatus, Recent};

/// Average rates, in thousandths per second.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Rates {
    /// The rate during the last ten seconds.
    pub ten_seconds: u64,
    /// The rate during the last minute.
    pub minute: u64,
}

/// The load of a database.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Load {
    /// The rates of clients' transactions on all servers that replied.
    pub transactions: Rates,
    /// The rates of changes to the database.
    pub changes: Rates,
}

impl Load {
    /// Adds the load of another server. Returns `None` if the server does not report its load.
    pub fn plus(self, report: &DatabaseStatus) -> Option<Load> {
        let load = report.load.as_ref()?;
        let uptime = report.process.uptime;
        let transactions = rates(load.transactions, uptime);
        let changes = rates(load.changes, uptime);
        Some(Load {
            // Each client is connected to one server, so the rates are added.
            transactions: Rates {
                ten_seconds: self.transactions.ten_seconds + transactions.ten_seconds,
                minute: self.transactions.minute + transactions.minute,
            },
            // Every server has all changes, so the highest rate is the best estimate.
            changes: Rates {
                ten_seconds: self.changes.ten_seconds.max(changes.ten_seconds),
                minute: self.changes.minute.max(changes.minute),
            },
        })
    }
}

/// Converts counts to rates. A count covers the time since the server's start if that is shorter than the period.
fn rates(recent: Recent, uptime: u64) -> Rates {
    let rate = |count: u64, period: u64| {
        let milliseconds = uptime.clamp(1_000, period);
        count.saturating_mul(1_000_000) / milliseconds
    };
    Rates {
        ten_seconds: rate(recent.ten_seconds, 10_000),
        minute: rate(recent.minute, 60_000),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rates_of_new_servers_use_their_uptime() {
        let recent = Recent {
            ten_seconds: 30,
            minute: 60,
        };
        for (uptime, ten_seconds, minute) in [
            (0, 30_000, 60_000),
            (5_000, 6_000, 12_000),
            (20_000, 3_000, 3_000),
            (3_600_000, 3_000, 1_000),
        ] {
            let expected = Rates {
                ten_seconds,
                minute,
            };
            assert_eq!(rates(recent, uptime), expected, "{uptime}");
        }
    }
}
