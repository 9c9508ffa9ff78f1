//! Tells which zones a restore leaves held back.
//!
//! A restore never ends the hold: a zone that has seen newer data than the backup can connect at any later time, and
//! only the server can judge it then.

use std::collections::BTreeSet;
use std::time::Duration;

use ic_client::view_query::ViewQuery;
use ic_node::hold::switch_names;
use ic_observer::hold::issue::listing_lines;
use ic_view::kube_ovn::NBCTL;
use ic_view::view::View;
use ovsdb_engine::Version;
use tokio::time::{Instant, sleep};

use super::backup_file::BackupFile;
use crate::commands::preview::listed;

/// Maximum time to wait until the view shows that the zones with the backup's data are served. Members report to each
/// other every few seconds.
const VIEW_DELAY: Duration = Duration::from_secs(6);
const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// Returns what follows for a held zone of OVN 26.03 or later, and the way out.
fn opaque_advice() -> String {
    let [switches, routers] = listing_lines("ovn-nbctl");
    format!(
        "Such a zone keeps its ports, but gets no updates, and does not show its transit switches here. List them with \
         `{switches}`, and its transit routers with `{routers}`. With Kube-OVN, begin those commands with `{NBCTL}` \
         instead. Add those that are missing with `ts-add` or `tr-add`, and then run `ovn-ic-db zone release`."
    )
}

/// What the server says of its hold.
#[derive(Debug, Default)]
pub struct HeldZones {
    /// The switches and routers that the zones have, and the server lacks.
    missing: BTreeSet<String>,
    /// See [`View::opaque_hosts`].
    opaque_hosts: Vec<String>,
}

impl HeldZones {
    /// Asks the servers. Returns `None` if none has a view.
    pub async fn query(query: &ViewQuery) -> Option<HeldZones> {
        let view: View = query.view(None).await.ok()?.view;
        Some(HeldZones {
            missing: view.missing_switches.into_iter().collect(),
            opaque_hosts: view.opaque_hosts,
        })
    }

    fn has_opaque_hosts(&self) -> bool {
        !self.opaque_hosts.is_empty()
    }

    /// Returns a warning for each switch that the zones wait for, and that `wanted` lacks too.
    pub fn missing_warnings(&self, wanted: &Version) -> Vec<String> {
        let names = switch_names(wanted);
        let missing = self.missing.difference(&names).map(|name| {
            format!(
                "the backup lacks transit switch {name}: the zones stay held back until you add it, or run `ovn-ic-db \
                 zone release`"
            )
        });
        missing.collect()
    }

    /// Returns the warning about the opaque hosts, if there are any. `done` says whether the backup is restored.
    pub fn opaque_warning(&self, backup: &BackupFile, done: bool) -> Option<String> {
        let outcome = match (backup.transaction, done) {
            (None, _) => {
                "stays held back, as the backup does not say which zones have seen its data"
            }
            (Some(_), true) => "stays held back, as it has seen other data than the backup",
            (Some(_), false) => "stays held back if it has seen other data than the backup",
        };
        let hosts = listed(&self.opaque_hosts).join(", ");
        self.has_opaque_hosts().then(|| {
            format!(
                "the ovn-ic at {hosts} runs OVN 26.03 or later, and {outcome}. {}",
                opaque_advice()
            )
        })
    }
}

/// Returns the warnings after the restore of a northbound database that has the hold's mark.
pub async fn warnings_after(
    query: &ViewQuery,
    backup: &BackupFile,
    wanted: &Version,
) -> Vec<String> {
    let deadline = Instant::now() + VIEW_DELAY;
    loop {
        let Some(held) = HeldZones::query(query).await else {
            let advice = "the server does not say whether zones are still held back; run `ovn-ic-db doctor` on a node";
            return vec![advice.to_owned()];
        };
        if !held.has_opaque_hosts() || backup.transaction.is_none() || Instant::now() >= deadline {
            let mut warnings = held.missing_warnings(wanted);
            warnings.extend(held.opaque_warning(backup, true));
            return warnings;
        }
        sleep(POLL_INTERVAL).await;
    }
}

/// Returns the last words of a restore that leaves a database with the hold's mark. `rows` are those after it. `None` for
/// the southbound database, and for a schema that OVN 26.03 cannot have used.
pub fn closing_note(backup: &BackupFile, rows: &Version) -> Option<String> {
    rows.schema().find("Transit_Router")?;
    let condition = match backup.transaction {
        Some(_) => "that has seen newer data than the backup on an earlier server",
        None => "that has used an earlier server",
    };
    Some(format!(
        "The server holds back each ovn-ic of OVN 26.03 or later {condition}, and `ovn-ic-db doctor` names it. {}",
        opaque_advice()
    ))
}
