//! The subcommands of `guard` that change the rules or the mode.

use std::process::ExitCode;
use std::time::Duration;

use anyhow::{bail, ensure};
use ic_client::flags::OutputFormat;
use ic_client::view_query::{ViewQuery, record};
use ic_guard::rules::{MODE_KEY, Mode, Rules};
use ic_observer::guard::{
    RuleChange, bypassed_certificate, revision, rule_changes, shut_out_publishers,
};
use ic_schemas::IcDatabase;
use ic_view::format::{sentence_list, short_name};
use ic_view::view::GuardMode;
use ovsdb_net::peer::client_host;
use serde_json::json;
use tokio::time::{Instant, sleep};

use super::store::{self, RulesCopy, StoredChange, StoredRules};
use super::{connected_clients, edit, view_with};
use crate::command_line::{ChangeFlags, GuardZoneFlags};
use crate::commands::preview::{Preview, listed, present_rows};
use crate::screen_output::{print_json, print_screen, print_unchanged};

/// Members that have just started may need this long to connect to each other and announce the guard.
const ANNOUNCEMENT_TIMEOUT: Duration = Duration::from_secs(3);
/// Pause between two queries for the announcements.
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// A change of the rules that is yet to be made.
pub struct Change<'a> {
    query: &'a ViewQuery,
    flags: &'a ChangeFlags,
    force: bool,
    /// Whether what is to be removed or renamed may be gone already.
    if_exists: bool,
    /// Whether the output is the sentence about the guard, instead of the changed keys.
    is_of_mode: bool,
    /// Warnings that only the subcommand knows.
    notes: Vec<String>,
    /// See [`RulesCopy::renamed_row`].
    renamed_row: Option<(String, String)>,
}

