//! Reaps zombie processes if this program is the init process of its container.
//!
//! A process that loses its parent becomes a child of the init process, which has to wait for it. `docker exec` leaves
//! such processes behind. `run` itself never needs the exit status of a child.

use rustix::io::Errno;
use rustix::process::{WaitOptions, wait};
use tokio::signal::unix::{SignalKind, signal};

/// Process ID of the init process.
const INIT_PID: u32 = 1;

/// Reaps zombie processes until it is cancelled. Returns at once if this is not the init process. Must be called in a
/// tokio runtime.
pub async fn reap() {
    if std::process::id() != INIT_PID {
        return;
    }
    let mut child_signals = match signal(SignalKind::child()) {
        Ok(child_signals) => child_signals,
        Err(error) => {
            tracing::warn!("cannot reap zombie processes: {error}");
            return;
        }
    };
    loop {
        reap_all();
        if child_signals.recv().await.is_none() {
            return;
        }
    }
}

/// Reaps all children that have exited.
fn reap_all() {
    loop {
        match wait(WaitOptions::NOHANG) {
            Ok(Some((pid, status))) => {
                tracing::debug!(
                    "reaped process {}, wait status {}",
                    pid.as_raw_nonzero(),
                    status.as_raw()
                );
            }
            Err(Errno::INTR) => {}
            // No child has exited, or there is none.
            Ok(None) | Err(_) => return,
        }
    }
}
