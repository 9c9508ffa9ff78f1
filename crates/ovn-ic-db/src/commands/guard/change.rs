//! The subcommands of `guard` that change the rules or the mode.

use std::process::ExitCode;
use std::time::Duration;

use anyhow::bail;
use ic_guard::rules::{MODE_KEY, Mode, Rules, ZoneRule};
use ic_schemas::IcDatabase;
use ic_view::format::{counted, sentence_list, short_name};
use ic_view::guard::{Cutoff, GuardClient, cutoff, revision, route_changes, rule_changes};
use ic_view::terminal;
use ic_view::view::{GuardMode, View};
use ovsdb_daemon::program;
use ovsdb_server::service::client_host;
use serde_json::json;
use tokio::time::{Instant, sleep};

use super::store::{self, RulesCopy, StoredChange, StoredRules};
use super::{connected_clients, edit, view_with};
use crate::client::view_query::{ViewQuery, record};
use crate::command_line::{GuardZoneFlags, Networks, OutputFormat};
use crate::screen_output::{print_json, print_screen};

/// Members that have just started may need this long to connect to each other and announce the guard.
const ANNOUNCEMENT_TIMEOUT: Duration = Duration::from_secs(3);
/// Pause between two queries for the announcements.
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// Maximum number of obstacles or warnings that a text lists.
const MAX_LISTED: usize = 20;

/// A change that is made, and what the operator should know about it.
pub struct ChangeReport {
    change: StoredChange,
    /// The sentence about the guard after a change of its mode.
    summary: Option<String>,
    warnings: Vec<String>,
}

/// Sets the rule of a zone.
pub async fn zone(query: &ViewQuery, flags: &GuardZoneFlags) -> anyhow::Result<ChangeReport> {
    let rule = ZoneRule {
        hosts: flags.hosts.hosts(),
        prefixes: Networks::all(&flags.prefixes),
        max_prefixes: flags.max_prefixes,
        switches: flags.switches.clone(),
    };
    let mut unregistered = None;
    let mut report = rules(query, |copy| {
        let name = edit::zone_name(&flags.name, &copy.rules, &copy.zones, flags.force)?;
        unregistered = (!copy.zones.contains(&name)).then(|| short_name(&name));
        edit::set_zone(&copy.rules, &name, &rule, flags.force)
    })
    .await?;
    let warning = unregistered.map(|name| format!("no zone {name} is registered yet"));
    report.warnings.extend(warning);
    Ok(report)
}

/// Changes the rules and keeps the mode. Warns of what the change cuts off.
pub async fn rules(
    query: &ViewQuery,
    edit: impl FnMut(&RulesCopy) -> anyhow::Result<StoredRules>,
) -> anyhow::Result<ChangeReport> {
    let mut southbound = RulesCopy::read(query, IcDatabase::Southbound).await?;
    // The clients that the change cuts off are only connected before it.
    let today = match southbound.rules.mode() {
        Mode::Enforce => Today::query(query, &mut southbound).await.ok(),
        Mode::Off | Mode::Report => None,
    };
    let change = store::change(query, &mut southbound, edit).await?;
    let mut warnings = Vec::new();
    if let Some(today) = today {
        let [old, new] =
            [&change.old, &change.new].map(|rules| warnings_of(today.cutoff(rules, &southbound)));
        warnings.extend(new.into_iter().filter(|text| !old.contains(text)));
        // The change may have cut off this command.
        let after = view_with(query, &revision(&change.new)).await.ok();
        if let (Some(before), Some(after)) = (&today.view.guard, after.and_then(|it| it.guard)) {
            warnings.extend(route_changes(before, &after));
        }
    }
    let summary = None;
    Ok(ChangeReport {
        change,
        summary,
        warnings,
    })
}

/// Sets the mode. `force` enforces the rules even if they cut off the caller or a zone.
pub async fn mode(query: &ViewQuery, mode: Mode, force: bool) -> anyhow::Result<ChangeReport> {
    let mut southbound = RulesCopy::read(query, IcDatabase::Southbound).await?;
    let was_enforcing = southbound.rules.mode() == Mode::Enforce;
    let mut today = None;
    if mode == Mode::Enforce && !was_enforcing {
        check_members(query, force).await?;
        today = match Today::query(query, &mut southbound).await {
            Err(error) if !force => return Err(error.context("not changed")),
            today => today.ok(),
        };
    }
    let mut warnings = Vec::new();
    if mode != Mode::Enforce && was_enforcing {
        warnings.push(publication_warning(query, &southbound.rules).await);
    }
    let change = store::change(query, &mut southbound, |copy| {
        if let Some(today) = &today {
            let found = today.cutoff(&copy.rules, copy);
            if !found.obstacles.is_empty() && !force {
                bail!(
                    "enforcing would cut off this command or a zone:\n  {}\n\
                     \"ovn-ic-db guard suggest\" prints rules for them; --force enforces nevertheless",
                    listed(&found.obstacles).join("\n  ")
                );
            }
            warnings = warnings_of(found);
        }
        let mut stored = copy.rules.stored().clone();
        stored.insert(MODE_KEY.to_owned(), mode.to_string());
        Ok(stored)
    })
    .await?;
    if change.old.mode() != mode {
        record(&query.servers, &format!("ran guard {mode}")).await;
    }
    // The change may have cut off this command.
    let view = view_with(query, &revision(&change.new)).await.ok();
    let guard = view.and_then(|view| view.guard);
    let guard = guard.filter(|guard| guard.mode == GuardMode::from(mode));
    let summary = guard.map(|guard| terminal::guard_summary(&guard));
    Ok(ChangeReport {
        change,
        summary,
        warnings,
    })
}

