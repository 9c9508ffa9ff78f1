//! Runs the rounds of a publisher, and plans them anew when the rows or this host may have changed.

use std::convert::Infallible;
use std::time::Duration;

use ic_ping::flows::OutputPorts;
use ic_ping::peers::PeerTest;
use ic_ping::plan::plan_own_ports;
use ic_ping::replanning::{Reading, Replanning};
use ic_ping::watcher::{ROUND, Watcher};
use ic_terminal::names::sentence;
use ic_tunnels::port_mtus::PortMtus;
use ic_tunnels::publication::Publication;
use ic_view::format::counted;
use ic_view::text::text;
use ic_zones::interconnection::Interconnection;
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until};

use super::{Results, Rows, StateLog};
use crate::commands::ping::rounds::{self, Wire};
use crate::commands::ping::{host, vswitch};

struct Measurer {
    start: Instant,
    all: Interconnection,
    /// `None` while this host is no gateway.
    watcher: Option<Watcher>,
    peers: PeerTest,
    /// Open only while there is something to send, as each packet that arrives on this host passes its filter.
    wire: Option<Wire>,
    output_ports: OutputPorts,
    role_log: StateLog,
    socket_log: StateLog,
}

/// Measures for ever. A change of `results` is announced only if it is worth sending at once.
pub async fn run(
    mut rows: watch::Receiver<Rows>,
    mut mtus: watch::Receiver<PortMtus>,
    results: watch::Sender<Results>,
    limit: Duration,
) -> Infallible {
    let _ = rows.wait_for(Option::is_some).await;
    rows.mark_changed();
    let mut replanning = Replanning::default();
    let mut measurer = Measurer {
        start: Instant::now(),
        all: Interconnection::default(),
        watcher: None,
        peers: PeerTest::default(),
        wire: None,
        output_ports: OutputPorts::new(),
        role_log: StateLog::default(),
        socket_log: StateLog::default(),
    };
    loop {
        if rows.has_changed().unwrap_or(false) {
            let rows = rows.borrow_and_update().clone().unwrap_or_default();
            measurer.all = Interconnection::of_published_ports(rows.iter().cloned());
            replanning.rows_changed();
        }
        if let Some(reading) = replanning.next(measurer.start.elapsed()) {
            let was_gateway = measurer.watcher.is_some();
            measurer.plan(reading, limit).await;
            // Behind NAT, a gateway is not recognized while its Open vSwitch restarts.
            if was_gateway && measurer.watcher.is_none() {
                replanning.rows_changed();
            }
        }
        if let Some(watcher) = &mut measurer.watcher
            && mtus.has_changed().unwrap_or(false)
        {
            watcher.learn(mtus.borrow_and_update().clone());
        }
        let end = Instant::now() + ROUND;
        let publication = measurer.round().await;
        replanning.set_down(measurer.watcher.as_ref().map_or(0, Watcher::broken));
        let narrow = measurer.watcher.as_ref().map_or(0, Watcher::narrow);
        results.send_if_modified(|former| {
            let counts = |it: &Option<Publication>| it.as_ref().map(Publication::counts);
            let is_news =
                counts(&former.publication) != counts(&publication) || narrow > former.narrow;
            *former = Results {
                publication,
                narrow,
            };
            is_news
        });
        sleep_until(end).await;
    }
}

impl Measurer {
    async fn plan(&mut self, reading: Reading, limit: Duration) {
        let mut host = host::this_host(vswitch::read_tunnels(limit).await);
        if reading == Reading::Flows {
            self.output_ports = vswitch::read_output_ports(&self.all, &host, limit).await;
        }
        host.output_ports.clone_from(&self.output_ports);
        let role = match plan_own_ports(&self.all, &host) {
            Ok(plan) => {
                self.watcher.get_or_insert_default().follow(&plan);
                self.peers.follow(&plan, &host, self.start.elapsed());
                let task = match plan.targets.len() {
                    0 => "is a standby, or has no path to test".to_owned(),
                    paths => format!("tests {}", counted(paths, "path")),
                };
                let unread = host
                    .vswitch
                    .as_ref()
                    .err()
                    .map(|why| text!("; Open vSwitch was not read: {}", why));
                text!(
                    "gateway {:name} of {:name} {}{}",
                    plan.gateway.host,
                    plan.gateway.zone,
                    task,
                    unread.unwrap_or_default()
                )
            }
            Err(why) => {
                self.watcher = None;
                self.peers = PeerTest::default();
                text!("waiting to become a gateway. {}", why)
            }
        };
        self.role_log.set(ic_terminal::plain(&sentence(&role, &[])));
    }

    /// Plays a round. Returns `None` if there is nothing to say, so that the last results expire.
    async fn round(&mut self) -> Option<Publication> {
        let wire = self.wire.take();
        let watcher = self.watcher.as_mut()?;
        if watcher.is_active() || self.peers.is_active() {
            let play = async {
                let mut wire = wire.map_or_else(|| Wire::open(self.start), Ok)?;
                let (numbers, timeout) = watcher.begin_round(self.start.elapsed());
                wire.play(watcher, numbers, timeout).await?;
                watcher.end_round(self.start.elapsed());
                wire.exchange(&mut self.peers);
                Ok(wire)
            };
            let wire = play
                .await
                .map_err(|error| self.socket_log.set(rounds::explain(&error)));
            self.wire = Some(wire.ok()?);
        }
        Some(Publication {
            peers: self.peers.report(self.start.elapsed()),
            ..watcher.publication()
        })
    }
}
