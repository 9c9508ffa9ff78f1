//! Describes a forbidden action for error messages.

use std::collections::BTreeSet;
use std::net::IpAddr;

use crate::mark::MAX_STORED_ROUTES;
use crate::row_action;
use crate::rules::typed::MAX_NAME;

/// Maximum number of a client's zones that an error names.
const MAX_NAMED_ZONES: usize = 5;

const FOR_OPERATORS: &str = "only an operator may: do it on the server's host, or add this host with `ovn-ic-db guard operator`";
const FOR_OWNER: &str = "correct this cluster's zone name (NB_Global.name, az-name in Kube-OVN), or, if the host belongs to that zone, add it with `ovn-ic-db guard zone`";
const FOR_UNKNOWN: &str = "add the host with `ovn-ic-db guard zone` or `ovn-ic-db guard operator`";
const FOR_SWITCHES: &str =
    "do it on the server's host, or allow the name with `ovn-ic-db guard zone --add-switches`";

/// Something that the rules do not allow.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Violation {
    /// What the client has tried, such as `delete Route 10.1.0.0/24 of zone az1`.
    pub what: String,
    /// The table of the row; `None` for a request that is not a transaction.
    pub table: Option<String>,
    /// The zone that the row belongs to; `None` if it belongs to none.
    pub owner: Option<String>,
    remedy: &'static str,
}

fn shortened(name: &str) -> String {
    ovsdb_util::text::shortened(name, MAX_NAME).into_owned()
}

impl Violation {
    /// The verb for a change that would assign the client's own row to another zone, or link it to another zone's child
    /// row.
    pub(super) const TIE: &str = "tie";

    /// Creates the violation for a request that is not a transaction.
    pub fn of_request(what: &str) -> Violation {
        Violation {
            what: what.to_owned(),
            table: None,
            owner: None,
            remedy: FOR_OPERATORS,
        }
    }

    pub(super) fn of_row(verb: &str, table: &str, name: &str, owner: Option<&str>) -> Violation {
        let (table, owner) = (shortened(table), owner.map(shortened));
        let mut what = row_action::describe(verb, &table, &shortened(name));
        match &owner {
            Some(owner) if verb == Violation::TIE => what += &format!(" to zone {owner}"),
            Some(owner) if table != "Availability_Zone" => what += &format!(" of zone {owner}"),
            _ => {}
        }
        let remedy = match owner {
            Some(_) => FOR_OWNER,
            None if table.starts_with("Transit_Switch") => FOR_SWITCHES,
            None => FOR_OPERATORS,
        };
        Violation {
            what,
            table: Some(table),
            owner,
            remedy,
        }
    }

    pub(super) fn of_value(what: String, table: &str, remedy: &'static str) -> Violation {
        let (table, owner) = (Some(shortened(table)), None);
        Violation {
            what,
            table,
            owner,
            remedy,
        }
    }

    pub(super) fn if_too_many_routes(zone: &str, routes: usize) -> Option<Violation> {
        (routes > MAX_STORED_ROUTES).then(|| {
            let zone = shortened(zone);
            let what = format!(
                "store {routes} routes of zone {zone}, as the limit is {MAX_STORED_ROUTES}"
            );
            Violation::of_value(what, "Route", "advertise fewer routes")
        })
    }

    /// Returns the `details` of the error for a client that has the rights of these zones. They appear in its log.
    pub fn details(&self, host: IpAddr, zones: &BTreeSet<String>) -> String {
        let names = zones.iter().take(MAX_NAMED_ZONES);
        let names: Vec<String> = names.map(|name| shortened(name)).collect();
        let (who, remedy) = match zones.len() {
            0 => ("in no rule".to_owned(), FOR_UNKNOWN),
            1 => (format!("zone {}", names[0]), self.remedy),
            2..=MAX_NAMED_ZONES => (format!("zones {}", names.join(", ")), self.remedy),
            _ => (format!("zones {}, ...", names.join(", ")), self.remedy),
        };
        format!("guard: host {host} ({who}) may not {}; {remedy}", self.what)
    }
}