fn warnings_of(found: Cutoff) -> Vec<String> {
    let cut_off = found.obstacles.iter().chain(&found.warnings);
    let cut_off = cut_off.map(|text| format!("cut off: {text}"));
    cut_off.chain(found.unconfined).collect()
}

async fn publication_warning(query: &ViewQuery, rules: &Rules) -> String {
    let view = view_with(query, &revision(rules)).await.ok();
    let zones = view.and_then(|view| view.guard).map(|guard| guard.zones);
    let count: Option<usize> = zones.map(|zones| zones.iter().map(|it| it.withheld_count).sum());
    let count = count.map(|count| format!(" ({})", counted(count, "route")));
    format!(
        "this publishes all withheld routes at once{}, and opens the ports to all",
        count.unwrap_or_default()
    )
}

/// Checks that all members of both clusters will enforce the rules, and will still reach each other.
async fn check_members(query: &ViewQuery, force: bool) -> anyhow::Result<()> {
    let deadline = Instant::now() + ANNOUNCEMENT_TIMEOUT;
    for database in IcDatabase::BOTH {
        let mut access = RulesCopy::read(query, database).await?.access;
        while !access.members_without_guard.is_empty() && Instant::now() < deadline {
            sleep(POLL_INTERVAL).await;
            access = RulesCopy::read(query, database).await?.access;
        }
        let members = access.members_without_guard.iter();
        let members: Vec<String> = members.map(|address| client_host(address)).collect();
        if !members.is_empty() {
            bail!(
                "not changed: all members need the guard, and it was not announced by {}; start or upgrade such \
                 members, or remove them from the cluster",
                sentence_list(&members)
            );
        }
        let sources = access.unlisted_member_sources.iter();
        let sources: Vec<String> = sources.map(ToString::to_string).collect();
        if !sources.is_empty() && !force {
            bail!(
                "not changed: members connect from {}, where the guard would close them; add these addresses to \
                 NODE_IPS or with \"ovn-ic-db guard operator\"; --force enforces nevertheless",
                sentence_list(&sources)
            );
        }
    }
    Ok(())
}

/// The zones and the clients that are connected now.
struct Today {
    view: View,
    clients: Vec<GuardClient>,
}

impl Today {
    async fn query(query: &ViewQuery, southbound: &mut RulesCopy) -> anyhow::Result<Today> {
        let clients = connected_clients(&mut southbound.server.client, query.limit).await?;
        Ok(Today {
            clients: clients.clients,
            view: view_with(query, &revision(&southbound.rules)).await?,
        })
    }

    fn cutoff(&self, rules: &Rules, southbound: &RulesCopy) -> Cutoff {
        cutoff(
            rules,
            &southbound.zones,
            &self.view,
            &southbound.caller(),
            &self.clients,
        )
    }
}

/// Returns the first texts, and how many are left out.
fn listed(texts: &[String]) -> Vec<String> {
    let mut listed: Vec<String> = texts.iter().take(MAX_LISTED).cloned().collect();
    if texts.len() > MAX_LISTED {
        listed.push(format!("and {} more", texts.len() - MAX_LISTED));
    }
    listed
}

impl ChangeReport {
    pub fn print(&self, format: OutputFormat) -> ExitCode {
        let StoredChange {
            old,
            new,
            is_repaired,
        } = &self.change;
        let changes = rule_changes(old, new);
        if format == OutputFormat::Json {
            let changes = changes
                .iter()
                .map(|it| json!({"key": it.key, "old": it.old, "new": it.new}));
            return print_json(&json!({
                "mode": new.mode().as_str(),
                "changes": changes.collect::<Vec<_>>(),
                "repaired": is_repaired,
                "warnings": self.warnings,
            }));
        }
        for warning in listed(&self.warnings) {
            program::fail(&format!("warning: {warning}"), ExitCode::SUCCESS);
        }
        let mut text = match &self.summary {
            Some(summary) => summary.clone(),
            None if changes.is_empty() => "The rules are unchanged.\n".to_owned(),
            None => changes.iter().map(|change| format!("{change}\n")).collect(),
        };
        if *is_repaired {
            text += "The northbound database had other rules, and has the southbound ones now.\n";
        }
        print_screen(&text)
    }
}
