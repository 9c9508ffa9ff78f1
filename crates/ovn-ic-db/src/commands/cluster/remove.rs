//! `ovn-ic-db cluster remove`: removes a member from the clusters of both databases, and undoes `cluster add`.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, bail, ensure};
use ic_client::flags::OutputFormat;
use ic_client::waiting;
use ic_schemas::IcDatabase;
use ic_view::view::{Writer, Zone};
use ovsdb_daemon::program;
use ovsdb_net::address::Host;
use ovsdb_net::names;
use ovsdb_net::peer::client_host;
use ovsdb_raft::entry::ServerId;
use ovsdb_raft::status::{MemberState, MemberStatus, Role};
use serde_json::{Value, json};
use tokio::time::{sleep, timeout};

use super::local_members::{LocalMembers, canonical, check_has_leader, find_member_to_remove};
use super::permissions;
use super::{print_step, quorum, zone_ports};
use crate::command_line::RemoveMemberFlags;
use crate::screen_output::print_unchanged;

/// The control command that removes a member.
const KICK: &str = "cluster/kick";
/// Maximum number of zones that a warning names. Further ones are counted.
const MAX_NAMED_ZONES: usize = 10;
/// Time beyond the election timer within which a removed member leaves. The command does not wait any longer.
const LEAVE_MARGIN: Duration = Duration::from_secs(2);
/// Pause between two queries to a removed member.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// The removal of the member from the cluster of one database.
struct Removal {
    database: IcDatabase,
    id: ServerId,
    /// The member's Raft address.
    address: String,
    /// Whether it is this machine's member.
    is_local: bool,
    /// The time after which it is certain that the other members answer. `None` if the quorum does not depend on it.
    detection_time: Option<Duration>,
    /// The time within which the member notices its removal. `None` if it does not answer, or if the remaining members
    /// cannot commit the removal.
    leave_time: Option<Duration>,
}

/// Runs the command. Returns the result for JSON output.
pub async fn remove(local: &LocalMembers, flags: &RemoveMemberFlags) -> anyhow::Result<Value> {
    let host = &flags.host;
    let mut found = plan(local, flags).await?;
    // Another member may have failed a moment ago. That only matters if the one to remove is part of the quorum.
    let doubts = found.iter().filter_map(|removal| removal.detection_time);
    if let Some(time) = doubts.max() {
        announce_watch(flags, time);
        sleep(time).await;
        found = plan(local, flags).await?;
    }
    if found.is_empty() {
        return remove_unjoined(local, flags).await;
    }
    if let Some(warning) = local
        .zones()
        .await
        .and_then(|zones| warning(&zones, &canonical(host)))
    {
        program::notice(&format!("warning: {warning}"));
    }
    let names: Vec<_> = found
        .iter()
        .map(|removal| removal.database.database())
        .collect();
    let removed: Vec<String> = found.iter().map(|it| client_host(&it.address)).collect();
    for removal in &found {
        let name = removal.database.database();
        remove_and_revoke(local, removal, host)
            .await
            .context(name)?;
        print_step(
            &flags.local,
            &format!("{name}: {host} is not a member any more\n"),
        );
    }
    print_step(
        &flags.local,
        &format!(
            "If ovn-ic-db is started on {host}, it joins again while a member has it in NODE_IPS, or after ovn-ic-db cluster add {host}.\n"
        ),
    );
    let event = format!("removed member {host}");
    let host = canonical(host);
    let announce = local.announce(&event, |view| {
        view.members
            .iter()
            .all(|member| !removed.contains(&member.host))
    });
    tokio::join!(announce, wait_until_left(local, flags, &found));
    Ok(json!({"removed": host, "databases": names}))
}

/// Says why the command waits before it removes a running member.
fn announce_watch(flags: &RemoveMemberFlags, time: Duration) {
    let (seconds, host) = (time.as_millis().div_ceil(1000), &flags.host);
    let what = format!("{seconds} s to see that the other members keep the quorum without {host}");
    match flags.local.format {
        OutputFormat::Text => print_step(&flags.local, &format!("Waiting {what}.\n")),
        OutputFormat::Json => waiting::announce(&what),
    }
}

