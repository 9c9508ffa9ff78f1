//! Creates a server's pid file and Unix sockets again after another program has removed them. Kube-OVN's
//! `ovn-central` removes all pid files and control sockets in the run directory, which it shares with this server.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::{Arc, Weak};
use std::time::Duration;

use ovsdb_net::renewable_listener::RenewableListener;
use ovsdb_server::remotes::RemoteManager;
use ovsdb_util::ticks;
use tracing::Span;

use crate::pid_file::PidFile;
use crate::shutdown::ShutdownSignal;

/// Pause between two checks of the files.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// The files of one server that are checked.
pub(crate) struct FileRenewal {
    pid_file: Option<PidFile>,
    /// The sockets that stay open regardless of the configured remotes. Their owners close them.
    sockets: Vec<Weak<RenewableListener>>,
    remotes: Arc<RemoteManager>,
    /// The errors of the last check, by file. Each is logged once.
    errors: BTreeMap<PathBuf, String>,
}

impl FileRenewal {
    pub(crate) fn new(
        pid_file: Option<PidFile>,
        sockets: Vec<Weak<RenewableListener>>,
        remotes: Arc<RemoteManager>,
    ) -> FileRenewal {
        FileRenewal {
            pid_file,
            sockets,
            remotes,
            errors: BTreeMap::new(),
        }
    }

    /// Checks the files until the shutdown is requested. Returns the pid file, which has to outlive the databases.
    pub(crate) async fn run(mut self, stop: ShutdownSignal) -> Option<PidFile> {
        loop {
            tokio::select! {
                biased;
                () = stop.asked() => return self.pid_file,
                () = ticks::pause(CHECK_INTERVAL) => {}
            }
            // The run directory may be on a slow disk, and a member's heartbeats must not wait for it.
            let span = Span::current();
            let check = move || {
                span.in_scope(|| self.check());
                self
            };
            self = tokio::task::spawn_blocking(check).await.ok()?;
        }
    }

    fn check(&mut self) {
        let logged = std::mem::take(&mut self.errors);
        for (path, outcome) in self.renew() {
            let name = path.display();
            match outcome {
                Ok(false) => {}
                Ok(true) => tracing::info!("{name}: removed by another program; created again"),
                Err(error) => {
                    if logged.get(&path) != Some(&error) {
                        tracing::warn!(
                            "{name}: removed by another program, and cannot be created again: {error}; retrying \
                             every second"
                        );
                    }
                    self.errors.insert(path, error);
                }
            }
        }
    }

    /// Returns for each checked file whether it was created again.
    fn renew(&mut self) -> Vec<(PathBuf, Result<bool, String>)> {
        let mut outcomes = Vec::new();
        if let Some(pid_file) = &mut self.pid_file {
            let outcome = pid_file.renew().map_err(|error| error.to_string());
            let is_held = outcome.is_ok();
            outcomes.push((pid_file.path().to_owned(), outcome));
            // The sockets' names belong to the holder of the pid file. A server that is starting has not created its
            // sockets yet, or does not listen on them yet, so they would look free.
            if !is_held {
                return outcomes;
            }
        }
        let configured = self.remotes.unix_sockets();
        let sockets = self.sockets.iter().chain(&configured);
        for socket in sockets.filter_map(Weak::upgrade) {
            let outcome = socket.renew().map_err(|error| error.to_string());
            outcomes.push((socket.path().to_owned(), outcome));
        }
        outcomes
    }
}
