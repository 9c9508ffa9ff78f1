//! `ovn-ic-db ping`: sends echoes through the tunnels to the routers of other zones.

mod host;
mod publish;
mod rounds;
mod sockets;
mod vswitch;

use std::process::ExitCode;
use std::time::Duration;

use ic_client::flags::OutputFormat;
use ic_client::view_query::ViewQuery;
use ic_ping::plan::plan;
use ic_ping::report::{Report, needs_far_mtus};
use ic_terminal::names::sentence;
use ic_tunnels::port_mtus::PortMtus;
use ic_view::text::text;
use ovsdb_daemon::program;

use crate::command_line::PingFlags;
use crate::screen_output::{print_json, print_screen};
use crate::stop_signals::StopSignals;

/// Exit status if nothing could be tried. Invalid flags have it too.
const UNTRIED: u8 = 2;
/// Pause between two runs of `--watch`.
const INTERVAL: Duration = Duration::from_secs(1);
/// The advice if a server closes the connection. Unlike other commands, this one cannot move to a member. It names no
/// rule, because only a member knows which one would admit the gateway without weakening the guard.
const LOCKED_OUT: &str = "If the guard is enforcing, it must admit this gateway. \
    On a member, \"ovn-ic-db doctor\" now shows the refusal, and what to do.";

/// Runs the command. Returns its exit status.
pub fn main(flags: &PingFlags) -> Result<ExitCode, ExitCode> {
    let query = ViewQuery::from_flags(&flags.query)?;
    let run = async {
        if flags.watch || flags.publish {
            let mut signals = StopSignals::catch().map_err(|error| error.to_string())?;
            return tokio::select! {
                () = signals.received() => Ok(ExitCode::SUCCESS),
                status = watch(&query, flags), if flags.watch => status,
                why = publish::run(&query), if flags.publish => Err(why),
            };
        }
        let report = ping(&query, flags).await?;
        match flags.query.format {
            OutputFormat::Text => print_screen(&report.screen()),
            OutputFormat::Json => print_json(&report),
        };
        Ok(ExitCode::from(report.exit_status()))
    };
    let outcome = program::block_on(run).map_err(|error| error.to_string());
    outcome
        .flatten()
        .map_err(|why| program::fail(&why, ExitCode::from(UNTRIED)))
}

/// Prints one report after the other, as JSON one a line. Only a failure of the first run ends it.
async fn watch(query: &ViewQuery, flags: &PingFlags) -> Result<ExitCode, String> {
    let mut report = Ok(ping(query, flags).await?);
    loop {
        let text = match (flags.query.format, report) {
            (OutputFormat::Text, Ok(report)) => report.screen(),
            (OutputFormat::Text, Err(why)) => why,
            (OutputFormat::Json, report) => {
                ovsdb_util::text::json(serde_json::json!(report.ok()).to_string())
            }
        };
        let status = print_screen(&(text + "\n"));
        if status != ExitCode::SUCCESS {
            return Ok(status);
        }
        tokio::time::sleep(INTERVAL).await;
        report = ping(query, flags).await;
    }
}

async fn ping(query: &ViewQuery, flags: &PingFlags) -> Result<Report, String> {
    let all = query.interconnection().await;
    let mut all = all.map_err(|failure| failure.with_guard_advice(LOCKED_OUT))?;
    let switch = flags
        .switch
        .as_deref()
        .map(|typed| all.select_switch(typed));
    let switch = switch.transpose().map_err(|why| sentence(&why, &[]))?;
    let mut host = host::this_host(vswitch::read_tunnels(query.limit).await);
    host.output_ports = vswitch::read_output_ports(&all, &host, query.limit).await;
    let plan = plan(&all, &host, flags.target.as_deref()).map_err(|why| match switch {
        Some(switch) => sentence(&text!("{} Only {:name} was considered.", why, switch), &[]),
        None => sentence(&why, &[]),
    })?;
    let observations = rounds::run(&plan, flags.size).await;
    let observations = observations.map_err(|error| rounds::explain(&error))?;
    let mut far_mtus = PortMtus::default();
    if flags.size.is_none()
        && needs_far_mtus(&plan, &observations)
        && let Some(reply) = query.port_mtus().await
    {
        far_mtus = serde_json::from_slice(&reply).unwrap_or_default();
    }
    Ok(Report::new(&plan, &observations, flags.size, &far_mtus))
}