/// Waits until a running member has left. It trusts the notice of its removal only when the heartbeats have stopped for
/// an election timer, and until then says that the quorum needs it. If it cannot be asked, the whole time passes.
async fn wait_until_left(local: &LocalMembers, flags: &RemoveMemberFlags, removals: &[Removal]) {
    let Some(limit) = removals.iter().filter_map(|it| it.leave_time).max() else {
        return;
    };
    let wait = async {
        let seconds = limit.as_millis().div_ceil(1000);
        let mut notice = Some(format!(
            "Waiting up to {seconds} s until {} has noticed its removal.\n",
            flags.host
        ));
        for removal in removals.iter().filter(|it| it.leave_time.is_some()) {
            while !has_left(local, removal).await {
                if let Some(notice) = notice.take() {
                    print_step(&flags.local, &notice);
                }
                sleep(POLL_INTERVAL).await;
            }
        }
    };
    // The member is removed in any case.
    let _ = timeout(limit, wait).await;
}

/// Returns whether a removed member says that it has left.
async fn has_left(local: &LocalMembers, removal: &Removal) -> bool {
    let statuses = if removal.is_local {
        Vec::from_iter(local.status(removal.database).await)
    } else {
        let has_replied = |statuses: &[MemberStatus]| {
            statuses
                .iter()
                .any(|status| status.address == removal.address)
        };
        local.others(removal.database, has_replied).await
    };
    // A node that was restarted meanwhile has a new ID.
    statuses.iter().any(|it| {
        it.address == removal.address
            && (it.state == MemberState::Left || it.server_id != removal.id)
    })
}

/// Returns a warning about the zones that are not known to reach another member, or `None` if there are none.
fn warning(zones: &[Arc<Zone>], member: &str) -> Option<String> {
    let has_only_this = |writer: &Writer| writer.connected && writer.members == [member];
    let zones = zones
        .iter()
        .filter(|zone| zone.writers.iter().any(has_only_this));
    let names: Vec<_> = zones
        .map(|zone| zone.name.escape_debug().to_string())
        .collect();
    let more = match names.len().checked_sub(1)?.checked_sub(MAX_NAMED_ZONES) {
        Some(more) => format!(" and {} more", more + 1),
        None => String::new(),
    };
    Some(format!(
        "these zones connect through {member}, and were not seen at another member: {}{more}. A zone that has no other \
         address learns no changes until it gets one, or its virtual address moves.",
        names[..names.len().min(MAX_NAMED_ZONES)].join(", ")
    ))
}

/// Removes a member, and takes back `cluster add`.
async fn remove_and_revoke(
    local: &LocalMembers,
    removal: &Removal,
    host: &str,
) -> anyhow::Result<()> {
    let (database, host) = (removal.database, canonical(host));
    let was_added = permissions::exists(local, database, &host).await?;
    let revoke = async || permissions::revoke(local, database, &host).await;
    // A member that has removed itself cannot write. Otherwise the removal goes first, as writes may wait for it.
    if was_added && removal.is_local {
        revoke().await?;
    }
    remove_from(local, database, &removal.address).await?;
    if was_added && !removal.is_local {
        let failure = "the member was removed, but may still join again; repeat the command";
        revoke().await.context(failure)?;
    }
    Ok(())
}

/// Takes back `cluster add` for a node that is not a member.
///
/// # Errors
/// If the node was not added either, except with `--if-exists`.
async fn remove_unjoined(local: &LocalMembers, flags: &RemoveMemberFlags) -> anyhow::Result<Value> {
    let (host, mut revoked) = (canonical(&flags.host), Vec::new());
    let all = local.all(flags.local.only).await?;
    for (database, status) in &all {
        let may_be_added = status.leader.is_some()
            || permissions::exists(local, *database, &host)
                .await
                .unwrap_or(false);
        if may_be_added && permissions::revoke(local, *database, &host).await? {
            revoked.push(database.database());
        }
    }
    if revoked.is_empty() && flags.if_exists {
        let why = confirm_absence(local, flags, &all).await?;
        if flags.local.format == OutputFormat::Text {
            print_unchanged(&why);
        }
        return Ok(json!({"removed": null, "databases": []}));
    }
    if revoked.is_empty() {
        for (database, status) in &all {
            if status.servers.is_empty() || status.state == MemberState::Left {
                check_has_leader(status).context(database.database())?;
            }
            find_member_to_remove(status, &flags.host)?;
        }
        bail!("{host} has joined just now; repeat the command");
    }
    for name in revoked {
        let text =
            format!("{name}: {host} was not a member; its permission to join is taken back\n");
        print_step(&flags.local, &text);
    }
    let event = format!("took back the permission of node {host} to join");
    local.announce(&event, |_| true).await;
    Ok(json!({"removed": host, "databases": []}))
}

