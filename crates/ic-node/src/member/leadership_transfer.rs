//! The control command that transfers the leadership of a database. `ovn-ic-db cluster transfer-leader` uses it.

use std::sync::Arc;

use ic_protocol::control::TRANSFER_LEADERSHIP;
use ic_schemas::IcDatabase;
use ovsdb_daemon::control::Commands;
use ovsdb_raft::admin::commands;
use ovsdb_server::local_members::LocalMembers;

/// Registers the control command, which is only listed while the server of `database` is a member of a cluster.
pub fn register(commands: &mut Commands, database: IcDatabase, members: &Arc<LocalMembers>) {
    let all = Arc::clone(members);
    let usage = Some("DB [SERVER]");
    commands.register(TRANSFER_LEADERSHIP, usage, 1, 2, move |arguments| {
        let transfer = || {
            let name = arguments.first().map_or("", String::as_str);
            let member = all.get(name).ok_or("unknown cluster")?;
            let server = arguments.get(1).map(String::as_str);
            let reply = commands::transfer_leadership(&*member, server);
            let reply = reply.map_err(|error| error.to_string())?;
            tracing::info!("{TRANSFER_LEADERSHIP} {}: {reply}", arguments.join(" "));
            Ok(reply)
        };
        std::future::ready(transfer())
    });
    let members = Arc::clone(members);
    let is_member = move || members.get(database.database()).is_some();
    commands.offer_while(TRANSFER_LEADERSHIP, Arc::new(is_member));
}
