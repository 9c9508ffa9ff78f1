//! Shutdown requests: by a signal or by `exit` on a control socket.

use std::sync::Arc;

use rustix::process::Signal as UnixSignal;
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::sync::watch;

use crate::logging::Logging;

/// A shutdown request. All clones share it: any task can make the request or wait for it.
#[derive(Debug, Clone, Default)]
pub struct ShutdownSignal(Arc<watch::Sender<bool>>);

impl ShutdownSignal {
    /// Requests the shutdown of the program.
    pub fn ask(&self) {
        self.0.send_replace(true);
    }

    /// Waits until the shutdown has been requested.
    pub async fn asked(&self) {
        // It fails only when the sender is dropped, and `self` holds the sender.
        let _ = self.0.subscribe().wait_for(|asked| *asked).await;
    }
}

/// The signals that the program handles.
pub struct Signals {
    terminate: Signal,
    interrupt: Signal,
    hang_up: Signal,
}

impl Signals {
    /// Installs the handlers. From then on these signals do not end the process.
    pub fn catch() -> std::io::Result<Signals> {
        // SIGXFSZ would end the process at a write beyond the file size limit. With a handler, the write fails with
        // an error instead, as on a full disk.
        drop(signal(SignalKind::from_raw(UnixSignal::XFSZ.as_raw()))?);
        Ok(Signals {
            terminate: signal(SignalKind::terminate())?,
            interrupt: signal(SignalKind::interrupt())?,
            hang_up: signal(SignalKind::hangup())?,
        })
    }

    /// Handles signals until it is cancelled. SIGTERM and SIGINT request the shutdown; SIGHUP reopens the log files.
    pub async fn serve(mut self, stop: ShutdownSignal, logging: Logging) {
        loop {
            let name = tokio::select! {
                _ = self.terminate.recv() => "SIGTERM",
                _ = self.interrupt.recv() => "SIGINT",
                _ = self.hang_up.recv() => {
                    // A disk that hangs must not delay the other signals.
                    let logging = logging.clone();
                    tokio::task::spawn_blocking(move || logging.reopen_all());
                    continue;
                }
            };
            tracing::info!("{name}: stopping");
            stop.ask();
        }
    }
}
