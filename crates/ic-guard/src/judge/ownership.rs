//! Which rows a zone may change.

use std::cell::OnceCell;
use std::collections::{BTreeSet, HashMap, HashSet};

use ovsdb::{TableId, Uuid};
use ovsdb_engine::{Proposed, Row, RowChange, Version};

use super::Author;
use super::cells::{Cells, zone_name};
use super::violation::Violation;
use crate::rules::Rules;

/// The columns of the global rows that `ovn-ic` and `--wait=sb` write.
const COUNTERS: &[&str] = &["nb_ic_cfg", "sb_ic_cfg"];
const ZONE: &str = "availability_zone";
/// The columns that name a row in messages. The first one with a value is used.
const NAME_COLUMNS: [&str; 5] = ["name", "ip_prefix", "logical_port", "ip", "transit_switch"];

/// The zone whose row a client may not change. `None` if the row belongs to no zone.
type Owner<'a> = Option<&'a str>;

/// The rights of a client that is not an operator.
struct Rights<'a> {
    proposed: Proposed<'a>,
    rules: &'a Rules,
    zones: &'a BTreeSet<String>,
    author: Author<'a>,
    /// The ports of transit routers that have a chassis. They are collected only if the binding of a transit router's
    /// port is modified by another zone.
    bound_router_ports: OnceCell<HashSet<&'a str>>,
    /// The encapsulations of other zones' gateways, or the ports of switches that the client may not write. They are
    /// collected only for a transaction that modifies such a row or adds a reference to an existing one, which `ovn-ic`
    /// never does.
    foreign_parts: OnceCell<HashMap<Uuid, Owner<'a>>>,
}

/// Checks that a client with the rights of `zones` may make all changes of a transaction.
pub(super) fn check(
    proposed: Proposed<'_>,
    rules: &Rules,
    zones: &BTreeSet<String>,
    author: Author<'_>,
) -> Result<(), Violation> {
    let rights = Rights {
        proposed,
        rules,
        zones,
        author,
        bound_router_ports: OnceCell::new(),
        foreign_parts: OnceCell::new(),
    };
    proposed.changes().try_for_each(|(table, change)| {
        let checked = rights.check_row(table, change);
        checked.map_err(|owner| violation(proposed.before, table, change, owner))
    })
}

fn violation(version: &Version, table: TableId, change: &RowChange, owner: Owner<'_>) -> Violation {
    let old = change
        .old
        .as_deref()
        .map(|row| Cells::new(version, table, row));
    let table_name = &*version.schema().table(table).name;
    let present_owner = old.and_then(|old| match table_name {
        "Availability_Zone" => Some(old.text("name")),
        _ => zone_name(version, old.zone()),
    });
    let verb = match (&change.old, &change.new) {
        (None, _) => crate::row_action::INSERT,
        (_, None) => "delete",
        _ if present_owner.is_some() && present_owner != owner => Violation::TIE,
        _ => "update",
    };
    let row = change.old.as_deref().or(change.new.as_deref());
    let name = row.and_then(|row| {
        let names = NAME_COLUMNS.map(|column| Cells::new(version, table, row).text(column));
        names.into_iter().find(|name| !name.is_empty())
    });
    Violation::of_row(verb, table_name, name.unwrap_or_default(), owner)
}

