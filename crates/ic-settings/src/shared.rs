//! The settings that must be the same on all members of a cluster. `NODE_IPS` and the schema settings are reported
//! separately.

use std::collections::BTreeMap;

use ovsdb_server::admission::Plaintext;

use crate::Settings;
use crate::startup::Setting;
use crate::switches::{DesiredSwitches, Families};

impl Settings {
    /// Returns the effective values by variable, so that spellings and defaults do not matter. Settings without an effect
    /// on this node are left out. `given` has the settings as they were written.
    pub fn shared(&self, given: &[Setting]) -> BTreeMap<String, String> {
        let mut all = BTreeMap::new();
        let mut add = |name: &str, value: &dyn ToString| {
            all.insert(name.to_owned(), value.to_string());
        };
        add("OVN_IC_DB_HAND_OVER", &self.hand_over);
        add("OVN_IC_DB_PROTECT_ZONES", &self.protects_zones);
        add("ENABLE_SSL", &self.tls.is_some());
        if let Some(tls) = &self.tls {
            let refuses = tls.plaintext == Plaintext::Refuse;
            add(
                "OVN_IC_DB_PLAINTEXT",
                &if refuses { "refuse" } else { "allow" },
            );
            add("OVN_IC_DB_RAFT_TLS", &tls.cluster);
        }
        let is_numbered = matches!(self.transit_switches, DesiredSwitches::Number { .. });
        if given
            .iter()
            .any(|it| it.name == "TS_NUM" && it.source.is_some())
        {
            add("ENABLE_OVN_LEADER_CHECK", &is_numbered)
        } else {
            add("TS_NUM", &"unset")
        }
        match &self.transit_switches {
            DesiredSwitches::Number { count, families } => {
                add("TS_NUM", count);
                add("PROTOCOL", &protocol(*families));
            }
            DesiredSwitches::One {
                name,
                subnet,
                explicit,
            } => {
                add("TS_NAME", name);
                add("TS_CIDR", subnet);
                let mut all = [Families::V4, Families::V6, Families::Dual].into_iter();
                if let Some(families) = all.find(|it| !explicit && it.subnet(0) == *subnet) {
                    add("PROTOCOL", &protocol(families));
                }
            }
            DesiredSwitches::Nothing => add("TS_NAME", &"empty"),
        }
        all
    }
}

fn protocol(families: Families) -> &'static str {
    match families {
        Families::V4 => "ipv4",
        Families::V6 => "ipv6",
        Families::Dual => "dual",
    }
}
