//! `ovn-ic-db guard suggest`: prints a shell script with rules for the current zones.

use std::collections::HashMap;
use std::ffi::OsStr;
use std::process::ExitCode;

use ic_addresses::{network_text, route_prefix};
use ic_client::flags::{OutputFormat, QueryFlags, ServerFlags};
use ic_client::view_query::ViewQuery;
use ic_guard::rules::typed;
use ic_observer::guard::{Advertised, Suggestion, suggest, suggest_publishers};
use ic_rows::reader::RowReader;
use ic_rows::row::{Row, RowId};
use ic_schemas::IcDatabase;
use ic_view::format::short_name;
use ic_view::view::ShownRule;
use ovsdb_daemon::program;
use ovsdb_engine::Version;
use ovsdb_util::text::{is_invisible, line, shell_word};
use serde_json::json;

use super::connected_clients;
use super::store::RulesCopy;
use crate::commands::preview::present_rows;
use crate::screen_output::print_json;

/// Maximum number of networks in one argument, whose length the kernel limits.
const MAX_NETWORKS: usize = 500;

/// Runs the command. Returns its exit status.
pub async fn main(query: &ViewQuery, flags: &QueryFlags) -> anyhow::Result<ExitCode> {
    let mut copy = RulesCopy::read(query, IcDatabase::Southbound).await?;
    let clients = connected_clients(&mut copy.ids.server.client, query.limit).await?;
    let advertised = advertised(&present_rows(query, &mut copy.ids.server).await?);
    let view = query
        .view_when(|view| view.zones.len() >= advertised.len())
        .await?;
    let mut suggestions = suggest(
        &copy.rules,
        &advertised,
        &view,
        &copy.caller(),
        &clients.clients,
    );
    suggest_publishers(&mut suggestions, &copy.rules, &view, &clients.publishers);
    let shell = Shell::new(&flags.servers);
    Ok(match flags.format {
        OutputFormat::Text => program::print(&shell.script(&suggestions)),
        OutputFormat::Json => {
            let rules = suggestions.iter().map(|it| {
                let command = shell.is_runnable(it).then(|| shell.command(it));
                json!({"zone": it.zone, "rule": ShownRule::from(&it.rule), "notes": it.notes, "command": command})
            });
            print_json(&rules.collect::<Vec<_>>())
        }
    })
}

fn advertised(version: &Version) -> Advertised {
    let reader = RowReader::new(version.schema());
    let mut names: HashMap<RowId, String> = HashMap::new();
    let mut routes = Vec::new();
    for (table, rows) in version.tables() {
        for row in rows.rows() {
            match reader.read(table, row) {
                Some(Row::Zone { name, .. }) => drop(names.insert(row.uuid().as_u128(), name)),
                Some(Row::Route { zone, prefix, .. }) => {
                    routes.extend(zone.zip(route_prefix(&prefix)))
                }
                _ => {}
            }
        }
    }
    let zones = names
        .values()
        .map(|name| (name.clone(), Default::default()));
    let mut advertised: Advertised = zones.collect();
    for (zone, prefix) in routes {
        if let Some(prefixes) = names.get(&zone).and_then(|name| advertised.get_mut(name)) {
            prefixes.insert(prefix);
        }
    }
    advertised
}

/// Writes commands that reach the same servers as this one.
struct Shell {
    /// This program as it was typed, since it need not be in `PATH`.
    program: String,
    server_flags: String,
}

impl Shell {
    fn new(servers: &ServerFlags) -> Shell {
        let flags = [
            ("--host", servers.host.as_deref().map(OsStr::new)),
            ("--nb", servers.nb.as_deref().map(OsStr::new)),
            ("--sb", servers.sb.as_deref().map(OsStr::new)),
            ("--run-dir", servers.run_dir.as_deref()),
            ("-p", servers.keys.private_key.as_deref()),
            ("-c", servers.keys.certificate.as_deref()),
            ("-C", servers.keys.ca_cert.as_deref()),
        ];
        let flags = flags.into_iter();
        let flags =
            flags.filter_map(|(flag, value)| Some(format!(" {flag} {}", shell_word(value?))));
        Shell {
            program: shell_word(
                std::env::args_os()
                    .next()
                    .unwrap_or_else(|| "ovn-ic-db".into()),
            ),
            server_flags: flags.collect(),
        }
    }

