//! The relay's row in `_Server`.

use std::sync::Weak;
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::Relay;
use ovsdb_server::server_database::{Model, Status};

/// Time for which `connected` stays true after the source was lost, as in `ovsdb-server`. It keeps clients from
/// changing servers because of a short interruption.
const GRACE_PERIOD: Duration = Duration::from_secs(30);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum SourceState {
    /// The source has never sent its data.
    NeverConnected,
    /// The relay is receiving updates.
    Connected,
    /// The source was lost at this time.
    Lost(Instant),
}

impl SourceState {
    /// Returns the value of `connected` in `_Server`.
    pub(super) fn is_reported_connected(self) -> bool {
        match self {
            SourceState::NeverConnected => false,
            SourceState::Connected => true,
            SourceState::Lost(at) => at.elapsed() < GRACE_PERIOD,
        }
    }
}

impl Relay {
    pub(super) fn is_syncing(&self) -> bool {
        *self.source_state.borrow() == SourceState::Connected
    }

    /// Writes the relay's row.
    pub(super) fn publish_status(&self, connected: bool) {
        let schema = self.database().map(|database| {
            let committed = database.committed();
            committed.version.schema().clone()
        });
        let status = Status {
            model: Model::Relay,
            connected: connected && schema.is_some(),
            leader: false,
            schema,
            cluster: None,
            server: None,
            index: None,
        };
        let name = &self.name;
        if let Err(error) = self.service.set_status(name, &status) {
            tracing::error!(
                db = &**name,
                "{name}: cannot update its row in _Server: {error}"
            );
        }
    }
}

/// Updates the relay's row whenever the source's state changes.
pub(super) async fn maintain_row(
    relay: Weak<Relay>,
    mut source_state: watch::Receiver<SourceState>,
    stop: CancellationToken,
) {
    loop {
        let state = *source_state.borrow_and_update();
        {
            let Some(relay) = relay.upgrade() else {
                return;
            };
            relay.publish_status(state.is_reported_connected());
        }
        let grace_period_end = async {
            match state {
                SourceState::Lost(at) if state.is_reported_connected() => {
                    tokio::time::sleep_until(at + GRACE_PERIOD).await;
                }
                _ => std::future::pending().await,
            }
        };
        tokio::select! {
            changed = source_state.changed() => if changed.is_err() { return },
            () = grace_period_end => {}
            () = stop.cancelled() => return,
        }
    }
}
