//! Plans the changes to generated transit switches: turns the existing rows and the settings into a northbound
//! transaction. This module does not access the database itself.
//!
//! Each plan contains `wait` operations (RFC 7047 5.2.6). If a client has changed one of the rows meanwhile, the
//! transaction fails as a whole, and the caller makes a new plan.

use std::collections::{BTreeMap, BTreeSet};

use ic_guard::judge::protection;
pub use ic_rows::switches::generated_uuid;
use ic_schemas::IcDatabase;
use ic_settings::switches::{DesiredSwitches, Families, MAX_SWITCHES};
use ovsdb_net::client::quoted;

/// Mark of generated switches in `external_ids`. Only marked switches are deleted, and Kube-OVN controllers since
/// v1.15.3 ignore all others.
const VENDOR: (&str, &str) = ("vendor", "kube-ovn");
/// The `external_ids` key that holds the subnet for the routers attached to a switch.
const SUBNET: &str = "subnet";
const KEPT_FOR_OTHERS: &str = "keeping transit switches beyond TS_NUM: another member has a higher TS_NUM, announces none, or is not connected";

/// The columns of a `Transit_Switch` row that a plan needs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TransitSwitch {
    /// The `_uuid` of the row as text.
    pub uuid: String,
    pub name: String,
    pub external_ids: BTreeMap<String, String>,
}

impl TransitSwitch {
    fn has_vendor_mark(&self) -> bool {
        self.external_ids.get(VENDOR.0).map(String::as_str) == Some(VENDOR.1)
    }

    fn is_protected(&self) -> bool {
        let value = self.external_ids.get(protection::KEY);
        value.is_some_and(|value| protection::is_protecting(value))
    }

    /// Returns the number of a generated switch, or `None` if its name and subnet do not match any number.
    fn generated_number(&self) -> Option<u32> {
        let subnet = self.external_ids.get(SUBNET)?;
        let number = number_of(&self.name).filter(|number| *number < MAX_SWITCHES)?;
        let families = [Families::V4, Families::V6, Families::Dual];
        let generated = families.iter().any(|its| its.subnet(number) == *subnet);
        generated.then_some(number)
    }

    /// Returns whether a plan would create exactly this row, with the settings `wanted` or with any `TS_NUM`.
    pub fn is_generated_by(&self, wanted: &DesiredSwitches) -> bool {
        let Some(subnet) = self.external_ids.get(SUBNET) else {
            return false;
        };
        let by_number = self.generated_number().is_some();
        let by_name = matches!(wanted, DesiredSwitches::One { name, subnet: its, .. }
            if *name == self.name && its == subnet);
        self.has_vendor_mark() && self.external_ids.len() == 2 && (by_number || by_name)
    }
}

/// The operations that turn the existing switches into the desired ones.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct SwitchPlan {
    /// The operations as JSON texts. Empty if nothing has to change.
    pub operations: Vec<String>,
    /// One line for the log per changed switch.
    pub log_lines: Vec<String>,
    /// The lines for the log that say why switches beyond `TS_NUM` are kept.
    pub reasons_to_keep: BTreeSet<String>,
    /// The numbers and names of the switches beyond `TS_NUM` that are kept for other members.
    pub kept_for_others: Vec<(u32, String)>,
}

impl SwitchPlan {
    /// Returns the `params` of the `transact` request (RFC 7047 4.1.3).
    pub fn params(&self) -> String {
        let database = IcDatabase::Northbound.database();
        format!("[\"{database}\",{}]", self.operations.join(","))
    }

