//! Reloads changed files while the program runs.

use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use ovsdb_util::ticks;

use crate::tls::endpoint::Tls;
use crate::tls::expiry::ExpiryWarning;
use crate::tls::key_set::{Files, KeySet, current_time};
use crate::tls::parameters::FALLBACK_WARNING;

/// The interval at which the files are checked for changes. Changed files are loaded once they stay
/// the same for one interval, as they are usually replaced one after the other.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// The number of checks after which files that could not be loaded are tried again: a certificate
/// may become valid a little later, or the system may have run out of resources.
const CHECKS_PER_RETRY: u32 = 5;
/// The minimum number of checks between two log lines about files that cannot be loaded, if the
/// reason changes.
const MIN_CHECKS_PER_ERROR: u32 = 60;
/// The number of checks after which unchanged warnings and errors are logged again.
const CHECKS_PER_REMINDER: u32 = 3600;

/// Identifies a state of a file: device, inode, size, and times of modification and status change.
/// `None` if it cannot be read.
type FileStamp = Option<(u64, u64, u64, i64, i64, i64, i64)>;

fn file_stamps(files: &Files) -> [FileStamp; 3] {
    let stamp = |path: &Path| {
        let found = std::fs::metadata(path).ok()?;
        Some((
            found.dev(),
            found.ino(),
            found.size(),
            found.mtime(),
            found.mtime_nsec(),
            found.ctime(),
            found.ctime_nsec(),
        ))
    };
    [
        stamp(&files.key),
        stamp(&files.certificate),
        stamp(&files.authorities),
    ]
}

impl Tls {
    /// Watches the files until it is cancelled. A valid new set is used for new connections. If a
    /// new set is invalid, the log says why, and the old one stays in use.
    pub async fn watch(self: Arc<Self>) {
        log_warnings(&self.current());
        let mut state = State {
            // The files may have changed since they were loaded, so they are loaded again.
            loaded: None,
            seen: None,
            since_warnings: 0,
            checked_at: current_time(),
            failure: None,
        };
        let mut checks = ticks::every(CHECK_INTERVAL);
        loop {
            checks.tick().await;
            let tls = Arc::clone(&self);
            // File systems can be slow, so this must not block the runtime.
            let check = tokio::task::spawn_blocking(move || {
                tls.check_files(&mut state);
                state
            });
            match check.await {
                Ok(after) => state = after,
                Err(error) => {
                    tracing::error!("TLS: stopped watching certificate files: {error}");
                    return;
                }
            }
        }
    }

    fn check_files(&self, state: &mut State) {
        let now = file_stamps(&self.files);
        let is_stable = state.seen == Some(now);
        state.seen = Some(now);
        let is_new = state.loaded != Some(now);
        if is_stable && is_new {
            state.loaded = Some(now);
            state.since_warnings = 0;
            let failure = state.failure.take();
            state.failure = self.reload(failure.is_some()).err().map(|error| {
                tracing::error!("TLS: {error}");
                Failure::new(error)
            });
        } else if let Some(mut failure) = state.failure.take() {
            state.failure = if failure.is_due() {
                self.reload(true)
                    .err()
                    .map(|error| failure.retry_failed(error))
            } else {
                Some(failure)
            };
        }
        // A short-lived certificate could otherwise become due and expire between two reminders.
        let time = current_time();
        if self.current().has_new_warning(state.checked_at, time) {
            state.since_warnings = 0;
        }
        state.checked_at = time;
        if state.since_warnings == 0 {
            self.log_expiry_warnings();
        }
        state.since_warnings = (state.since_warnings + 1) % CHECKS_PER_REMINDER;
    }

