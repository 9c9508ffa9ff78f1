//! Detects zones whose transactions keep being rejected, and names the value that conflicts with another row.
//!
//! An `ovn-ic` sends all its changes in one transaction. One row that cannot be written therefore blocks all others,
//! and one successful transaction shows that the problem is over.

use std::time::Duration;

use ic_paths::findings::duplicate_routes;
use ic_rows::contents::Contents;
use ic_rows::row::RowId;
use ic_view::finding::{Issue, column_argument, key_of, shell_argument};
use ic_view::text::{Text, text};
use ic_view::view::{Command, Connection, FindingKind, Platform, Subject, Timestamp, Zone};

use super::disconnected_zones;
use crate::reports::clients::{RejectedSession, Rejection};
use crate::sessions::zone_list::ZoneList;
use crate::time::Time;

/// Rejections count when the first one is this old. Zones that race for a tunnel key succeed sooner.
const MIN_AGE: Duration = Duration::from_secs(8);

/// Rejections count only if the transaction was repeated for this time.
const MIN_DURATION: Duration = Duration::from_secs(2);

/// Bounds for the pause after which an `ovn-ic` is assumed to have stopped retrying. It retries a transaction whenever
/// it wakes up, which by default its probes cause every 5 s.
const MIN_PAUSE: Duration = Duration::from_secs(15);
const MAX_PAUSE: Duration = Duration::from_secs(150);

/// Maximum number of characters of an error's text in a finding.
const MAX_DETAILS: usize = 300;

/// A unique index violation, parsed from the error's details.
#[derive(Debug, PartialEq, Eq)]
struct Duplicate<'a> {
    table: &'a str,
    /// The values as a list in English: `geneve and "192.0.2.1"`.
    values: &'a str,
    /// The index's columns, in the same format.
    columns: &'a str,
    /// The row that has the values already. `None` if the transaction inserts both.
    holder: Option<RowId>,
}

impl Duplicate<'_> {
    /// Parses the error text of this server and of `ovsdb-server`. Returns `None` for any other text.
    fn parse(details: &str) -> Option<Duplicate<'_>> {
        let rest = details.strip_prefix("Transaction causes multiple rows in \"")?;
        let (table, rest) = rest.split_once("\" table to have identical values (")?;
        // Split from the right: the values may contain anything, but the text after them cannot.
        let (values, rest) = rest.rsplit_once(") for index on column")?;
        let (columns, rows) = rest.split_once(".  ")?;
        let holder = rows.split(" row, with UUID ").find_map(|row| {
            let (uuid, _) = row.split_once(", existed in the database")?;
            Some(uuid::Uuid::parse_str(uuid).ok()?.as_u128())
        });
        Some(Duplicate {
            table,
            values,
            columns: columns.trim_start_matches('s').trim(),
            holder,
        })
    }

    /// Returns the prefix of a route, or `None` if no value is one. Only the next hop follows it in the index.
    fn prefix(&self) -> Option<&str> {
        let mut values = self.values.rsplit('"');
        values.find(|it| it.contains('/') && ic_addresses::route_prefix(it).is_some())
    }

    /// Returns the last of the values, without the quotes and escapes of JSON.
    fn last_value(&self) -> String {
        let values = self.values;
        // Only the quote that opens a string follows no backslash.
        let mut quotes = values
            .strip_suffix('"')
            .unwrap_or_default()
            .rmatch_indices('"');
        let start = quotes.find(|(at, _)| !values[..*at].ends_with('\\'));
        let string = start.and_then(|(at, _)| serde_json::from_str(&values[at..]).ok());
        string.unwrap_or_else(|| values.rsplit(" and ").next().unwrap_or(values).to_owned())
    }
}

/// Returns whether the client is still retrying its transaction.
pub fn is_current(now: Timestamp, rejection: &Rejection) -> bool {
    let duration = rejection.last.saturating_sub(rejection.first);
    let usual = Duration::from_millis(duration / rejection.count.saturating_sub(1).max(1));
    let pause = usual.saturating_mul(3).clamp(MIN_PAUSE, MAX_PAUSE);
    now.since(rejection.last) <= pause
}

/// Returns the finding about a session whose transactions are rejected, or `None` if that has not lasted long enough.
pub fn issue(session: &RejectedSession, zones: &ZoneList, contents: &Contents) -> Option<Issue> {
    let rejection = &session.rejection;
    if rejection.last.since(rejection.first) < MIN_DURATION {
        return None;
    }
    let zone = zones.iter().find(|zone| zone.name == session.zone);
    let duplicate = Duplicate::parse(&rejection.details);
    let mut issue = match (zone, &duplicate) {
        (Some(zone), Some(duplicate)) if duplicate.table == "Route" => too_old(zone, duplicate),
        _ => rejected(session, zone),
    };
    if let Some(duplicate) = duplicate.filter(|_| issue.kind == FindingKind::WritesRejected) {
        explain(&mut issue, session, &duplicate, zones, contents);
    }
    if session.owns_lock {
        issue.effect = text!(
            "New transit switches get no datapath, because this ovn-ic holds the \
                `ovn_ic_sb` lock, which is needed to create datapaths."
        );
        let switches = contents.switches_without_datapath().into_iter();
        issue.subjects.extend(switches.map(Subject::Switch));
    }
    issue.grace = MIN_AGE;
    issue.since = Some(rejection.first);
    Some(issue)
}

