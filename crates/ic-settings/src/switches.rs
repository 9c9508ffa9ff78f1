//! Reads the settings for transit switches.

use std::net::IpAddr;

use ic_addresses::parse_subnet;
use ovsdb_daemon::settings::{Given, Sources, addresses};

use crate::SettingError;

/// Reads `TS_NUM`, `TS_NAME` and the related variables.
pub(super) fn transit_switches(sources: &Sources<'_>) -> Result<DesiredSwitches, SettingError> {
    let by_protocol = match sources.variable("PROTOCOL")? {
        None => Families::V4,
        Some(given) => match given.word().as_str() {
            "ipv4" => Families::V4,
            "ipv6" => Families::V6,
            "dual" => Families::Dual,
            _ => return Err(given.reject("must be ipv4, ipv6 or dual")),
        },
    };
    let cidr = sources.variable("TS_CIDR")?;
    let cidr = cidr.as_ref().map(subnets).transpose()?;
    let leader_check = sources.boolean("ENABLE_OVN_LEADER_CHECK")?.unwrap_or(true);
    if let Some(given) = sources.variable("TS_NUM")? {
        let count = given.number(u64::from(MAX_SWITCHES))?;
        if leader_check {
            let families = match sources.variable("POD_IPS")? {
                None => by_protocol,
                Some(given) => {
                    let addresses = addresses(&given)?;
                    let v4 = addresses.iter().any(IpAddr::is_ipv4);
                    let v6 = addresses.iter().any(IpAddr::is_ipv6);
                    match (v4, v6) {
                        (true, true) => Families::Dual,
                        (false, true) => Families::V6,
                        _ => Families::V4,
                    }
                }
            };
            return Ok(DesiredSwitches::Number {
                // `number` has checked the maximum.
                count: u32::try_from(count).unwrap_or(MAX_SWITCHES),
                families,
            });
        }
    }
    if sources.environment.is_empty("TS_NAME") {
        return Ok(DesiredSwitches::Nothing);
    }
    let name = match sources.variable("TS_NAME")? {
        None => "ts".to_owned(),
        Some(given) if given.value.contains(ovsdb_util::text::is_invisible) => {
            return Err(given.reject("contains invisible characters"));
        }
        Some(given) if given.value.contains(" #") => {
            return Err(given.reject("seems to end with a comment; a name must not contain \" #\""));
        }
        Some(given) => given.value,
    };
    Ok(DesiredSwitches::One {
        name,
        explicit: cidr.is_some(),
        subnet: cidr.unwrap_or_else(|| by_protocol.subnet(0)),
    })
}

/// Reads one subnet, or one of each address family. Returns them in the notation of the databases, with a comma and no
/// space between them.
fn subnets(given: &Given) -> Result<String, SettingError> {
    let mut seen = [false; 2];
    let parts: Vec<_> = crate::list_items(&given.value).collect();
    for part in &parts {
        let subnet = parse_subnet(part).map_err(|reason| given.reject(reason))?;
        let family = &mut seen[usize::from(subnet.addr().is_ipv6())];
        if std::mem::replace(family, true) {
            return Err(given.reject("has two subnets of one family"));
        }
    }
    if parts.is_empty() {
        Err(given.reject("has no subnet"))
    } else {
        Ok(parts.join(","))
    }
}

/// Maximum of `TS_NUM`. The last IPv4 subnet is 169.254.255.0/24.
pub const MAX_SWITCHES: u32 = 156;

/// Address families of the subnets.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Families {
    /// 169.254.(100+i).0/24
    V4,
    /// fe80:a9fe:(100+i in hexadecimal)::/112
    V6,
    /// Both, IPv4 first, with a comma.
    Dual,
}

impl Families {
    /// Returns the subnet of switch number `i`. That of number 0 is also the default of `TS_CIDR`.
    pub fn subnet(self, i: u32) -> String {
        let third = 100 + i;
        match self {
            Families::V4 => format!("169.254.{third}.0/24"),
            Families::V6 => format!("fe80:a9fe:{third:02x}::/112"),
            Families::Dual => format!("{},{}", Families::V4.subnet(i), Families::V6.subnet(i)),
        }
    }
}

/// The transit switches that the settings describe.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum DesiredSwitches {
    /// `TS_NUM`: numbered switches `ts`, `ts1`, ..., which are checked regularly.
    Number {
        /// The number of switches.
        count: u32,
        /// The address families of their subnets.
        families: Families,
    },
    /// `TS_NAME`: one switch, which is only created at start.
    One {
        /// Its name.
        name: String,
        /// Its subnet.
        subnet: String,
        /// Whether `TS_CIDR` is set, so that an existing switch gets the subnet, too.
        explicit: bool,
    },
    /// `TS_NAME=`: no switch.
    Nothing,
}
