//! Keeps a member with a closed client port from being the leader. Otherwise, clients that are not handed over would
//! find no leader, and the other members could not ask it which zones are connected.

use std::time::Duration;

use ic_schemas::IcDatabase;
use ovsdb_server::clustered::ClusteredDatabase;
use ovsdb_server::remotes::ServedPort;
use ovsdb_util::ticks;
use tokio::time::sleep;

/// Interval at which the role and the port are checked.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// Longest pause after a transfer. The pause doubles each time, as the other members may lack the keys too.
const MAX_PAUSE: Duration = Duration::from_secs(600);

/// Transfers the leadership whenever this member has it, to each of the others in turn. Returns once the keys are
/// available, as they then stay in use.
pub(super) async fn avoid_while_closed(
    database: IcDatabase,
    member: &ClusteredDatabase,
    port: &ServedPort,
) {
    let (mut transfers, mut pause) = (0, 5 * CHECK_INTERVAL);
    while port
        .row_admission()
        .is_some_and(|it| it.keys.current().is_none())
    {
        let leads = member.leadership().borrow().leading.is_some();
        if let Some(node) = member
            .node()
            .filter(|_| leads && port.key_failure().is_some())
        {
            let mut others = node.members();
            others.retain(|id, _| *id != node.identity().server_id && node.is_connected(*id));
            if let Some(next) = others.keys().cycle().nth(transfers).copied() {
                let (db, port) = (database.short(), port.port());
                tracing::info!(db, "giving up the leadership, as port {port} is closed");
                node.transfer_leadership(Some(next)).await;
                sleep(pause).await;
                (transfers, pause) = (transfers + 1, MAX_PAUSE.min(pause * 2));
            }
        }
        ticks::pause(CHECK_INTERVAL).await;
    }
}
