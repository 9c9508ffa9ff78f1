//! Restores one or both databases to running servers, in the order that the zones need.

use anyhow::Context;
use ic_client::view_query::{ViewQuery, report_restored_ports};
use ic_client::{Export, LeaderRequirement, Purpose};
use ic_files::hold_mark;
use ic_guard::rules::Mode;
use ic_node::backups::restored_ports;
use ic_schemas::IcDatabase::{self, Northbound, Southbound};
use ovsdb_daemon::program;
use ovsdb_engine::Version;

use super::backup_file::{BackupFile, southbound_beside};
use super::held_zones::{self, HeldZones};
use super::interruption::NoLeader;
use super::into_server::{RestoreTarget, other_rows, restore_one, search_other};
use super::live_rules::{RulesSource, rules_of};
use super::plan::Policy;
use super::situation::{Rows, Situation};
use super::unbound_ports;
use crate::commands::backup::download;
use crate::commands::preview::{Preview, caller_of};

/// Where the restored rows are from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Source {
    /// Backups, with the rules that the operator has asked for.
    Backups(RulesSource),
    /// The files of a member of another cluster, which the zones may have used until now.
    OtherCluster,
}

/// The databases that are restored, and the rows of the one that is not.
pub struct Databases {
    /// In the order in which they are written.
    pub targets: Vec<RestoreTarget>,
    /// `None` if both databases are restored, or if the other one does not answer.
    other: Option<Version>,
    /// `None` if the northbound database has no mark.
    held: Option<HeldZones>,
    /// The databases that have been written.
    pub restored: Vec<IcDatabase>,
}

impl Databases {
    /// Fetches both databases, and prepares the transactions. Changes nothing. The northbound backup must be the first.
    ///
    /// # Errors
    /// If a database that is restored has no leader, and as [`RestoreTarget::prepare`].
    pub async fn prepare(
        backups: Vec<BackupFile>,
        source: Source,
        query: &ViewQuery,
    ) -> anyhow::Result<Databases> {
        // These rows tell whether the server has lost bindings. They are read before a connection can time out.
        let unrestored_southbound = match (&backups[..], source) {
            ([only], Source::Backups(_)) if only.database == Northbound => southbound_beside(only),
            _ => None,
        };
        let (fetched, other) = fetch_all(backups, source, query).await?;
        let versions = Vec::from_iter(fetched.iter().map(|(backup, live)| {
            let present = live.fetched.version.clone();
            (backup.database, present, backup.version.clone())
        }));
        let [northbound, southbound] = IcDatabase::BOTH.map(|database| {
            let own = versions.iter().find(|it| it.0 == database);
            Rows {
                live: own.map(|it| &it.1).or(other.as_ref()),
                saved: own.map(|it| &it.2),
            }
        });
        let situation = Situation {
            northbound,
            southbound,
            unrestored_southbound: unrestored_southbound.as_ref(),
        };
        let are_zones_held = situation.are_zones_held();
        let held = if are_zones_held {
            Some(HeldZones::query(query).await.unwrap_or_default())
        } else {
            None
        };
        let rules = match source {
            Source::Backups(requested) => situation.rules(requested),
            Source::OtherCluster => RulesSource::Stricter,
        };
        // Rules in one database also guard the other, so they must come last if they shut this command out.
        let are_rules_last = situation.has_never_had_rules() && shut_out_caller(&fetched);
        let counter = situation.counter(are_zones_held || source == Source::OtherCluster);
        let mut targets: Vec<RestoreTarget> = Vec::new();
        for (backup, live) in fetched {
            let is_northbound = backup.database == Northbound;
            let policy = Policy {
                rules: if are_rules_last && is_northbound {
                    RulesSource::OtherDatabase
                } else {
                    rules
                },
                counter,
                has_started_empty: situation.has_started_empty(backup.database),
                missing_evidence: situation.missing_evidence(),
            };
            let other = if is_northbound {
                southbound
            } else {
                northbound
            }
            .live;
            let mut target =
                RestoreTarget::prepare(backup, live, other, policy, query.limit).await?;
            if let Some(first) = targets.first() {
                target.northbound.clone_from(&first.plan().newer_switches);
            }
            targets.push(target);
        }
        // The northbound write lets held zones in, and they must then find the bindings of their ports. Zones that are
        // served would instead delete the southbound rows of each switch that the northbound database lacks yet.
        if are_zones_held && !are_rules_last {
            targets.reverse();
        }
        Ok(Databases {
            targets,
            other,
            held,
            restored: Vec::new(),
        })
    }

    fn target(&self, database: IcDatabase) -> Option<&RestoreTarget> {
        let mut targets = self.targets.iter();
        targets.find(|it| it.backup().database == database)
    }

    /// Returns what the restore does to the zones.
    ///
    /// # Errors
    /// If not all members can read the rules that it would store.
    pub async fn preview(&mut self, query: &ViewQuery) -> anyhow::Result<Preview> {
        let mut preview = None;
        for target in &mut self.targets {
            preview = target
                .preview(query, self.held.is_some())
                .await?
                .or(preview);
        }
        let mut preview = preview.unwrap_or_default();
        let losses = self
            .missing_warnings()
            .into_iter()
            .chain(self.port_warning());
        preview.effects.harms.splice(..0, losses);
        Ok(preview)
    }

