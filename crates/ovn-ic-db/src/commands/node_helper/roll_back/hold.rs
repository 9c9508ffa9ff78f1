//! Finds out whether the zones depend on the hold, which `ovsdb-server` lacks.
//!
//! A server that serves the northbound database knows best, so the files count only if none answers.

use std::collections::BTreeSet;
use std::path::Path;
use std::time::{Duration, Instant};

use ic_client::ServerAddresses;
use ic_client::flags::ServerFlags;
use ic_files::hold_mark;
use ic_node::hold::switch_names;
use ic_node::zones_file::ZonesFile;
use ic_observer::hold::issue::HELD_KEY;
use ic_observer::remembered::SavedState;
use ic_schemas::IcDatabase;
use ic_settings::config::with_values;
use ic_settings::file::Values;
use ic_view::view::View;
use ovsdb_engine::Version;
use ovsdb_net::address::{Address, Host};

use super::node::Loss;
use crate::commands::config::running;
use crate::commands::named_rows::rows;
use crate::commands::node_helper::migration;
use crate::preflight::files::ExistingFile;

/// Time for held zones to show their switches. Then the hold has ended, or has found a loss, or counts as one.
const EVIDENCE_TIME: Duration = Duration::from_secs(15);
/// Time for which a loss must last, as the view follows a `ts-add` or a release with a delay.
const VIEW_DELAY: Duration = Duration::from_secs(2);
const POLL_INTERVAL: Duration = Duration::from_millis(500);

fn version(files: &[ExistingFile], database: IcDatabase) -> Option<&Version> {
    files.iter().find(|it| it.database == database)?.version()
}

/// Returns whether the northbound database was created empty, and still has the hold's mark.
pub fn has_started_empty(files: &[ExistingFile]) -> bool {
    version(files, IcDatabase::Northbound).is_some_and(hold_mark::was_created_empty)
}

/// Returns the loss that the zones would suffer under `ovsdb-server`, or `None` if none is known. Blocks.
pub fn find_loss(files: &[ExistingFile], directory: &Path, settings: &Values) -> Option<Loss> {
    let (servers, start) = (servers(files, settings), Instant::now());
    let saved = ZonesFile::new(directory).read().unwrap_or_default();
    loop {
        let mut views = running::views(&servers);
        views.retain(|it| it.databases.first().is_some_and(|it| it.served));
        if views.is_empty() {
            return loss_in_files(files, &saved);
        }
        let lost = views.iter().flat_map(|it| &it.lost_switches);
        let switches = BTreeSet::from_iter(lost.cloned());
        let is_known = !switches.is_empty() || views.iter().any(|it| !it.opaque_hosts.is_empty());
        if !is_known && !views.iter().any(has_held_zones) {
            return None;
        }
        if start.elapsed() >= if is_known { VIEW_DELAY } else { EVIDENCE_TIME } {
            return Some(Loss {
                switches,
                is_served: true,
            });
        }
        std::thread::sleep(POLL_INTERVAL);
    }
}

/// Returns this node's server, and the other members that its files name. A stopped member has missed any recent loss.
fn servers(files: &[ExistingFile], settings: &Values) -> Vec<Address> {
    let mut values = settings.clone();
    let members = files.iter().filter_map(ExistingFile::member);
    let hosts = members.flat_map(migration::addresses);
    let hosts = Vec::from_iter(hosts.filter_map(|it| Some(Host::of_address(&it)?.to_string())));
    if let Some(own) = hosts.first() {
        values.insert("LOCAL_IP".to_owned(), own.clone());
        values.insert("NODE_IPS".to_owned(), hosts.join(","));
    }
    let flags = ServerFlags::default();
    let all = with_values(&values, |environment| {
        let local = ServerAddresses::resolve(&flags, environment).ok()?;
        let all = local.clone().with_cluster(&flags, environment);
        Some(all.unwrap_or(local))
    });
    all.map_or(Vec::new(), |it| it.of(IcDatabase::Southbound).to_vec())
}

fn has_held_zones(view: &View) -> bool {
    let accepted = view.accepted.iter().flat_map(|it| &it.finding);
    let mut findings = view.findings.iter().chain(&view.pending).chain(accepted);
    findings.any(|it| it.key == HELD_KEY)
}

/// Returns the switches and routers with a port that the northbound file lacks, unless a client has deleted them. The port
/// that a departed zone has left under an earlier release has no datapath.
fn used_but_absent(files: &[ExistingFile], saved: &SavedState) -> BTreeSet<String> {
    let [mut used, mut had] = ["Port_Binding", "Datapath_Binding"].map(|table| {
        let southbound = version(files, IcDatabase::Southbound).into_iter();
        let all = southbound.flat_map(|it| rows(it, table));
        BTreeSet::from_iter(all.map(|it| it.text("transit_switch")))
    });
    let present = version(files, IcDatabase::Northbound).map(switch_names);
    let known = saved.transactions.clone().unwrap_or_default();
    // A zone that is served deletes the datapath, and that of a router has no name.
    had.extend(
        saved
            .missing_datapaths
            .iter()
            .cloned()
            .chain(known.switches),
    );
    let not_lost = [present.unwrap_or_default(), known.deleted_switches];
    used.retain(|name| had.contains(name) && not_lost.iter().all(|it| !it.contains(name)));
    used
}

fn loss_in_files(files: &[ExistingFile], saved: &SavedState) -> Option<Loss> {
    let switches = used_but_absent(files, saved);
    let northbound = files
        .iter()
        .find(|it| it.database == IcDatabase::Northbound);
    let has_mark = northbound
        .and_then(ExistingFile::version)
        .is_some_and(|it| hold_mark::value(it).is_some());
    // The next start would set the mark in place of a missing file or an incomplete last record.
    let gets_mark = northbound.map_or(!files.iter().any(|it| it.member().is_some()), |file| {
        file.contents.as_ref().is_ok_and(|it| it.torn.is_some())
    });
    // A stopped server has saved its last findings.
    let was_holding = saved.findings.iter().any(|it| it.key == HELD_KEY);
    let is_known = (has_mark || gets_mark) && !switches.is_empty() || has_mark && was_holding;
    is_known.then_some(Loss {
        switches,
        is_served: false,
    })
}
