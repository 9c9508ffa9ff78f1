//! The control commands that `ovn-ic-db ovsdb-server` has in addition to those of `ovn-ic-db run` (ovsdb-server(1),
//! "Runtime Management Commands").

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use ovsdb_daemon::control::server_commands::{ServerContext, change_remotes};
use ovsdb_daemon::control::{CommandOutput, Commands};
use ovsdb_daemon::remote_reconciler::RemoteReconciler;

use super::configurator::Configurator;

/// The configurator of the server; empty until the server has loaded its configuration.
pub type ConfiguratorCell = Arc<OnceLock<Arc<Configurator>>>;

/// A command that returns a setting or a status.
type Query = fn(&Configurator) -> String;

/// A command that adds or removes a remote by its name.
type RemoteChange = fn(&RemoteReconciler, &str) -> Result<(), String>;

fn configurator(cell: &ConfiguratorCell) -> Result<Arc<Configurator>, String> {
    cell.get()
        .cloned()
        .ok_or_else(|| "the server is starting".to_owned())
}

fn first(args: &[String]) -> &str {
    args.first().map_or("", String::as_str)
}

/// Registers the commands. With `data_with_conversion`, adds the one that reverts
/// `--disable-file-no-data-conversion`.
pub fn register(
    commands: &mut Commands,
    context: &Arc<ServerContext>,
    configurator_cell: &ConfiguratorCell,
    data_with_conversion: bool,
) {
    if data_with_conversion {
        // It has no effect. The log of a cluster always contains the converted data, which every version can read.
        let name = "ovsdb/file/no-data-conversion-enable";
        commands.register(name, Some(""), 0, 0, |_| {
            std::future::ready(Ok(String::new()))
        });
    }
    let cell = configurator_cell.clone();
    commands.register("ovsdb-server/add-db", Some("DB"), 1, 1, move |args| {
        let cell = cell.clone();
        async move {
            configurator(&cell)?.add_database(first(&args)).await?;
            Ok(String::new())
        }
    });
    let cell = configurator_cell.clone();
    commands.register("ovsdb-server/remove-db", Some("DB"), 1, 1, move |args| {
        let cell = cell.clone();
        async move {
            configurator(&cell)?.remove_database(first(&args)).await?;
            Ok(String::new())
        }
    });
    let cell = configurator_cell.clone();
    commands.register("ovsdb-server/reload", Some(""), 0, 0, move |_| {
        let cell = cell.clone();
        async move {
            configurator(&cell)?.reload().await?;
            Ok(String::new())
        }
    });
    let changes: [(&str, RemoteChange); 2] = [
        ("ovsdb-server/add-remote", RemoteReconciler::add),
        ("ovsdb-server/remove-remote", RemoteReconciler::remove),
    ];
    for (name, change) in changes {
        let (cell, context) = (configurator_cell.clone(), Arc::clone(context));
        commands.register(name, Some("REMOTE"), 1, 1, move |args| {
            let (cell, context) = (cell.clone(), Arc::clone(&context));
            async move {
                let configurator = configurator(&cell)?;
                configurator.check_commands()?;
                let reply = change_remotes(context, args, change).await?;
                configurator.save_now().await;
                Ok(reply)
            }
        });
    }
    register_standby_commands(commands, configurator_cell);
}

/// Registers the commands for active and backup databases, and for the sources of relays.
fn register_standby_commands(commands: &mut Commands, configurator_cell: &ConfiguratorCell) {
    let mut register_change =
        |name: &str,
         max_args: usize,
         min_args: usize,
         change: fn(&Configurator, &[String]) -> CommandOutput| {
            let cell = configurator_cell.clone();
            commands.register(name, Some(""), min_args, max_args, move |args| {
                let cell = cell.clone();
                async move {
                    let configurator = configurator(&cell)?;
                    configurator.check_commands()?;
                    let reply = change(&configurator, &args)?;
                    configurator.save_now().await;
                    Ok(reply)
                }
            });
        };
    register_change(
        "ovsdb-server/set-active-ovsdb-server",
        1,
        1,
        |configurator, args| {
            let standbys = &configurator.opener().standbys;
            standbys.set_active_server(first(args));
            Ok(String::new())
        },
    );
    register_change(
        "ovsdb-server/connect-active-ovsdb-server",
        0,
        0,
        |configurator, _| Ok(configurator.opener().standbys.connect()),
    );
    register_change(
        "ovsdb-server/disconnect-active-ovsdb-server",
        0,
        0,
        |configurator, _| {
            configurator.opener().standbys.disconnect();
            Ok(String::new())
        },
    );
    register_change(
        "ovsdb-server/set-sync-exclude-tables",
        1,
        0,
        |configurator, args| {
            let standbys = &configurator.opener().standbys;
            standbys.set_excluded_tables(first(args));
            Ok(String::new())
        },
    );
    register_change(
        "ovsdb-server/set-active-ovsdb-server-probe-interval",
        1,
        1,
        |configurator, args| {
            let interval = probe_interval(first(args))?;
            let standbys = &configurator.opener().standbys;
            standbys.set_probe_interval(interval);
            Ok(String::new())
        },
    );
    let cell = configurator_cell.clone();
    let name = "ovsdb-server/set-relay-source-probe-interval";
    commands.register(name, Some(""), 1, 1, move |args| {
        let cell = cell.clone();
        async move {
            let configurator = configurator(&cell)?;
            configurator.check_commands()?;
            let interval = probe_interval(first(&args))?;
            let set = |source: &mut crate::configuration::Upstream| {
                source.options.probe_interval = interval;
            };
            configurator.set_relay_sources(set).await;
            Ok(String::new())
        }
    });
    let queries: [(&str, Query); 3] = [
        ("ovsdb-server/get-active-ovsdb-server", |configurator| {
            let active = configurator.opener().standbys.active_server();
            active.unwrap_or_default()
        }),
        ("ovsdb-server/get-sync-exclude-tables", |configurator| {
            let excluded = configurator.opener().standbys.excluded_tables();
            excluded.unwrap_or_default()
        }),
        ("ovsdb-server/sync-status", |configurator| {
            configurator.opener().standbys.sync_status()
        }),
    ];
    for (name, query) in queries {
        let cell = configurator_cell.clone();
        commands.register(name, Some(""), 0, 0, move |_| {
            std::future::ready(configurator(&cell).map(|configurator| query(&configurator)))
        });
    }
}

/// Reads a probe interval in milliseconds, at least one second. Returns `None` if probes are off, by 0 or less.
fn probe_interval(text: &str) -> Result<Option<Duration>, String> {
    let milliseconds: i32 = text
        .parse()
        .map_err(|_| "Invalid probe interval, integer value expected".to_owned())?;
    let milliseconds = u64::try_from(milliseconds).unwrap_or(0);
    Ok((milliseconds > 0).then(|| Duration::from_millis(milliseconds.max(1000))))
}
