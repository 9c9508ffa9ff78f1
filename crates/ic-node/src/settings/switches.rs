//! Reads the settings for transit switches.

use std::net::IpAddr;

use ic_addresses::parse_subnet;
use ovsdb_daemon::settings::{Given, Sources, addresses};

use super::SettingError;
use crate::transit_switches::plan::{DesiredSwitches, Families, MAX_SWITCHES};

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
    let parts = given.value.split(|c: char| c == ',' || c.is_whitespace());
    let parts: Vec<&str> = parts.filter(|part| !part.is_empty()).collect();
    for part in &parts {
        let subnet = parse_subnet(part).map_err(|reason| given.reject(reason))?;
        let family = &mut seen[usize::from(subnet.addr().is_ipv6())];
        if std::mem::replace(family, true) {
            return Err(given.reject("has two subnets of one family"));
        }
    }
    match parts.is_empty() {
        true => Err(given.reject("has no subnet")),
        false => Ok(parts.join(",")),
    }
}