    fn script(&self, suggestions: &[Suggestion]) -> String {
        let mut script = String::from(if suggestions.iter().any(|it| it.zone.is_some()) {
            "# Rules for the zones of today. Add the networks of all hosts that may run a zone's ovn-ic, and\n\
                 # the prefixes that it will advertise. Then run these lines.\n"
        } else {
            "# No zone is registered yet.\n"
        });
        for suggestion in suggestions {
            let name = suggestion.zone.as_deref().map(short_name);
            for note in &suggestion.notes {
                script += &comment(&format!(
                    "{}: {note}.",
                    name.as_deref().unwrap_or("operator")
                ));
            }
            let rule = &suggestion.rule;
            let can_be_typed = rule
                .hosts
                .certificates
                .iter()
                .all(|it| typed::is_common_name(it))
                && rule.switches.iter().all(|it| typed::is_pattern(it));
            script += &if !can_be_typed {
                comment(&format!(
                    "{}: no flag can express a name in this rule; write it with guard export and guard apply.",
                    name.as_deref().unwrap_or("operator")
                ))
            } else if self.is_runnable(suggestion) {
                self.command(suggestion) + "\n"
            } else {
                comment(&self.command(suggestion))
            };
        }
        for (when, mode) in [
            ("To see what they would refuse", "report"),
            ("To enforce them", "enforce"),
        ] {
            script += &comment(&format!(
                "{when}: {} guard {mode}{}",
                self.program, self.server_flags
            ));
        }
        script
    }

    /// Returns whether a command is complete, and every shell reads it as it is meant. Zones choose their names, so
    /// one with invisible characters is left to a person.
    fn is_runnable(&self, suggestion: &Suggestion) -> bool {
        let command = self.command(suggestion);
        !suggestion.rule.hosts.is_empty()
            && !suggestion.zone.iter().any(|it| it.contains(is_invisible))
            && line(&command) == command
    }

    fn command(&self, suggestion: &Suggestion) -> String {
        let Suggestion { zone, rule, .. } = suggestion;
        let mut words = vec![self.program.clone(), "guard".to_owned()];
        words.push(if zone.is_some() { "zone" } else { "operator" }.to_owned());
        let like_flag = zone.as_ref().filter(|name| name.starts_with('-'));
        words.extend(zone.iter().filter(|_| like_flag.is_none()).map(shell_word));
        let mut flag = |name: &str, value: &str| {
            let separator = if value.starts_with('-') { '=' } else { ' ' };
            words.push(format!("--{name}{separator}{}", shell_word(value)));
        };
        if rule.hosts.is_empty() {
            flag("from", "NETWORK");
        }
        for name in &rule.hosts.certificates {
            flag("certificate", name);
        }
        for (name, networks) in [("from", &rule.hosts.from), ("prefixes", &rule.prefixes)] {
            for networks in networks.chunks(MAX_NETWORKS) {
                flag(
                    name,
                    &networks
                        .iter()
                        .map(network_text)
                        .collect::<Vec<_>>()
                        .join(","),
                );
            }
        }
        if let Some(limit) = rule.max_prefixes {
            flag("max-prefixes", &limit.to_string());
        }
        for pattern in &rule.switches {
            flag("switches", pattern);
        }
        words.extend(suggestion.needs_force.then(|| "--force".to_owned()));
        let name = like_flag.map(|name| format!(" -- {}", shell_word(name)));
        words.join(" ") + &self.server_flags + &name.unwrap_or_default()
    }
}

/// Returns a line that a shell ignores, whatever the text.
fn comment(text: &str) -> String {
    format!("# {}\n", line(text))
}
