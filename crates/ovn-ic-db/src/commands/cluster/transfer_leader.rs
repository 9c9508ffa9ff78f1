//! `ovn-ic-db cluster transfer-leader`: makes another member the leader of both databases.

use std::time::Duration;

use anyhow::{Context, bail};
use ic_protocol::control::TRANSFER_LEADERSHIP;
use ic_schemas::IcDatabase;
use ic_view::view::{Member, View};
use ovsdb_net::peer::client_host;
use ovsdb_raft::status::{MemberStatus, Role, ServerStatus};
use serde_json::{Value, json};

use super::local_members::{LocalMembers, find_member, leader_host};
use super::{print_step, quorum};
use crate::command_line::TransferLeaderFlags;

/// Time after which a transfer that has not happened is requested again.
const REPEAT_INTERVAL: Duration = Duration::from_secs(2);

/// What to do about one database.
#[derive(Debug, PartialEq, Eq)]
enum Transfer {
    /// Nothing: this host leads it already, and is not this machine unless it is wanted.
    Done(String),
    /// Transfer the leadership to the member with this address, or to the one with the newest data.
    To(Option<String>),
}

/// Runs the command. Returns the result for JSON output.
pub async fn transfer(local: &LocalMembers, flags: &TransferLeaderFlags) -> anyhow::Result<Value> {
    let members = local.all(flags.local.only).await?;
    if let Some(host) = &flags.host {
        local.resolve(host, &members).await;
    }
    let reports = local.reports().await;
    let plans = members.iter().map(|(database, status)| {
        let plan = plan(status, &reports, flags.host.as_deref()).context(database.database())?;
        anyhow::Ok((*database, plan))
    });
    // Nothing is changed if one of the databases cannot be transferred.
    let plans = plans.collect::<anyhow::Result<Vec<_>>>()?;
    let mut leaders = Vec::new();
    let mut result = json!({"leaders": {}});
    for (database, plan) in plans {
        let name = database.database();
        let leader = match plan {
            Transfer::Done(leader) => leader,
            Transfer::To(address) => {
                let leader = transfer_one(local, database, address.as_deref()).await;
                let leader = leader.context(name)?;
                if let Some(wanted) = flags.host.as_ref().and(address.as_deref()).map(client_host)
                    && leader != wanted
                {
                    bail!("{name}: the leader is {leader}, not {wanted}");
                }
                leaders.push((name, leader.clone()));
                leader
            }
        };
        result["leaders"][name] = json!(leader);
        print_step(&flags.local, &format!("{name}: the leader is {leader}\n"));
    }
    if !leaders.is_empty() {
        let changes = leaders
            .iter()
            .map(|(name, leader)| format!("of {name} to {leader}"));
        let changes: Vec<String> = changes.collect();
        let event = format!("transferred the leadership {}", changes.join(" and "));
        let has_changed = |view: &View| {
            leaders.iter().all(|(name, leader)| {
                let mut databases = view.databases.iter();
                databases.any(|database| {
                    database.name == *name && database.leader.as_deref() == Some(leader.as_str())
                })
            })
        };
        local.announce(&event, has_changed).await;
    }
    Ok(result)
}

/// Decides what to do about a database, from the status of this machine's member and the members in the view.
fn plan(status: &MemberStatus, reports: &[Member], host: Option<&str>) -> anyhow::Result<Transfer> {
    let Some(leader) = leader_host(status) else {
        bail!("no quorum, so there is no leader");
    };
    let successor = host.map(|host| find_member(status, host)).transpose()?;
    let leads = status.role == Role::Leader;
    let is_stalled = |server: &ServerStatus| {
        quorum::report_of(reports, server).is_some_and(Member::takes_no_entries)
    };
    let mut others = status
        .servers
        .iter()
        .filter(|server| Some(server.id) != status.leader);
    match successor {
        Some(successor) if Some(successor.id) == status.leader => Ok(Transfer::Done(leader)),
        None if !leads => Ok(Transfer::Done(leader)),
        _ if status.servers.len() == 1 => bail!("this is the only member"),
        Some(successor) if is_stalled(successor) => {
            bail!(
                "{} takes no entries, so it cannot lead",
                host.unwrap_or_default()
            )
        }
        None if others.all(is_stalled) => bail!("no other member takes entries"),
        successor => Ok(Transfer::To(successor.map(|s| s.address.clone()))),
    }
}

/// Transfers the leadership. Returns the host of the new leader.
async fn transfer_one(
    local: &LocalMembers,
    database: IcDatabase,
    address: Option<&str>,
) -> anyhow::Result<String> {
    let before = local.status(database).await?;
    let arguments: Vec<&str> = address.into_iter().collect();
    let request = || local.execute(database, TRANSFER_LEADERSHIP, &arguments);
    request().await?;
    // A leader ignores the request while it has not heard the successor, for example just after that has started.
    let repeat = async {
        loop {
            tokio::time::sleep(REPEAT_INTERVAL).await;
            // An earlier request may have started an election, during which this one fails although the transfer can
            // still succeed. So an error counts only while the old leader remains.
            if let Err(error) = request().await
                && local
                    .status(database)
                    .await
                    .is_ok_and(|now| now.leader == before.leader)
            {
                return error;
            }
        }
    };
    let has_new_leader =
        |status: &MemberStatus| leader_host(status).is_some() && status.leader != before.leader;
    let what = match leader_host(&before).filter(|_| before.role != Role::Leader) {
        // An `ovsdb-server` ignores the request of a follower.
        Some(leader) => {
            format!("the leader {leader} was asked, but no other member became the leader")
        }
        None => "no other member became the leader".to_owned(),
    };
    let status = tokio::select! {
        biased;
        status = local.wait(database, &what, has_new_leader) => status?,
        error = repeat => return Err(error),
    };
    Ok(leader_host(&status).unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use super::super::local_members::tests::status;
    use super::*;

    #[test]
    fn follower_transfers_only_to_a_named_member() {
        let plan = |leader, host| {
            let plan = plan(&status(leader), &[], host);
            plan.map_err(|error| error.to_string())
        };
        let done = |host: &str| Ok(Transfer::Done(host.to_owned()));
        let to = |address: Option<&str>| Ok(Transfer::To(address.map(str::to_owned)));
        let error = |text: &str| Err(text.to_owned());
        assert_eq!(plan(Some(1), None), to(None));
        assert_eq!(
            plan(Some(1), Some("10.0.0.2")),
            to(Some("tcp:[10.0.0.2]:6647"))
        );
        assert_eq!(plan(Some(1), Some("10.0.0.1")), done("10.0.0.1"));
        assert_eq!(plan(Some(2), None), done("10.0.0.2"));
        assert_eq!(plan(Some(2), Some("10.0.0.2")), done("10.0.0.2"));
        assert_eq!(
            plan(Some(2), Some("fd00::3")),
            to(Some("tcp:[fd00::3]:6647"))
        );
        assert_eq!(plan(None, None), error("no quorum, so there is no leader"));
    }

    #[test]
    fn member_that_takes_no_entries_is_no_successor() {
        let stalled = ["fd00::3", "10.0.0.2"].map(|host| Member {
            host: host.to_owned(),
            note: "takes no entries".to_owned(),
            ..Member::default()
        });
        let is_refused = |reports, host| plan(&status(Some(1)), reports, host).is_err();
        assert!(is_refused(&stalled[..1], Some("fd00::3")));
        assert!(!is_refused(&stalled[..1], Some("10.0.0.2")) && !is_refused(&stalled[..1], None));
        assert!(is_refused(&stalled, None));
    }
}
