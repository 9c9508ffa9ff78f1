//! `ovn-ic-db zone`: lists, shows, removes and releases zones.

mod inventory;
mod lookup;
mod release;
mod remove;
mod shared_ports;
mod transaction;

use std::process::ExitCode;

use ic_client::exit;
use ic_client::flags::{OutputFormat, QueryFlags};
use ic_client::view_query::ViewQuery;
use ic_view::view::{Tunnels, View};
use serde_json::json;

use crate::command_line::{ShowZoneFlags, ZoneCommand};
use crate::screen_output::{print_json, print_screen};
pub use lookup::find_zone;

/// Runs the command. Returns its exit status.
pub fn main(command: &ZoneCommand) -> Result<ExitCode, ExitCode> {
    match command {
        ZoneCommand::List(flags) => list(flags),
        ZoneCommand::Show(flags) => show(flags),
        ZoneCommand::Remove(flags) => remove::main(flags),
        ZoneCommand::Release(flags) => release::main(flags),
    }
}

/// Returns the view of the servers that `zone remove` would change.
fn view_of_target(flags: &QueryFlags, zone: Option<&str>) -> Result<View, ExitCode> {
    let query = ViewQuery::from_flags(flags)?.at_target();
    let reply = query.run(zone)?;
    query.name_server(&reply);
    Ok(reply.view)
}

fn list(flags: &QueryFlags) -> Result<ExitCode, ExitCode> {
    let view = view_of_target(flags, None)?;
    Ok(match flags.format {
        OutputFormat::Text => print_screen(&ic_terminal::zone_list(&view)),
        OutputFormat::Json => print_json(&view.zones),
    })
}

/// Returns a zone's summary with the listed paths that begin or end in it.
fn tunnels_of(tunnels: &Tunnels, name: &str) -> Option<serde_json::Value> {
    let summary = tunnels.zones.iter().find(|it| it.zone == name)?;
    let paths = tunnels.paths.iter();
    let paths = paths.filter(|it| it.from.zone == name || it.to.zone == name);
    Some(json!({"summary": summary, "paths": Vec::from_iter(paths)}))
}

fn show(flags: &ShowZoneFlags) -> Result<ExitCode, ExitCode> {
    let name = &flags.name;
    let view = view_of_target(&flags.query, Some(name))?;
    let zone = find_zone(&view, name).map_err(exit::failure)?;
    Ok(match flags.query.format {
        OutputFormat::Text => print_screen(&ic_terminal::zone_show(&view, name)),
        OutputFormat::Json => {
            let [findings, pending] = [&view.findings, &view.pending].map(|all| {
                all.iter()
                    .filter(|it| it.is_about(name))
                    .collect::<Vec<_>>()
            });
            let accepted = Vec::from_iter(view.acceptances_about(name));
            let tunnels = view.tunnels.as_deref().and_then(|it| tunnels_of(it, name));
            print_json(&json!({
                "zone": zone, "findings": findings, "pending": pending, "accepted": accepted, "tunnels": tunnels
            }))
        }
    })
}
