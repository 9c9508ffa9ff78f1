//! SIGSEGV and SIGBUS from other processes.
//!
//! Rust's runtime catches both signals to report stack overflows. For any other fault its handler restores the default
//! action and returns, and the process dies when the instruction faults again. After a signal that kill(2) has sent,
//! nothing faults again: the process would survive it. Open vSwitch's tests send such signals to simulate a crash.

use std::time::Duration;

use rustix::process::{Signal, getpid, kill_process};

/// Time between two checks whether the runtime has removed its handler.
const CHECK_INTERVAL: Duration = Duration::from_millis(200);

/// Kills this process by SIGSEGV or SIGBUS after another process has sent that signal. Runs until it is cancelled.
pub async fn die_of_sent_signals() {
    let Some(before) = caught_signals() else {
        return;
    };
    loop {
        tokio::time::sleep(CHECK_INTERVAL).await;
        let Some(now) = caught_signals() else { return };
        for signal in [Signal::SEGV, Signal::BUS] {
            if before & bit(signal) != 0 && now & bit(signal) == 0 {
                // After a failure the process continues, as it would without this function.
                let _ = kill_process(getpid(), signal);
            }
        }
    }
}

/// Returns the bit of a signal in the mask of [`caught_signals`].
fn bit(signal: Signal) -> u64 {
    1 << (signal.as_raw() - 1)
}

/// Returns the mask of the signals that this process catches (proc_pid_status(5), `SigCgt`), or `None` without `/proc`.
fn caught_signals() -> Option<u64> {
    let status = std::fs::read_to_string("/proc/self/status").ok()?;
    let mask = status
        .lines()
        .find_map(|line| line.strip_prefix("SigCgt:"))?;
    u64::from_str_radix(mask.trim(), 16).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn runtime_catches_segv() {
        let caught = caught_signals().expect("/proc is mounted");
        assert_ne!(caught & bit(Signal::SEGV), 0);
        assert_eq!(caught & bit(Signal::KILL), 0);
    }
}
