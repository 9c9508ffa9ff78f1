//! Previews a change and asks for confirmation. Used by all commands that change the guard's rules or replace zones'
//! rows.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{IsTerminal, Write};
use std::sync::Arc;

use anyhow::{Context, bail};
use ic_client::view_query::ViewQuery;
use ic_client::{ServerConnection, fetch};
use ic_guard::judge::{RulesCache, all_marks, registered_zones};
use ic_guard::rules::{Mode, Rules};
use ic_observer::guard::{
    Cutoff, Effects, FallThrough, Rows, bypassed_certificate, cutoff, effects,
    ineffective_removals, lifted_limits, published_from_backup, revision, shared_hosts,
    shut_out_publishers,
};
use ic_observer::reports::guard::{GuardClient, GuardClients};
use ic_protocol::methods::AccessReport;
use ic_rows::reader::RowReader;
use ovsdb_daemon::program;
use ovsdb_engine::{Amendments, Version};
use tokio::time::timeout;

use super::guard::{connected_clients, view_with};

/// Maximum number of obstacles or warnings that a text lists.
const MAX_LISTED: usize = 20;

/// What a change would do.
#[derive(Debug, Default)]
pub struct Preview {
    pub effects: Effects,
    /// What would newly cut off the caller or a zone. The harms have these too.
    pub obstacles: Vec<String>,
}

/// Fetches all rows of a server.
pub async fn present_rows(
    query: &ViewQuery,
    server: &mut ServerConnection,
) -> anyhow::Result<Version> {
    let fetched = timeout(query.limit, fetch(server, |_| {})).await;
    Ok(fetched
        .context("the rows were not read in time; see --timeout")??
        .version)
}

fn rows(version: &Version, amendments: &Amendments) -> Rows {
    let reader = RowReader::new(version.schema());
    let stored = version
        .tables()
        .flat_map(|(id, table)| table.rows().map(move |row| (id, &**row)));
    let all = stored.chain(amendments.iter().map(|(id, row)| (*id, row)));
    all.filter_map(|(table, row)| Some((row.uuid().as_u128(), reader.read(table, row)?.into())))
        .collect()
}

/// Returns the effects of replacing `before` with `after` and its marks. Reads only once the rows that both have.
fn effects_of(before: &Version, after: &Version, marks: &Amendments) -> Effects {
    let old = || rows(before, &Amendments::new());
    if !Arc::ptr_eq(before.schema(), after.schema()) {
        return effects(&old(), &rows(after, marks));
    }
    let changes = before.changes_to(after);
    if changes.is_empty() && marks.is_empty() {
        return Effects::default();
    }
    let (old, reader) = (old(), RowReader::new(after.schema()));
    let mut new = old.clone();
    let changed = changes.tables.iter().flat_map(|table| {
        table
            .rows
            .iter()
            .map(|it| (table.table, it.uuid, it.new.as_deref()))
    });
    let marked = marks
        .iter()
        .map(|(table, row)| (*table, row.uuid(), Some(row)));
    for (table, uuid, row) in changed.chain(marked) {
        match row.and_then(|it| reader.read(table, it)) {
            Some(row) => new.insert(uuid.as_u128(), row.into()),
            None => new.remove(&uuid.as_u128()),
        };
    }
    effects(&old, &new)
}

/// Returns this command as the guard sees it.
pub fn caller_of(access: AccessReport) -> GuardClient {
    let address = access.caller.address;
    GuardClient {
        host: address.map(|it| it.to_string()).unwrap_or_default(),
        certificate: access.caller.certificate,
    }
}

impl Preview {
    /// Returns what the rules alone show of their change.
    pub fn of_rules(old: &Rules, new: &Rules) -> Preview {
        let mut preview = Preview::default();
        let harms = &mut preview.effects.harms;
        if old.mode() == Mode::Enforce && new.mode() != Mode::Enforce {
            harms.push(
                "this publishes all withheld routes at once, and opens the ports to all".to_owned(),
            );
        }
        harms.extend(lifted_limits(old, new));
        let (shared, now) = (BTreeSet::from_iter(shared_hosts(old)), shared_hosts(new));
        let begins = old.mode() != Mode::Enforce && new.mode() == Mode::Enforce;
        harms.extend(now.into_iter().filter(|it| begins || !shared.contains(it)));
        let notes = &mut preview.effects.notes;
        notes.extend(new.zones().keys().filter_map(|zone| {
            let note = bypassed_certificate(new, zone)?;
            (begins || bypassed_certificate(old, zone).as_ref() != Some(&note)).then_some(note)
        }));
        notes.extend(ineffective_removals(old, new));
        preview
    }

    /// Returns what replacing the southbound rows of a server does. `rules` replace those in `after`, unless `None`.
    pub async fn of_rows(
        query: &ViewQuery,
        server: &mut ServerConnection,
        (before, after): (&Version, &Version),
        rules: Option<&Rules>,
    ) -> anyhow::Result<Preview> {
        let access = server.guard_access(query.limit).await?;
        Preview::with_access(query, server, access, (before, after), rules).await
    }

