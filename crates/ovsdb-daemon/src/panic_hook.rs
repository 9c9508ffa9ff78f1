//! Logs each panic, and ends the process if the panic [is fatal](ovsdb_util::panics).

use std::backtrace::{Backtrace, BacktraceStatus};
use std::panic::PanicHookInfo;
use std::sync::mpsc::{self, Receiver, Sender, SyncSender, TrySendError};
use std::time::Duration;

use ovsdb_util::panics;

use crate::logging;

/// Maximum time for logging a panic.
const LOG_TIMEOUT: Duration = Duration::from_secs(5);
/// Maximum number of panics that wait to be logged. Further ones are not logged.
const MAX_QUEUED_PANICS: usize = 64;

struct PanicReport {
    text: String,
    /// Dropped when the text is written. `None` if the panicking thread does not wait for that.
    done: Option<Sender<()>>,
}

pub(crate) fn install() {
    // Another thread writes the lines, because the panicking one may hold a lock of the log. It starts now, because
    // the system may have no thread left at the time of a panic. If it cannot start, `log` finds the queue closed.
    let (reports, queued) = mpsc::sync_channel(MAX_QUEUED_PANICS);
    let writer = std::thread::Builder::new().name("log".to_owned());
    drop(writer.spawn(|| write_reports(queued)));
    std::panic::set_hook(Box::new(move |panic| {
        let is_fatal = panics::is_fatal();
        log(&reports, panic, is_fatal);
        if is_fatal {
            // An orderly shutdown would need the broken task, and acknowledged data is in the files already. Like a
            // failed assertion of `ovsdb-server`, the signal also makes `--monitor` restart the server.
            std::process::abort();
        }
    }));
}

fn log(reports: &SyncSender<PanicReport>, panic: &PanicHookInfo<'_>, is_fatal: bool) {
    let effect = if is_fatal { "exits" } else { "continues" };
    let cause = panic.to_string().replace('\n', " ");
    let mut text = format!("internal error, the server {effect}: {cause}");
    let backtrace = Backtrace::capture();
    if backtrace.status() == BacktraceStatus::Captured {
        text = format!("{text}\n{backtrace}");
    }
    let (done, logged) = mpsc::channel();
    let done = is_fatal.then_some(done);
    match reports.try_send(PanicReport { text, done }) {
        Ok(()) if is_fatal => drop(logged.recv_timeout(LOG_TIMEOUT)),
        Ok(()) | Err(TrySendError::Full(_)) => {}
        Err(TrySendError::Disconnected(_)) => eprintln!("{panic}"),
    }
}

fn write_reports(reports: Receiver<PanicReport>) {
    for PanicReport { text, done } in reports {
        text.lines().for_each(|line| tracing::error!("{line}"));
        if done.is_some() {
            logging::flush();
        }
    }
}