impl<'a> Change<'a> {
    pub fn new(query: &'a ViewQuery, flags: &'a ChangeFlags, force: bool) -> Change<'a> {
        Change {
            query,
            flags,
            force,
            if_exists: false,
            is_of_mode: false,
            notes: Vec::new(),
            renamed_row: None,
        }
    }

    pub fn if_exists(self, if_exists: bool) -> Change<'a> {
        Change { if_exists, ..self }
    }

    /// Sets or edits the rule of a zone.
    pub async fn zone(mut self, flags: &GuardZoneFlags) -> anyhow::Result<ExitCode> {
        let copies = RulesCopy::read_both(self.query).await?;
        let (rules, zones) = (&copies.0.rules, &copies.0.zones);
        let name = edit::zone_name(&flags.name, rules, zones, flags.force)
            .map_err(|it| it.context("not changed"))?;
        let name = rules.present_name(&name).to_owned();
        if !zones.iter().any(|zone| rules.present_name(zone) == name) {
            self.notes
                .push(format!("no zone {} is registered yet", short_name(&name)));
        }
        if let Ok(stored) = edit::set_zone(rules, &name, flags) {
            let new = rules.reparse(stored);
            let bypassed = bypassed_certificate(&new, &name);
            self.notes
                .extend(bypassed.or_else(|| edit::kept_addresses(&new, &name, flags)));
        }
        self.apply_to_copies(copies, |copy| edit::set_zone(&copy.rules, &name, flags))
            .await
    }

    /// Renames the rule of a zone.
    pub async fn rename(mut self, old: &str, new: &str) -> anyhow::Result<ExitCode> {
        let copies = RulesCopy::read_both(self.query).await?;
        let (rules, zones) = (&copies.0.rules, &copies.0.zones);
        let (old, new) = (
            edit::zone_name(old, rules, zones, true)?,
            edit::zone_name(new, rules, zones, true)?,
        );
        // `ovn-ic` renames its row only once. If the guard has refused that, it would now register a second zone, whose
        // gateways and ports collide with those of the first.
        if zones.contains(&old) && !zones.contains(&new) {
            let guard = view_with(self.query, &revision(rules)).await?.guard;
            let mut refusals = guard.iter().flat_map(|it| &it.refusals);
            if refusals
                .any(|it| it.enforced && it.zones.contains(&old) && it.owner.as_ref() == Some(&new))
            {
                self.renamed_row = Some((old.clone(), new.clone()));
            }
        } else if zones.contains(&old) && old != new {
            let old = short_name(&old);
            self.notes.push(format!("both names are registered; if {old} is left over, remove it with \"ovn-ic-db zone remove\""));
        }
        let (force, if_exists) = (self.force, self.if_exists);
        self.apply_to_copies(copies, |copy| {
            if if_exists && edit::is_renamed(&copy.rules, &old, &new)? {
                return Ok(copy.rules.stored().clone());
            }
            edit::rename(&copy.rules, (&old, &new), &copy.zones, force)
        })
        .await
    }

    /// Sets the mode.
    pub async fn mode(mut self, mode: Mode) -> anyhow::Result<ExitCode> {
        self.is_of_mode = true;
        self.apply(|copy| {
            let mut stored = copy.rules.stored().clone();
            stored.insert(MODE_KEY.to_owned(), mode.to_string());
            Ok(stored)
        })
        .await
    }

    /// Shows what an edit of the rules does, and applies it.
    pub async fn apply(
        self,
        edit: impl Fn(&RulesCopy) -> anyhow::Result<StoredRules>,
    ) -> anyhow::Result<ExitCode> {
        let copies = RulesCopy::read_both(self.query).await?;
        self.apply_to_copies(copies, edit).await
    }

    async fn apply_to_copies(
        self,
        (mut southbound, northbound): (RulesCopy, RulesCopy),
        edit: impl Fn(&RulesCopy) -> anyhow::Result<StoredRules>,
    ) -> anyhow::Result<ExitCode> {
        let (query, old) = (self.query, southbound.rules.clone());
        let new = old.reparse(edit(&southbound).map_err(|it| it.context("not changed"))?);
        let preview = self.preview(&mut southbound, &northbound, &new).await?;
        if self.flags.dry_run {
            let change = StoredChange {
                old,
                new,
                northbound: northbound.rules,
            };
            return Ok(self.print(&change, &preview, None));
        }
        let is_text = self.flags.query.format == OutputFormat::Text;
        let has_asked = is_text && preview.confirm(!self.flags.yes && !self.force)?;
        if has_asked {
            // The server may have closed a connection that did not answer its probes meanwhile.
            southbound = RulesCopy::read(query, IcDatabase::Southbound).await?;
        }
        southbound.renamed_row.clone_from(&self.renamed_row);
        let change = store::change(query, &mut southbound, northbound, |copy| {
            ensure!(
                !has_asked || copy.rules == old,
                "another client has changed the rules; repeat the command"
            );
            edit(copy)
        })
        .await?;
        let mode = change.new.mode();
        let event = async {
            if change.old.mode() != mode {
                record(&query.servers, &format!("ran guard {mode}")).await;
            }
        };
        let summary = async {
            if !self.is_of_mode && mode != Mode::Enforce {
                return None;
            }
            // The next command then shows the change, which may have cut off this one.
            let guard = view_with(query, &revision(&change.new)).await.ok()?.guard?;
            (self.is_of_mode && guard.mode == GuardMode::from(mode))
                .then(|| ic_terminal::guard_summary(&guard))
        };
        let ((), summary) = tokio::join!(event, summary);
        Ok(self.print(&change, &preview, summary))
    }

    /// Returns what the new rules do. Fails if they begin an enforcement that cuts off the caller or a zone.
    async fn preview(
        &self,
        southbound: &mut RulesCopy,
        northbound: &RulesCopy,
        new: &Rules,
    ) -> anyhow::Result<Preview> {
        let (query, old) = (self.query, southbound.rules.clone());
        let begins = new.mode() == Mode::Enforce && old.mode() != Mode::Enforce;
        if begins {
            check_members(query, [northbound, &*southbound], self.force).await?;
        }
        let mut preview = Preview::of_rules(&old, new);
        if old != *new && old.mode().max(new.mode()) == Mode::Enforce {
            let of_rows = async {
                let rows = present_rows(query, &mut southbound.ids.server).await?;
                Preview::of_rows(query, &mut southbound.ids.server, (&rows, &rows), Some(new)).await
            };
            preview = match of_rows.await {
                Ok(preview) => preview,
                Err(error) if begins && !self.force => return Err(error.context("not changed")),
                Err(error) => preview.or_unknown(&error),
            };
        }
        if new.mode() == Mode::Report && (self.is_of_mode || old.mode() != Mode::Report) {
            let connected = connected_clients(&mut southbound.ids.server.client, query.limit).await;
            // The change must stay possible without this hint, as it may be the way out of an enforcement.
            let publishers = connected.map(|it| it.publishers).unwrap_or_default();
            let refused = shut_out_publishers(new, &publishers).into_iter();
            let notes = refused.map(|it| format!("once enforced: {}", it.text));
            preview.effects.notes.extend(notes);
        }
        if begins && !self.force && !preview.obstacles.is_empty() {
            bail!(
                "not changed: enforcing would cut off this command or a zone:\n  {}\n\
                 \"ovn-ic-db guard suggest\" prints rules for them; --force enforces nevertheless",
                listed(&preview.obstacles).join("\n  ")
            );
        }
        preview.effects.notes.retain(|it| !self.notes.contains(it));
        preview.effects.notes.extend(self.notes.iter().cloned());
        Ok(preview)
    }

    fn print(&self, change: &StoredChange, preview: &Preview, summary: Option<String>) -> ExitCode {
        let StoredChange {
            old,
            new,
            northbound,
        } = change;
        let (changes, dry_run) = (rule_changes(old, new), self.flags.dry_run);
        // The server may have copied the first rules already.
        let is_repaired = northbound != old && northbound != new;
        let mut replaced = rule_changes(northbound, new);
        replaced.retain(|it| {
            it.old.is_some() && it.old != old.stored().get(it.key).map(String::as_str)
        });
        if self.flags.query.format == OutputFormat::Json {
            let list = |changes: &[RuleChange]| {
                changes
                    .iter()
                    .map(|it| json!({"key": it.key, "old": it.old, "new": it.new}))
                    .collect::<Vec<_>>()
            };
            return print_json(&json!({
                "mode": new.mode().as_str(),
                "changes": list(&changes),
                "repaired": is_repaired,
                "northbound_changes": list(&replaced),
                "warnings": preview.warnings(),
                "dry_run": dry_run,
            }));
        }
        if self.if_exists && changes.is_empty() && !is_repaired && self.renamed_row.is_none() {
            return print_unchanged("the rules are like that already");
        }
        let lines = |changes: &[RuleChange]| {
            changes
                .iter()
                .map(|it| format!("{it}\n"))
                .collect::<String>()
        };
        let mut text = summary.unwrap_or_else(|| {
            if changes.is_empty() {
                "The rules are unchanged.\n".to_owned()
            } else {
                lines(&changes)
            }
        });
        if is_repaired {
            text += if dry_run {
                "The northbound database has other rules, and would get the southbound ones.\n"
            } else {
                "The northbound database had other rules, and has the southbound ones now.\n"
            };
            text += &lines(&replaced);
        }
        if dry_run {
            text += &(preview.text() + "Nothing was changed (--dry-run).\n");
        }
        print_screen(&text)
    }
}

/// Checks that all members of both clusters will enforce the rules, and will still reach each other. The northbound
/// copy comes first.
async fn check_members(
    query: &ViewQuery,
    copies: [&RulesCopy; 2],
    force: bool,
) -> anyhow::Result<()> {
    let deadline = Instant::now() + ANNOUNCEMENT_TIMEOUT;
    for (database, copy) in IcDatabase::BOTH.into_iter().zip(copies) {
        let mut access = copy.access.clone();
        while !access.members_without_guard.is_empty() && Instant::now() < deadline {
            sleep(POLL_INTERVAL).await;
            access = RulesCopy::read_like(query, database, &copy.rules)
                .await?
                .access;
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