/// Checks that a leader confirms that the host is not a member, and returns that as a sentence. `before` has the status
/// of this machine's members from before the permissions were read, which has brought those with a leader up to date.
async fn confirm_absence(
    local: &LocalMembers,
    flags: &RemoveMemberFlags,
    before: &[(IcDatabase, MemberStatus)],
) -> anyhow::Result<String> {
    let host = canonical(&flags.host);
    ensure!(
        Host::parse(&host).is_some(),
        "{host}: must be one IP address or host name, without a port or a prefix length"
    );
    let mut why = String::new();
    for (database, own) in before {
        let has_removed_itself =
            own.state == MemberState::Left && canonical(&client_host(&own.address)) == host;
        let mut leader = None;
        if has_removed_itself {
            let leads = |status: &MemberStatus| {
                status.role == Role::Leader && status.cluster_id == own.cluster_id
            };
            let others = local.others(*database, |statuses| statuses.iter().any(leads));
            leader = others.await.into_iter().find(leads);
        }
        let status = match leader {
            Some(leader) => leader,
            None => {
                check_has_leader(own).context(database.database())?;
                local.status(*database).await?
            }
        };
        match find_member_to_remove(&status, &host) {
            Ok(_) => bail!("{host} has joined just now; repeat the command"),
            Err(absence) => why = absence.to_string(),
        }
    }
    Ok(why)
}

/// Returns the removal from each cluster that has the member: it may have been removed from one of them before.
///
/// # Errors
/// If it cannot be removed from one of the clusters.
async fn plan(local: &LocalMembers, flags: &RemoveMemberFlags) -> anyhow::Result<Vec<Removal>> {
    let view = local.query().view(None).await;
    let view = view.map(|it| it.view).unwrap_or_default();
    let reports = &view.members;
    let mut found = Vec::new();
    let members = local.all(flags.local.only).await?;
    local.resolve(&flags.host, &members).await;
    for (database, status) in members {
        // A member that has left still has its last list of members, so a leader must answer instead.
        if flags.if_exists && status.state == MemberState::Left {
            continue;
        }
        let Ok(member) = find_member_to_remove(&status, &flags.host) else {
            continue;
        };
        check_is_only_match(&status, &flags.host, &member.address)?;
        check(&status).context(database.database())?;
        let remaining = quorum::check_without(&status, reports, member.id);
        let is_answering = quorum::is_answering(&status, reports, member);
        let leave_time = (is_answering && remaining.is_ok())
            .then(|| Duration::from_millis(status.election_timer) + LEAVE_MARGIN);
        if !flags.force {
            remaining.with_context(|| {
                format!("{}: {} was not removed", database.database(), flags.host)
            })?;
            if let Some(it) = zone_ports::without(local, database, &status, &view, member.id).await
            {
                bail!(
                    "{}: {} was not removed: no remaining member would serve a zone, as {}; or pass --force",
                    database.database(),
                    flags.host,
                    it.reason
                );
            }
        }
        let may_be_needed = !flags.force && is_answering;
        found.push(Removal {
            database,
            id: member.id,
            address: member.address.clone(),
            is_local: member.id == status.server_id,
            detection_time: may_be_needed.then(|| quorum::detection_time(&status)),
            leave_time,
        });
    }
    Ok(found)
}

/// Checks that an IP address, for which the member at `found` was selected, does not belong to another name too.
fn check_is_only_match(status: &MemberStatus, host: &str, found: &str) -> anyhow::Result<()> {
    let ip = Host::parse(&canonical(host)).and_then(|it| it.ip());
    let mut members = status
        .servers
        .iter()
        .filter_map(|it| Host::of_address(&it.address));
    if let (Some(ip), Some(found)) = (ip, Host::of_address(found))
        && let Some(other) =
            members.find(|it| names::are_different_names(it, &found) && names::has_address(it, ip))
    {
        bail!("both {found} and {other} resolve to {ip}; give the name of the member to remove");
    }
    Ok(())
}

/// Checks that the cluster can be changed.
fn check(status: &MemberStatus) -> anyhow::Result<()> {
    check_has_leader(status)?;
    if status.servers.len() == 1 {
        bail!("this is the only member, which cannot be removed");
    }
    Ok(())
}

async fn remove_from(
    local: &LocalMembers,
    database: IcDatabase,
    address: &str,
) -> anyhow::Result<()> {
    local.execute(database, KICK, &[address]).await?;
    let is_removed = |status: &MemberStatus| {
        let mut servers = status.servers.iter();
        status.state == MemberState::Left || !servers.any(|server| server.address == address)
    };
    let what = "the member was not removed";
    local.wait(database, what, is_removed).await?;
    Ok(())
}
