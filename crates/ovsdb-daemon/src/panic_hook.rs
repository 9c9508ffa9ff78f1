//! Logs each panic, and ends the process if the panic [is fatal](ovsdb_util::panics).

use std::backtrace::{Backtrace, BacktraceStatus};
use std::panic::PanicHookInfo;
use std::time::Duration;

use ovsdb_util::panics;

use crate::logging;

/// Maximum time for logging a panic.
const LOG_TIMEOUT: Duration = Duration::from_secs(5);

pub(crate) fn install() {
    std::panic::set_hook(Box::new(|panic| {
        let is_fatal = panics::is_fatal();
        log(panic, is_fatal);
        if is_fatal {
            // An orderly shutdown would need the broken task, and acknowledged data is in the files already. Like a
            // failed assertion of `ovsdb-server`, the signal also makes `--monitor` restart the server.
            std::process::abort();
        }
    }));
}

fn log(panic: &PanicHookInfo<'_>, is_fatal: bool) {
    let effect = if is_fatal { "exits" } else { "continues" };
    let cause = panic.to_string().replace('\n', " ");
    let mut text = format!("internal error, the server {effect}: {cause}");
    let backtrace = Backtrace::capture();
    if backtrace.status() == BacktraceStatus::Captured {
        text = format!("{text}\n{backtrace}");
    }
    // Another thread writes the lines, because this one may hold a lock of the log.
    let (done, logged) = std::sync::mpsc::channel::<()>();
    let writer = std::thread::Builder::new().spawn(move || {
        text.lines().for_each(|line| tracing::error!("{line}"));
        logging::flush();
        drop(done);
    });
    match writer {
        Ok(_) if is_fatal => drop(logged.recv_timeout(LOG_TIMEOUT)),
        Ok(_) => {}
        Err(_) => eprintln!("{panic}"),
    }
}