    fn add(&mut self, name: &str, subnet: &str, present: &[TransitSwitch]) {
        // Kube-OVN rebuilds its zone if the order of the switches changes, and that order depends on their UUIDs.
        // Derive the UUID from the name, so that a server that has lost its files recreates the same ones. A renamed
        // switch may still be using that UUID.
        let uuid = generated_uuid(name).to_string();
        let uuid = if present.iter().any(|switch| switch.uuid == uuid) {
            String::new()
        } else {
            format!(r#""uuid":"{uuid}","#)
        };
        let name = quoted(name);
        self.operations.push(format!(
            r#"{{"op":"wait","table":"Transit_Switch","timeout":0,"where":[["name","==",{name}]],"columns":["name"],"until":"==","rows":[]}}"#
        ));
        let ids = map([(SUBNET, subnet), VENDOR]);
        self.operations.push(format!(
            r#"{{"op":"insert","table":"Transit_Switch",{uuid}"row":{{"name":{name},"external_ids":{ids}}}}}"#
        ));
        self.log_lines
            .push(format!("created transit switch {name}, subnet {subnet}"));
    }

    /// Adds a `wait` that fails if the row has changed.
    fn guard(&mut self, switch: &TransitSwitch) {
        let ids = map(switch
            .external_ids
            .iter()
            .map(|(key, value)| (key.as_str(), value.as_str())));
        self.operations.push(format!(
            r#"{{"op":"wait","table":"Transit_Switch","timeout":0,"where":{},"columns":["name","external_ids"],"until":"==","rows":[{{"name":{},"external_ids":{ids}}}]}}"#,
            row(switch),
            quoted(&switch.name),
        ));
    }

    fn set_subnet(&mut self, switch: &TransitSwitch, subnet: &str) {
        self.guard(switch);
        let key = quoted(SUBNET);
        let pair = map([(SUBNET, subnet)]);
        // An insert does not replace the value of an existing key.
        self.operations.push(format!(
            r#"{{"op":"mutate","table":"Transit_Switch","where":{},"mutations":[["external_ids","delete",["set",[{key}]]],["external_ids","insert",{pair}]]}}"#,
            row(switch),
        ));
        self.log_lines.push(format!(
            "set the subnet of transit switch {} to {subnet}",
            quoted(&switch.name)
        ));
    }

    fn mark(&mut self, switch: &TransitSwitch) {
        self.guard(switch);
        let pair = map([VENDOR]);
        self.operations.push(format!(
            r#"{{"op":"mutate","table":"Transit_Switch","where":{},"mutations":[["external_ids","insert",{pair}]]}}"#,
            row(switch),
        ));
        let (key, value) = VENDOR;
        self.log_lines.push(format!(
            "marked transit switch {} with {key}={value}",
            quoted(&switch.name)
        ));
    }

    fn delete(&mut self, switch: &TransitSwitch) {
        self.guard(switch);
        self.operations.push(format!(
            r#"{{"op":"delete","table":"Transit_Switch","where":{}}}"#,
            row(switch),
        ));
        self.log_lines
            .push(format!("deleted transit switch {}", quoted(&switch.name)));
    }
}

/// Plans to mark the switches that earlier versions of Kube-OVN created without a mark.
///
/// They are recognized by name and subnet. Because an administrator may have chosen the same values, a switch is not
/// marked if `TS_NUM` would then delete it.
pub fn plan_marks(wanted: &DesiredSwitches, present: &[TransitSwitch]) -> SwitchPlan {
    let limit = match wanted {
        DesiredSwitches::Number { count, .. } => *count,
        DesiredSwitches::One { .. } | DesiredSwitches::Nothing => MAX_SWITCHES,
    };
    let mut plan = SwitchPlan::default();
    for switch in present {
        let generated = switch
            .generated_number()
            .is_some_and(|number| number < limit);
        if generated && !switch.external_ids.contains_key(VENDOR.0) {
            plan.mark(switch);
        }
    }
    plan
}

/// Plans the changes from the existing switches `present` to the desired ones. The first `kept` numbered switches are
/// not deleted, nor are protected ones.
pub fn plan(wanted: &DesiredSwitches, present: &[TransitSwitch], kept: u32) -> SwitchPlan {
    let mut plan = SwitchPlan::default();
    let of_name = |name: &str| present.iter().find(|switch| switch.name == name);
    match wanted {
        DesiredSwitches::Nothing => {}
        DesiredSwitches::One {
            name,
            subnet,
            explicit,
        } => match of_name(name) {
            None => plan.add(name, subnet, present),
            Some(switch) if *explicit && switch.external_ids.get(SUBNET) != Some(subnet) => {
                plan.set_subnet(switch, subnet);
            }
            Some(_) => {}
        },
        DesiredSwitches::Number { count, families } => {
            for i in 0..*count {
                let name = numbered_name(i);
                let subnet = families.subnet(i);
                match of_name(&name) {
                    None => plan.add(&name, &subnet, present),
                    // An existing subnet may have been chosen by an administrator, so only a missing one is set.
                    Some(switch)
                        if switch.has_vendor_mark()
                            && !switch.external_ids.contains_key(SUBNET) =>
                    {
                        plan.set_subnet(switch, &subnet);
                    }
                    Some(_) => {}
                }
            }
            let mut extra: Vec<(u32, &TransitSwitch)> = present
                .iter()
                .filter(|switch| switch.has_vendor_mark())
                .filter_map(|switch| Some((number_of(&switch.name)?, switch)))
                .filter(|(number, _)| number >= count)
                .collect();
            extra.sort_by_key(|(number, _)| std::cmp::Reverse(*number));
            for (number, switch) in extra {
                if switch.is_protected() {
                    plan.reasons_to_keep.insert(format!(
                        "keeping transit switch {} beyond TS_NUM: it is protected by external_ids:{}",
                        quoted(&switch.name),
                        protection::KEY
                    ));
                } else if number < kept {
                    plan.reasons_to_keep.insert(KEPT_FOR_OTHERS.to_owned());
                    plan.kept_for_others
                        .insert(0, (number, switch.name.clone()));
                } else {
                    plan.delete(switch)
                }
            }
        }
    }
    plan
}

/// Returns the name of switch number `i`: `ts`, `ts1`, `ts2`, ...
fn numbered_name(i: u32) -> String {
    match i {
        0 => "ts".to_owned(),
        i => format!("ts{i}"),
    }
}

/// Returns the number in a name of [`numbered_name`], or `None` for other names, such as `ts0` and `ts01`.
fn number_of(name: &str) -> Option<u32> {
    let digits = name.strip_prefix("ts")?;
    let number = if digits.is_empty() {
        0
    } else {
        digits.parse().ok()?
    };
    (numbered_name(number) == name).then_some(number)
}

fn row(switch: &TransitSwitch) -> String {
    format!(r#"[["_uuid","==",["uuid",{}]]]"#, quoted(&switch.uuid))
}

fn map<'a>(pairs: impl IntoIterator<Item = (&'a str, &'a str)>) -> String {
    let pairs: Vec<String> = pairs
        .into_iter()
        .map(|(key, value)| format!("[{},{}]", quoted(key), quoted(value)))
        .collect();
    format!("[\"map\",[{}]]", pairs.join(","))
}

#[cfg(test)]
mod tests;
