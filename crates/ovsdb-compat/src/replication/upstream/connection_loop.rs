//! Connects to the remotes in turn, and reconnects.

use std::sync::Arc;
use std::time::Duration;

use ovsdb::Uuid;
use tokio::sync::{Notify, watch};
use tokio_util::sync::CancellationToken;

use super::connection::{DisconnectReason, UpstreamConnection};
use super::dial::dial;
use super::protocol::{DisconnectAction, UpstreamProtocol};
use super::reconnect::Reconnect;
use super::remotes::SourceRemote;
use super::settings::UpstreamConfig;
use ovsdb_net::probe::Probe;

/// Runs a protocol on one connection after another, until `stop` or [`DisconnectAction::GiveUp`]. `wake` makes the
/// connection call [`UpstreamProtocol::process_pending`].
pub(crate) async fn run<T: UpstreamProtocol>(
    mut settings: watch::Receiver<UpstreamConfig>,
    protocol: &mut T,
    wake: Arc<Notify>,
    stop: CancellationToken,
) {
    let mut remotes = shuffled(&settings.borrow_and_update());
    let mut reconnect = {
        let settings = settings.borrow();
        Reconnect::new(settings.max_backoff, remotes.len())
    };
    let mut next_remote = 0;
    loop {
        if remotes.is_empty() {
            tokio::select! {
                changed = settings.changed() => if changed.is_err() { return },
                () = stop.cancelled() => return,
            }
        }
        if settings.has_changed().unwrap_or(false) {
            let config = settings.borrow_and_update().clone();
            remotes = shuffled(&config);
            reconnect = Reconnect::new(config.max_backoff, remotes.len());
            next_remote = 0;
        }
        let Some(remote) = remotes.get(next_remote % remotes.len().max(1)).cloned() else {
            continue;
        };
        next_remote = next_remote.wrapping_add(1);
        let config = settings.borrow().clone();
        let name = &remote.name;
        let is_quiet = reconnect.is_log_suppressed();
        if !is_quiet {
            tracing::info!("{name}: connecting...");
        }
        let attempt = tokio::select! {
            attempt = dial(&remote, &config.keys, reconnect.connect_timeout()) => attempt,
            () = stop.cancelled() => return,
        };
        let wait = match attempt {
            Err(error) => {
                protocol.on_connect_failed();
                let wait = reconnect.after_failure();
                if !is_quiet {
                    tracing::info!("{name}: connection attempt failed ({error})");
                    log_wait(name, wait, reconnect.is_log_suppressed());
                }
                wait
            }
            Ok(stream) => {
                tracing::info!("{name}: connected");
                let mut connection = UpstreamConnection::new(name, stream, protocol, &config);
                let current = settings.clone();
                let apply = |probe: &mut Probe| apply_settings(&current, &remote, probe);
                let reason = connection.run(&wake, &stop, apply).await;
                let active = connection.active_duration();
                match log_disconnected(name, reason) {
                    NextStep::Stop => return,
                    NextStep::ReconnectNow => {
                        reconnect.reset(remotes.len());
                        reconnect.after_disconnect(active)
                    }
                    NextStep::ReconnectLater => reconnect.after_disconnect(active),
                }
            }
        };
        tokio::select! {
            () = tokio::time::sleep(wait) => {}
            changed = settings.changed() => {
                if changed.is_err() {
                    return;
                }
                settings.mark_changed();
            }
            () = stop.cancelled() => return,
        }
    }
}

enum NextStep {
    ReconnectNow,
    ReconnectLater,
    Stop,
}

/// Logs why a connection was closed, and returns what follows.
fn log_disconnected(name: &str, reason: DisconnectReason) -> NextStep {
    match reason {
        DisconnectReason::Stopped => return NextStep::Stop,
        DisconnectReason::Protocol(DisconnectAction::GiveUp) => return NextStep::Stop,
        DisconnectReason::Protocol(DisconnectAction::ReconnectNow(why)) => {
            tracing::info!("{name}: {why}");
            return NextStep::ReconnectNow;
        }
        DisconnectReason::Protocol(DisconnectAction::ReconnectLater(why)) => {
            tracing::info!("{name}: {why}")
        }
        DisconnectReason::Closed => tracing::info!("{name}: connection closed by peer"),
        DisconnectReason::Failed(error) => tracing::warn!("{name}: connection dropped ({error})"),
        DisconnectReason::ProbeTimeout => {
            tracing::error!("{name}: no response to inactivity probe, disconnecting")
        }
        DisconnectReason::InvalidInput(why) => tracing::warn!("{name}: {why}"),
    }
    NextStep::ReconnectLater
}

fn log_wait(name: &str, wait: Duration, is_last: bool) {
    if is_last {
        tracing::info!(
            "{name}: continuing to reconnect in the background but suppressing further logging"
        );
    } else if wait > Duration::from_secs(1) {
        let seconds = wait.as_secs_f32();
        tracing::info!("{name}: waiting {seconds} seconds before reconnect");
    }
}

/// Applies changed settings to a connection. Returns false if its remote was removed from them.
fn apply_settings(
    settings: &watch::Receiver<UpstreamConfig>,
    remote: &SourceRemote,
    probe: &mut Probe,
) -> bool {
    if !settings.has_changed().unwrap_or(false) {
        return true;
    }
    let settings = settings.borrow();
    if super::SourceRemotes::is_probed(remote) {
        probe.set_interval(settings.probe.unwrap_or_default());
    }
    settings.remotes.contains(&remote.name)
}

/// Returns the remotes in random order, which spreads the clients of a cluster over its members.
fn shuffled(settings: &UpstreamConfig) -> Vec<SourceRemote> {
    let mut remotes = settings.remotes.all().to_vec();
    remotes.sort_by_cached_key(|_| Uuid::new_v4());
    remotes
}
