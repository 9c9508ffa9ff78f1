//! `ovn-ic-db cluster remove`: removes a member from the clusters of both databases.

use std::process::ExitCode;

use anyhow::{Context, bail};
use ovn_ic_schemas::IcDatabase;
use ovsdb_cluster::status::{MemberState, MemberStatus};
use serde_json::{Value, json};

use super::local_members::{LocalMembers, canonical, find_member};
use super::{print_step, run_change};
use crate::command_line::RemoveMemberFlags;

/// The control command that removes a member.
const KICK: &str = "cluster/kick";

/// Runs the command. Returns its exit status.
pub fn main(flags: &RemoveMemberFlags) -> ExitCode {
    run_change(&flags.local, async |local| remove(local, flags).await)
}

async fn remove(local: &LocalMembers, flags: &RemoveMemberFlags) -> anyhow::Result<Value> {
    let host = &flags.host;
    let members = local.all(flags.local.only).await?;
    // The server may have been removed from one of the clusters before. Nothing is changed if it cannot be removed from
    // the other one.
    let (mut found, mut missing) = (Vec::new(), None);
    for (database, status) in &members {
        match find_member(status, host) {
            Ok(member) => {
                check(status).context(database.database())?;
                found.push((*database, member.address.clone()));
            }
            Err(error) => missing = Some(error),
        }
    }
    if let (true, Some(error)) = (found.is_empty(), missing) {
        return Err(error);
    }
    let names: Vec<_> = found
        .iter()
        .map(|(database, _)| database.database())
        .collect();
    for (database, address) in found {
        let name = database.database();
        remove_from(local, database, &address).await.context(name)?;
        print_step(
            &flags.local,
            &format!("{name}: {host} is not a member any more\n"),
        );
    }
    print_step(
        &flags.local,
        &format!("If ovn-ic-db is started on {host} with NODE_IPS and LOCAL_IP, it joins again.\n"),
    );
    let event = format!("removed member {host}");
    let host = canonical(host);
    local
        .announce(&event, |view| {
            view.members.iter().all(|member| member.host != host)
        })
        .await;
    Ok(json!({"removed": host, "databases": names}))
}

/// Checks that the cluster can be changed.
fn check(status: &MemberStatus) -> anyhow::Result<()> {
    if status.leader.is_none() {
        bail!(
            "no quorum, so members cannot be removed; start the others, or if they are lost permanently, run ovn-ic-db cluster found-from"
        );
    }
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