    /// Loads the files and uses them for new connections. Returns an error for the log.
    /// `had_failed` is whether they could not be loaded before.
    fn reload(&self, had_failed: bool) -> Result<(), String> {
        let old = self.current();
        let now = current_time();
        let loaded = KeySet::read(&self.files, &self.parameters, now).and_then(|new| {
            // The dates of the certificates in use have their own log line.
            if !new.has_same_certificates(&old) {
                new.check_dates(&self.files, now)?;
            }
            Ok(new)
        });
        match loaded {
            Ok(new) if new.has_same_certificates(&old) => {
                if had_failed {
                    tracing::info!("TLS: certificates readable again, unchanged: {old}");
                }
                Ok(())
            }
            // Without the old authorities, this program would trust the next server that presents
            // one.
            Ok(new) if new.is_awaiting_authority() => Err(format!(
                "{} was removed; its CAs stay in use",
                self.files.authorities.display()
            )),
            Ok(new) => {
                let new = Arc::new(new);
                self.current.store(Arc::clone(&new));
                tracing::info!("TLS: certificates reloaded: {new}");
                log_warnings(&new);
                Ok(())
            }
            Err(error) => Err(format!(
                "cannot load the new files: {error}; the old ones stay in use ({})",
                old.describe_certificate()
            )),
        }
    }

    /// Logs a warning if a certificate in use expires soon, has expired or is not valid yet.
    fn log_expiry_warnings(&self) {
        for warning in self.current().expiry_warnings(current_time()) {
            match warning {
                ExpiryWarning::ExpiresSoon(line) => tracing::warn!("TLS: {line}"),
                ExpiryWarning::Expired(line) | ExpiryWarning::NotYetValid(line) => {
                    tracing::error!("TLS: {line}");
                }
            }
        }
    }
}

fn log_warnings(keys: &KeySet) {
    if keys.has_fallback_ciphers {
        tracing::warn!("TLS: {FALLBACK_WARNING}");
    }
    for warning in keys.chain_warnings(current_time()) {
        tracing::warn!("TLS: {warning}");
    }
}

/// The state of files that could not be loaded and are tried again.
struct Failure {
    /// The error that was logged last.
    logged: String,
    /// The number of checks since then.
    since: u32,
    /// The number of checks until the next attempt.
    until_retry: u32,
}

impl Failure {
    fn new(logged: String) -> Failure {
        Failure {
            logged,
            since: 0,
            until_retry: CHECKS_PER_RETRY,
        }
    }

    /// Counts a check, and returns whether another attempt is due.
    fn is_due(&mut self) -> bool {
        self.since = self.since.saturating_add(1);
        self.until_retry = self.until_retry.saturating_sub(1);
        self.until_retry == 0
    }

    /// Records another failed attempt, and logs it if that is due.
    fn retry_failed(self, error: String) -> Failure {
        let min_checks = if error == self.logged {
            CHECKS_PER_REMINDER
        } else {
            MIN_CHECKS_PER_ERROR
        };
        if self.since >= min_checks {
            tracing::error!("TLS: {error}");
            return Failure::new(error);
        }
        Failure {
            until_retry: CHECKS_PER_RETRY,
            ..self
        }
    }
}

/// The results of earlier checks.
struct State {
    /// The state of the files that were loaded last; `None` before the first attempt.
    loaded: Option<[FileStamp; 3]>,
    /// The state of the files at the last check.
    seen: Option<[FileStamp; 3]>,
    /// The number of checks since the last expiry warnings.
    since_warnings: u32,
    /// The time of the last check, in seconds since 1970.
    checked_at: i64,
    /// The failure to load the current files, if there is one.
    failure: Option<Failure>,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failing_files_are_retried_often_and_logged_rarely() {
        let mut failure = Failure::new("over".to_owned());
        let (mut tries, mut logged) = (0, 0);
        for _ in 0..2 * CHECKS_PER_REMINDER {
            if failure.is_due() {
                tries += 1;
                failure = failure.retry_failed("over".to_owned());
                logged += u32::from(failure.since == 0);
            }
        }
        assert_eq!(
            (tries, logged),
            (2 * CHECKS_PER_REMINDER / CHECKS_PER_RETRY, 2)
        );
        // Another reason is logged sooner, but not each time if two reasons alternate.
        for check in 0..2 * MIN_CHECKS_PER_ERROR {
            if failure.is_due() {
                failure = failure.retry_failed(format!("other {check}"));
                logged += u32::from(failure.since == 0);
            }
        }
        assert_eq!(logged, 4);
    }
}