    fn missing_warnings(&self) -> Vec<String> {
        let both = self.held.as_ref().zip(self.target(Northbound));
        both.map(|(held, target)| held.missing_warnings(&target.plan().wanted))
            .unwrap_or_default()
    }

    /// Returns the warning about the zones that the restore may leave held back, and that do not show their switches.
    pub fn opaque_warning(&self) -> Option<String> {
        self.held
            .as_ref()?
            .opaque_warning(self.target(Northbound)?.backup(), false)
    }

    fn port_warning(&self) -> Option<String> {
        // The ports that are kept also keep their bindings.
        let northbound = self.target(Northbound).map(|it| &it.backup().version);
        let southbound = self.target(Southbound).map(|it| &it.plan().wanted);
        let other = self.other.as_ref();
        unbound_ports::warning(northbound.or(other)?, southbound.or(other))
    }

    /// Restores one database after the other, and prints the changes. Calls `before` before each attempt, with the data
    /// that the attempt replaces.
    pub async fn restore(
        &mut self,
        query: &ViewQuery,
        mut before: impl FnMut(IcDatabase, &Version) -> anyhow::Result<()>,
    ) -> anyhow::Result<()> {
        let mut others = "no other database was changed".to_owned();
        // A zone that is not held counts without end while the northbound counter is too low, and its writes would make
        // every attempt at the southbound database fail.
        if let [_, last] = &mut self.targets[..]
            && last.backup().database == Northbound
            && last
                .raise_counter(query)
                .await
                .context("nothing was restored")?
        {
            others = format!("only the counter of {} was corrected", last.database_name());
        }
        for target in &mut self.targets {
            let (database, name) = (target.backup().database, target.database_name());
            let former = target.present().clone();
            let changes = restore_one(target, query, |present| before(database, present)).await;
            program::print(&changes.with_context(|| format!("{name} ({others})"))?);
            others = format!("{name} was restored");
            self.restored.push(database);
            let ports = restored_ports::between(Some(&former), &target.plan().wanted);
            if !ports.is_empty() {
                report_restored_ports(&query.servers, &ports).await;
            }
        }
        Ok(())
    }

    /// Warns of the zones that are still held back after the restore, unless `announced` has said so. Ends with what a
    /// zone needs that returns later.
    pub async fn warn_of_held_zones(&self, query: &ViewQuery, announced: &[String]) {
        let target = self.target(Northbound);
        let Some(target) = target.filter(|it| hold_mark::value(it.present()).is_some()) else {
            return;
        };
        let (backup, wanted) = (target.backup(), &target.plan().wanted);
        let warnings = held_zones::warnings_after(query, backup, wanted).await;
        for warning in warnings.iter().filter(|it| !announced.contains(it)) {
            program::notice(&format!("warning: {warning}"));
        }
        if let Some(note) = self.closing_note() {
            program::print(&format!("{note}\n"));
        }
    }

    /// See [`held_zones::closing_note`].
    pub fn closing_note(&self) -> Option<String> {
        let target = self.target(Northbound).filter(|_| self.held.is_some())?;
        held_zones::closing_note(target.backup(), &target.plan().wanted)
    }
}

/// Fetches the database of each backup, in their order. With a single backup, also returns the rows of the other
/// database, if it answers.
async fn fetch_all(
    backups: Vec<BackupFile>,
    source: Source,
    query: &ViewQuery,
) -> anyhow::Result<(Vec<(BackupFile, Export)>, Option<Version>)> {
    let mut backups = backups.into_iter();
    let Some(first) = backups.next() else {
        return Ok((Vec::new(), None));
    };
    let read = async |server| download(server, Purpose::Update, query.limit).await;
    let checked = |export: Export| {
        if source != Source::OtherCluster {
            export.check_unfiltered().context("nothing was changed")?;
        }
        anyhow::Ok(export)
    };
    let search = search_other(query, first.database);
    let leader = query.connect(first.database, LeaderRequirement::Leader);
    let live = checked(read(leader.await?).await?)?;
    let mut fetched = vec![(first, live)];
    let Some(second) = backups.next() else {
        return Ok((fetched, other_rows(search, query.limit).await));
    };
    let found = search.read(LeaderRequirement::Leader, read).await;
    fetched.push((second, checked(found.context(NoLeader)??)?));
    Ok((fetched, None))
}

/// Returns whether both databases are restored, and the rules of the backup would keep this command from writing.
fn shut_out_caller(fetched: &[(BackupFile, Export)]) -> bool {
    let [_, (southbound, _)] = fetched else {
        return false;
    };
    let rules = rules_of(&southbound.version);
    let mut reports = fetched.iter().filter_map(|(_, live)| live.access.clone());
    rules.mode() == Mode::Enforce && reports.any(|access| !caller_of(access).is_operator(&rules))
}