impl<'a> Rights<'a> {
    fn check_row(&self, table: TableId, change: &'a RowChange) -> Result<(), Owner<'a>> {
        let Proposed { before, after, .. } = self.proposed;
        let cells = |row: &'a Row| Cells::new(before, table, row);
        let (old, new) = (
            change.old.as_deref().map(cells),
            change.new.as_deref().map(cells),
        );
        let update = old.zip(new);
        let changes_only =
            |columns: &[&str]| update.is_some_and(|(old, new)| old.differs_only_in(new, columns));
        // Check both the old and the new row, or a zone could take a row over or give one away.
        let states = || old.into_iter().chain(new);
        let check_names =
            |column| states().try_for_each(|row| self.check_zone(Some(row.text(column))));
        let check_zones = || {
            old.map_or(Ok(()), |old| self.check_zone(zone_name(before, old.zone())))?;
            new.map_or(Ok(()), |new| self.check_zone(zone_name(after, new.zone())))
        };
        match &*before.schema().table(table).name {
            "Availability_Zone" => check_names("name"),
            "Route" | "Address_Set" => check_zones(),
            "Gateway" => check_zones().and_then(|()| self.check_added_parts(old, new, "encaps")),
            "Port_Binding" if update.is_some_and(|(old, new)| self.is_shared_work(old, new)) => {
                Ok(())
            }
            "Port_Binding" => {
                check_zones().and_then(|()| self.check_added_parts(old, new, "encap"))
            }
            "Service_Monitor" => {
                let is_target =
                    |row: Cells<'_>| self.zones.contains(row.text("target_availability_zone"));
                // `ovn-ic` looks up a health check without its source zone. So all zones that check a backend, and a
                // source zone that was renamed, write their options to the same row. Discarding that change would not
                // help: after a commit, `ovn-ic` sends nothing until it has seen an update.
                let shared: &[&str] = if old.is_some_and(is_target) {
                    &["options", "status"]
                } else {
                    &["options"]
                };
                if !self.zones.is_empty() && changes_only(shared) {
                    Ok(())
                } else {
                    check_names("source_availability_zone")
                }
            }
            _ if self.zones.is_empty() => Err(None),
            // These rows exist only while they are referenced, so the referring row is judged instead.
            "Encap" | "Transit_Switch_Port" if update.is_none() => Ok(()),
            "Encap" | "Transit_Switch_Port" => self.check_part(change.uuid),
            // Every `ovn-ic` keeps these rows in sync with the northbound database.
            "Datapath_Binding" => Ok(()),
            // The global row holds the rules, so it already exists and no client needs to insert it.
            "IC_SB_Global" | "IC_NB_Global" if changes_only(COUNTERS) => Ok(()),
            "Transit_Switch" if states().all(|it| self.may_write_switch(it)) => {
                self.check_added_parts(old, new, "ports")
            }
            // A table from a later OVN release, whose rows identify their zone by reference or by name.
            _ if before.schema().table(table).find(ZONE).is_some() => {
                if states().any(|it| !it.text(ZONE).is_empty()) {
                    check_names(ZONE)
                } else {
                    check_zones()
                }
            }
            _ => Err(None),
        }
    }

    fn check_zone(&self, zone: Owner<'a>) -> Result<(), Owner<'a>> {
        if zone.is_some_and(|zone| self.zones.contains(zone)) {
            Ok(())
        } else {
            Err(zone)
        }
    }

    fn may_write_switch(&self, switch: Cells<'_>) -> bool {
        let mut rules = self.zones.iter().filter_map(|it| self.rules.rule_of(it));
        rules.any(|rule| rule.may_write_switch(switch.text("name")))
    }

    /// Returns whether any zone may make this change to a port binding.
    fn is_shared_work(&self, old: Cells<'_>, new: Cells<'_>) -> bool {
        // Allow the server to remove the weak reference. Otherwise one zone could keep another from replacing its
        // encapsulation.
        let after = self.proposed.after;
        let encaps = after.schema().find("Encap");
        let is_gone = |encap| encaps.is_some_and(|table| after.row(table, &encap).is_none());
        let has_lost_encap = new.value("encap").is_empty()
            && old.references("encap").any(is_gone)
            && old.differs_only_in(new, &["encap"]);
        !self.zones.is_empty() && (has_lost_encap || self.is_work_of_lock_owner(old, new))
    }

    /// Returns whether the owner of the lock updates the binding of a port without a chassis. It keeps those in sync
    /// with their northbound rows, whichever zone created them.
    fn is_work_of_lock_owner(&self, old: Cells<'_>, new: Cells<'_>) -> bool {
        if !self.author.owns_lock || !new.text("gateway").is_empty() {
            return false;
        }
        match old.text("type") {
            // The port of a zone's router has the same type, but names that router.
            "transit-switch-port" => {
                old.value("external_ids").map_value("router-id").is_none()
                    && old.differs_only_in(new, &["address", "gateway"])
            }
            "transit-router-port" => {
                old.differs_only_in(new, &["address"])
                    && !self.may_have_chassis(old.text("logical_port"))
            }
            _ => false,
        }
    }

    /// Returns whether a transit router's port may be bound to a zone. Its binding does not repeat the chassis, so only
    /// the northbound database tells.
    fn may_have_chassis(&self, port: &str) -> bool {
        let Some(northbound) = self.author.northbound else {
            return true;
        };
        let bound = self.bound_router_ports.get_or_init(|| {
            let ports = Cells::all(northbound, "Transit_Router_Port");
            let bound = ports.filter(|port| !port.text("chassis").is_empty());
            bound.map(|port| port.text("name")).collect()
        });
        bound.contains(port)
    }

    /// Checks that a row gains no reference to a child row of another owner, which would keep that row from being
    /// garbage-collected.
    fn check_added_parts(
        &self,
        old: Option<Cells<'a>>,
        new: Option<Cells<'a>>,
        column: &str,
    ) -> Result<(), Owner<'a>> {
        let before = self.proposed.before;
        let tables = ["Encap", "Transit_Switch_Port"].map(|name| before.schema().find(name));
        let existed = |part: &Uuid| {
            tables
                .iter()
                .flatten()
                .any(|it| before.row(*it, part).is_some())
        };
        let had: BTreeSet<Uuid> = old.iter().flat_map(|old| old.references(column)).collect();
        let parts = new.iter().flat_map(|new| new.references(column));
        let mut added = parts.filter(|part| !had.contains(part) && existed(part));
        added.try_for_each(|part| self.check_part(part))
    }

    fn check_part(&self, part: Uuid) -> Result<(), Owner<'a>> {
        let foreign = self.foreign_parts.get_or_init(|| self.find_foreign_parts());
        foreign.get(&part).map_or(Ok(()), |owner| Err(*owner))
    }

    fn find_foreign_parts(&self) -> HashMap<Uuid, Owner<'a>> {
        let before = self.proposed.before;
        let mut parts = HashMap::new();
        for gateway in Cells::all(before, "Gateway") {
            if let Err(owner) = self.check_zone(zone_name(before, gateway.zone())) {
                parts.extend(gateway.references("encaps").map(|encap| (encap, owner)));
            }
        }
        for switch in Cells::all(before, "Transit_Switch").filter(|it| !self.may_write_switch(*it))
        {
            parts.extend(switch.references("ports").map(|port| (port, None)));
        }
        parts
    }
}
