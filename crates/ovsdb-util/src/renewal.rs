//! When the certificate of a node or a zone is due for renewal. The log, the findings and the alert all follow this rule.

use std::time::Duration;

/// The longest time before its expiry for which a certificate causes warnings.
pub const MAX_WARNING_PERIOD: Duration = Duration::from_secs(30 * 86_400);

/// Returns for how long before its expiry a certificate causes warnings.
///
/// That is at most the last quarter of its lifetime, because CAs that renew short-lived certificates by themselves do so
/// before then, usually after two thirds.
#[must_use]
pub fn warning_period(lifetime: Duration) -> Duration {
    MAX_WARNING_PERIOD.min(lifetime / 4)
}
