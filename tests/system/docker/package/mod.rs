//! The Debian package, installed under systemd on Debian 12 and 13.

mod life_cycle;
pub mod neighbours;
mod restrictions;
pub mod takeover;

use anyhow::{Result, ensure};
use serde_json::json;
use test_harness::container::debian_host::DebianHost;
use test_harness::world::interconnect::Side;

/// The transit switch that shows whether the data is still there.
pub const SWITCH: &str = "kept";
/// The unit of the nightly backups.
pub const TIMER: &str = "ovn-ic-db-backup.timer";

pub fn create_switch(host: &DebianHost) -> Result<()> {
    let insert = json!({"op": "insert", "table": "Transit_Switch", "row": {"name": SWITCH}});
    let side = Side::Northbound;
    let results = host.client(side)?.transact(side.database(), &[insert])?;
    ensure!(results[0].get("uuid").is_some(), "{results:?}");
    Ok(())
}

/// Checks that the running server has the switch, and that it is ready as soon as systemd says so.
pub fn check_served(host: &DebianHost) -> Result<()> {
    host.run("systemctl is-active ovn-ic-db")?;
    host.run("ovn-ic-db health --timeout=120")?;
    let select =
        json!({"op": "select", "table": "Transit_Switch", "where": [["name", "==", SWITCH]]});
    let side = Side::Northbound;
    let results = host.client(side)?.transact(side.database(), &[select])?;
    let rows = results[0]["rows"].as_array().map_or(0, Vec::len);
    ensure!(rows == 1, "{results:?}");
    Ok(())
}

/// Checks that the running server writes each kind of its files: databases, logs, backups, and after a restart the pid
/// files and the file of the zones.
pub fn check_files_are_written(host: &DebianHost) -> Result<()> {
    host.run("ovn-ic-db compact")?;
    // As in Debian's configuration, logrotate creates the new file, with the owner of the old one.
    host.run("printf 'create\\ninclude /etc/logrotate.d/ic-db\\n' > /tmp/rules")?;
    host.run("rm -f /var/log/ovn/*.log.* && logrotate --force /tmp/rules")?;
    host.run("test -e /var/log/ovn/ovsdb-server-ic-nb.log.1")?;
    host.wait_for("grep 'opened log file' /var/log/ovn/ovsdb-server-ic-nb.log")?;

    host.run("rm -f /var/backups/ovn-ic-db/*/*.db && systemctl start ovn-ic-db-backup")?;
    host.run("ovn-ic-db check /var/backups/ovn-ic-db/*day/ovn_ic_{nb,sb}_db.db")?;

    // The server replaces a file that it cannot use.
    let zones = "$(. /etc/default/ovn-ic-db && echo ${OVN_DBDIR-/etc/ovn})/ovn_ic_zones.json";
    host.run(&format!(": > {zones}"))?;
    host.run("systemctl restart ovn-ic-db")?;
    host.wait_for(&format!("test -s {zones}"))?;
    check_served(host)?;
    host.run("ovn-ic-nbctl ts-list")?;
    host.run("ovn-appctl -t /var/run/ovn/ovn_ic_nb_db.ctl version")?;
    Ok(())
}