fn rejected(session: &RejectedSession, zone: Option<&Zone>) -> Issue {
    let what = text!("The {} database rejects ", session.side.word());
    let what = match session.zone.as_str() {
        "" => text!("{}writes from {:address}", what, session.host),
        name => text!("{}writes from {:name}", what, name),
    };
    let mut error = format!("{}: {}", session.rejection.error, session.rejection.details);
    crate::wording::shorten(&mut error, MAX_DETAILS);
    let remedy = text!("{} {:name}", advice(&error), error);
    let kind = FindingKind::WritesRejected;
    let mut issue = match zone {
        Some(zone) => disconnected_zones::issue(kind, "rejected", zone, what, remedy),
        // The zone is not registered, because even its first transaction was rejected.
        None if !session.zone.is_empty() => {
            let key = key_of("rejected", &session.zone);
            let mut issue = Issue::critical(kind, key, what, remedy);
            issue.subjects = vec![Subject::Zone(session.zone.clone())];
            issue
        }
        None => {
            // An IPv6 address has colons, which a key must not have.
            let host = session
                .host
                .replace(|c: char| !c.is_ascii_alphanumeric(), ".");
            let key = format!("rejected-from-{host}");
            Issue::critical(kind, key, what, remedy)
        }
    };
    issue.effect = Text::from("None of this zone's changes reach the other zones.");
    let Rejection {
        count, first, last, ..
    } = session.rejection;
    issue.evidence = match count.saturating_mul(1000) / last.saturating_sub(first).max(1) {
        0..10 => text!(
            "Every transaction from the ovn-ic at {:address} fails.",
            session.host
        ),
        rate => text!(
            "Every transaction from the ovn-ic at {:address} fails, {} times a second.",
            session.host,
            ic_view::format::count(rate)
        ),
    };
    let at = match session.zone.as_str() {
        "" => &session.host,
        name => name,
    };
    let platform = zone.map(|zone| zone.platform).unwrap_or_default();
    issue.commands = platform.ovn_ic_log(at);
    issue
}

/// Returns the advice for an error, worded so that the error text can follow.
fn advice(error: &str) -> Text {
    if error.starts_with("unknown column") || error.contains("No table named") {
        text!(
            "The zone's `ovn-ic` is newer than the schema. On all nodes, unset `OVN_IC_DB_SCHEMA` and \
             `OVN_IC_DB_SCHEMA_UPGRADE`, or upgrade ovn-ic-db if the schema is already its newest. \
             The writes fail with this error:"
        )
    } else if error.contains("is not one of the allowed values") {
        text!(
            "The zone's `ovn-ic` writes a value that this schema does not allow. Stop using that \
             value in the zone, or set `OVN_IC_DB_SCHEMA` on all nodes to a release that allows \
             it and works with the other zones. The writes fail with this error:"
        )
    } else {
        text!("Fix the cause of this error, which the zone's `ovn-ic` also logs:")
    }
}

/// Adds to a finding which value is used twice, which row has it, and what to change.
fn explain(
    issue: &mut Issue,
    session: &RejectedSession,
    duplicate: &Duplicate,
    zones: &ZoneList,
    contents: &Contents,
) {
    let value = duplicate.last_value();
    let value = value.as_str();
    let (holder, gateway) = holder(duplicate, zones, contents);
    let (noun, advice) = match (duplicate.table, duplicate.columns) {
        ("Encap", _) => (
            Some(": the tunnel address "),
            "Give the zone's gateway a unique tunnel address, or make another node the gateway.",
        ),
        ("Gateway", _) => (
            Some(": the chassis name "),
            "Give the zone's gateway a unique system-id.",
        ),
        ("Port_Binding", "\"logical_port\"") => (
            Some(": the port name "),
            "Give the zone's transit switch port a name that no other zone uses.",
        ),
        ("Route", _) => (
            None,
            "If the zone routes this prefix to two next hops, remove one next hop.",
        ),
        _ => (None, "Change one of the two conflicting rows."),
    };
    issue.details.push(duplicate.values.to_owned());
    // OVN 26.03 writes the zone's row with its gateway, so the zone may not be registered.
    if !session.zone.is_empty() {
        let zone: Option<&Zone> = zones.iter().find(|zone| zone.name == session.zone);
        let platform: Platform = zone.map(|zone| zone.platform).unwrap_or_default();
        let commands = gateway_commands(duplicate.table, value).into_iter();
        let commands = commands.map(|line| Command::new(&session.zone, line));
        issue.commands.extend(platform.commands([], commands));
    }
    if let Some(noun) = noun {
        let what = text!("{}{}{:name}", issue.what, noun, value);
        issue.what = text!("{} is taken", what);
    }
    let rule = text!(
        "Only one row of the {:name} table can have {:name} as its {:name}",
        duplicate.table,
        duplicate.values,
        duplicate.columns
    );
    let rule = match (holder, gateway, duplicate.holder) {
        (Some(zone), Some(gateway), _) => {
            let text = text!("{}, and the gateway {:name}", rule, gateway);
            text!("{} of {:name}", text, zone.name)
        }
        (Some(zone), ..) => text!("{}, and a row of {:name}", rule, zone.name),
        (None, _, Some(id)) => text!("{}{}", rule, format!(", and the row {:08x}", id >> 96)),
        (None, _, None) => text!("{}, and another row of the same transaction", rule),
    };
    issue.remedy = text!("{} {} already uses it.", advice, rule);
    let is_left_over =
        |it: &&Zone| it.name != session.zone && matches!(it.connection, Connection::Gone { .. });
    if let Some(holder) = holder.filter(is_left_over) {
        issue.remedy = text!(
            "If {:name} was decommissioned, or is left over from renaming this zone, remove that old zone. Otherwise: {}",
            holder.name,
            issue.remedy
        );
        let remove = format!("ovn-ic-db zone remove {}", shell_argument(&holder.name));
        issue.commands.insert(0, Command::new("", remove));
    }
}

