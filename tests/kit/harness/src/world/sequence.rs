//! The complete sequence of checks.

use std::path::Path;

use anyhow::Result;
use tempfile::TempDir;

use super::checks;
use super::ctl::Ctl;
use super::database::Database;
use super::interconnect::{Fault, Interconnect, Side, look};
use super::report::Report;
use super::zone::Zone;

/// All running programs, and access to them.
pub struct TwoZones<'a> {
    /// The server under test.
    pub interconnect: &'a mut dyn Interconnect,
    /// The two zones. Zone 1 is the first.
    pub zones: [Zone; 2],
    /// `ovn-ic-nbctl` for the server under test.
    pub nbctl: Ctl,
    /// `ovn-ic-sbctl` for the server under test.
    pub sbctl: Ctl,
    /// The server's northbound database.
    pub nb: Database,
    /// The server's southbound database.
    pub sb: Database,
    // The last field is dropped last: the directory is removed after the programs have ended.
    _dir: TempDir,
}

impl<'a> TwoZones<'a> {
    /// Starts two zones for a running server, without a transit switch.
    ///
    /// # Errors
    /// If a program is missing or does not start.
    pub fn start(interconnect: &'a mut dyn Interconnect) -> Result<Self> {
        let dir = tempfile::Builder::new().prefix("zones-").tempdir()?;
        let zone = |number: u8, path: &Path, server: &dyn Interconnect| {
            Zone::start(number, &path.join(format!("az{number}")), &|side| {
                server.remotes_of_zone(number, side)
            })
        };
        let zones = [
            zone(1, dir.path(), interconnect)?,
            zone(2, dir.path(), interconnect)?,
        ];
        Ok(Self {
            nbctl: Ctl::new(
                "ovn-ic-nbctl",
                "ovn-ic",
                &interconnect.remotes(Side::Northbound),
            )?,
            sbctl: Ctl::new(
                "ovn-ic-sbctl",
                "ovn-ic",
                &interconnect.remotes(Side::Southbound),
            )?,
            nb: look(interconnect, Side::Northbound),
            sb: look(interconnect, Side::Southbound),
            interconnect,
            zones,
            _dir: dir,
        })
    }
}

/// Runs all checks with `interconnect`, and causes `faults` between them.
///
/// # Errors
/// If a check fails. The error contains its name.
pub fn run(interconnect: &mut dyn Interconnect, faults: &mut [Fault<'_>]) -> Result<Report> {
    let mut report = Report::default();
    checks::commands::initial(interconnect, &mut report)?;
    with_zones(interconnect, |world| {
        checks::registration::run(world, &mut report)?;
        checks::status::run(world, &mut report)?;
        checks::routes::run(world, &mut report)?;
        checks::commands::run(world, &mut report)?;
        checks::faults::run(world, &mut report, faults)?;
        checks::reset::run(world, &mut report)?;
        checks::departure::run(world, &mut report)?;
        checks::upgrade::one_zone(world, &mut report)?;
        checks::tunnel_keys::run(world, &mut report)?;
        checks::upgrade::other_zone(world, &mut report)
    })?;
    Ok(report)
}

/// Registers two zones, and then only causes `faults`.
///
/// # Errors
/// If a check fails. The error contains its name.
pub fn run_faults(interconnect: &mut dyn Interconnect, faults: &mut [Fault<'_>]) -> Result<Report> {
    let mut report = Report::default();
    with_zones(interconnect, |world| {
        checks::registration::run(world, &mut report)?;
        checks::faults::run(world, &mut report, faults)
    })?;
    Ok(report)
}

/// Starts two zones, performs checks with them, and checks that their programs are still running.
fn with_zones(
    interconnect: &mut dyn Interconnect,
    perform_checks: impl FnOnce(&mut TwoZones<'_>) -> Result<()>,
) -> Result<()> {
    let mut world = TwoZones::start(interconnect)?;
    if let Err(error) = perform_checks(&mut world) {
        let seen = world.sb.contents().unwrap_or_default().join("\n");
        return Err(error.context(format!("rows of the southbound database:\n{seen}")));
    }
    for zone in &mut world.zones {
        zone.check_alive()?;
    }
    Ok(())
}