    /// Like [`Preview::of_rows`], for a caller that has the server's [access report](ServerConnection::guard_access).
    pub async fn with_access(
        query: &ViewQuery,
        server: &mut ServerConnection,
        access: Option<AccessReport>,
        (before, after): (&Version, &Version),
        rules: Option<&Rules>,
    ) -> anyhow::Result<Preview> {
        let Some(access) = access else {
            // A server without the guard publishes all routes.
            let [before, after] =
                [before, after].map(|it| rows(it, &all_marks(it, it, &Rules::default())));
            return Ok(Preview {
                effects: effects(&before, &after),
                ..Preview::default()
            });
        };
        let mut cache = RulesCache::default();
        let [old, stored] = [before, after].map(|it| cache.rules_of(it));
        let new = rules.unwrap_or(&stored);
        let mut preview = Preview::of_rules(&old, new);
        if new.mode() == Mode::Enforce && *old != *new {
            let revision = revision(&old);
            let (connected, view) = tokio::try_join!(
                connected_clients(&mut server.client, query.limit),
                view_with(query, &revision)
            )?;
            let GuardClients {
                clients,
                publishers,
                ..
            } = connected;
            let caller = caller_of(access);
            let zones: Vec<_> = registered_zones(before)
                .into_iter()
                .map(str::to_owned)
                .collect();
            let under = |rules| {
                let mut found = cutoff(rules, &zones, &view, &caller, &clients);
                found
                    .warnings
                    .extend(shut_out_publishers(rules, &publishers));
                found
            };
            let known = if old.mode() == Mode::Enforce {
                under(&old)
            } else {
                Cutoff::default()
            };
            let change = FallThrough {
                old: &old,
                new,
                view: &view,
                clients: &clients,
            };
            preview.add_cutoff(&known, under(new), change.warnings());
        }
        let found = effects_of(before, after, &all_marks(before, after, new));
        preview.effects.harms.extend(found.harms);
        preview.effects.notes.extend(found.notes);
        Ok(preview)
    }

    /// Adds the protection that a backup had, and that is lost as it is restored under other rules.
    pub fn add_backup(&mut self, backup: &Version, (before, after): (&Version, &Version)) {
        let [saved, new] = [backup, after].map(|it| RulesCache::default().rules_of(it));
        if saved.mode() != Mode::Enforce || saved == new {
            return;
        }
        self.effects.harms.extend(published_from_backup(
            &rows(backup, &Amendments::new()),
            &rows(before, &Amendments::new()),
            &rows(after, &all_marks(before, after, &new)),
        ));
    }

    /// Adds the clients that newly lose their rights. The zones in `admitted` keep their connections nevertheless.
    fn add_cutoff(
        &mut self,
        known: &Cutoff,
        mut found: Cutoff,
        admitted: BTreeMap<String, Vec<String>>,
    ) {
        found.remove_known(known);
        let cut_off = found
            .obstacles
            .iter()
            .chain(&found.warnings)
            .filter(|it| !it.zone.iter().any(|zone| admitted.contains_key(zone)))
            .map(|it| format!("cut off: {}", it.text));
        self.effects.harms.extend(cut_off.chain(found.unconfined));
        self.effects.harms.extend(admitted.into_values().flatten());
        self.obstacles = found.obstacles.into_iter().map(|it| it.text).collect();
    }

    /// Returns the preview of a change whose effects could not be found out. It must stay possible, as it may be the repair.
    pub fn or_unknown(mut self, error: &anyhow::Error) -> Preview {
        self.effects
            .harms
            .push(format!("what this does to the zones is unknown: {error:#}"));
        self
    }

    pub fn warnings(&self) -> Vec<String> {
        [&self.effects.harms[..], &self.effects.notes].concat()
    }

    /// Prints the warnings, and asks whether to go on if the change does harm, `may_ask`, and a person is there. Returns
    /// whether it has asked.
    ///
    /// # Errors
    /// If the answer is not yes.
    pub fn confirm(&self, may_ask: bool) -> anyhow::Result<bool> {
        for warning in listed(&self.warnings()) {
            program::notice(&format!("warning: {warning}"));
        }
        let (input, mut errors) = (std::io::stdin(), std::io::stderr());
        let is_person =
            input.is_terminal() && std::io::stdout().is_terminal() && errors.is_terminal();
        if self.effects.harms.is_empty() || !may_ask || !is_person {
            return Ok(false);
        }
        write!(errors, "Make this change? [y/N] ")?;
        let mut answer = String::new();
        input.read_line(&mut answer)?;
        if !["y", "yes"].contains(&answer.trim().to_lowercase().as_str()) {
            bail!("not changed");
        }
        Ok(true)
    }

    /// Returns the warnings as the lines that `--dry-run` prints.
    pub fn text(&self) -> String {
        let lines = listed(&self.warnings()).into_iter();
        lines
            .map(|it| format!("warning: {}\n", ovsdb_util::text::line(&it)))
            .collect()
    }
}

/// Returns the first texts, and how many are left out.
pub fn listed(texts: &[String]) -> Vec<String> {
    let mut listed: Vec<String> = texts.iter().take(MAX_LISTED).cloned().collect();
    if texts.len() > MAX_LISTED {
        listed.push(format!("and {} more", texts.len() - MAX_LISTED));
    }
    listed
}