/// Returns the commands that change the conflicting value on a plain OVN gateway.
fn gateway_commands(table: &str, value: &str) -> Vec<String> {
    let set = "ovs-vsctl set Open_vSwitch . external_ids";
    // Otherwise the router's ports would stay bound to the old name, which now means another zone's gateway.
    let rebind = |table: &str| {
        let old = column_argument("chassis_name", value);
        let find = format!("ovn-nbctl --bare --columns=_uuid find {table} {old}");
        format!("for row in $({find}); do ovn-nbctl set {table} $row chassis_name=NEW-ID; done")
    };
    match table {
        "Encap" => vec![format!("{set}:ovn-encap-ip=ADDRESS  # on its gateway")],
        "Gateway" => vec![
            "systemctl stop ovn-controller  # on its gateway".to_owned(),
            format!("{set}:system-id=NEW-ID  # also in /etc/openvswitch/system-id.conf"),
            "systemctl start ovn-controller".to_owned(),
            rebind("Gateway_Chassis"),
            rebind("HA_Chassis"),
        ],
        _ => Vec::new(),
    }
}

/// Returns the zone that already has the values, and the gateway if they belong to one.
fn holder<'a>(
    duplicate: &Duplicate,
    zones: &'a ZoneList,
    contents: &Contents,
) -> (Option<&'a Zone>, Option<&'a str>) {
    let Some(id) = duplicate.holder else {
        return (None, None);
    };
    let value = duplicate.last_value();
    let value = value.as_str();
    let gateways = zones.iter();
    let mut gateways = gateways.flat_map(|zone| zone.gateways.iter().map(move |it| (zone, it)));
    let found = gateways.find(|(_, gateway)| match duplicate.table {
        "Encap" => gateway.addresses.iter().any(|address| address == value),
        "Gateway" => gateway.chassis == value,
        _ => false,
    });
    if let Some((zone, gateway)) = found {
        return (Some(zone), Some(&gateway.host));
    }
    let name = contents.zone_of(id).map(|(_, name)| name);
    (zones.iter().find(|it| Some(&*it.name) == name), None)
}

fn too_old(zone: &Zone, duplicate: &Duplicate) -> Issue {
    let mut issue = super::rejections::too_old(zone);
    issue.effect = Text::from("None of this zone's changes reach the other zones.");
    issue.evidence = text!(
        "The client writes duplicate routes. The Route table allows {:name} only once.",
        duplicate.values
    );
    if let Some(prefix) = duplicate.prefix() {
        let prefixes = [prefix.to_owned()];
        issue.remedy = duplicate_routes::remedy(&prefixes);
        issue.commands = duplicate_routes::commands(zone.platform, &zone.name, &prefixes);
    }
    issue
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_cannot_pass_for_the_rest_of_the_text() {
        let values =
            r#""a) for index on column \"b\".  First row, with UUID 7, existed in the database""#;
        let details = format!(
            "Transaction causes multiple rows in \"Gateway\" table to have identical values ({values}) for index on \
             column \"name\".  First row, with UUID 00000000-0000-0000-0000-000000000001, was inserted by this \
             transaction.  Second row, with UUID 00000000-0000-0000-0000-00000000002a, existed in the database before \
             this transaction and was not modified by the transaction."
        );
        let expected = Duplicate {
            table: "Gateway",
            values,
            columns: "\"name\"",
            holder: Some(42),
        };
        assert_eq!(
            expected.last_value(),
            r#"a) for index on column "b".  First row, with UUID 7, existed in the database"#
        );
        assert_eq!(Duplicate::parse(&details), Some(expected));
        assert_eq!(Duplicate::parse(&details[..60]), None);
    }
}
