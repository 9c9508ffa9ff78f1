//! Adapts the service to a host where SELinux is enforcing.
//!
//! RHEL's policy forbids systemd the mounts of `InaccessiblePaths`. That list is all that keeps `CAP_DAC_OVERRIDE` from
//! the host's secrets, so one drop-in removes both. The server then needs the user to whom `ovn-ctl` gives the shared
//! directories.

use std::collections::BTreeSet;
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result, ensure};
use ic_settings::directories::host_data::{
    DEFAULT_DIRECTORY, DISTRIBUTION_DIRECTORY, is_auxiliary,
};
use ic_settings::file::store;
use ovsdb_file::parent_dir;
use ovsdb_util::text::shell_word;

use super::{DIRECTORIES, UNIT, access, entries, output_of, reload_units, run};
use crate::commands::node_helper::{self, NAME, SCRIPT, ThisHost};

/// The name sorts after those of other drop-ins, so that none of them grants the capability again.
const DROP_IN: &str = "/etc/systemd/system/ovn-ic-db.service.d/zz-selinux.conf";
/// The settings of OVN's RPM units.
const OVN_SETTINGS: &str = "/etc/sysconfig/ovn";
const OWN_USER: &str = "ovn-ic-db";
/// Selects the server's files for `find`. An `ovn-ctl` that runs as root gives them to root at each start.
const OWN_FILES: &str = "( -name *ovn_ic_* -o -name ovsdb-server-ic-* ) -links 1";
/// Likewise selects the automatic backups with their directories.
const OWN_BACKUPS: &str = "-path */ovn_ic_backups* ( -type d -o -links 1 )";

/// Writes or updates the drop-in where it is needed. Fails, and leaves the service as it is, if its user lacks access.
pub fn adapt(host: &ThisHost) -> Result<()> {
    let drop_in = Path::new(DROP_IN);
    let present = store::read_bytes(drop_in)?;
    let is_needed = present.is_some() || is_enforcing() && !works_as_it_is(host)?;
    if !is_needed {
        return Ok(());
    }
    let (user, group) = account()?;
    // The check must see the directories as the unit will leave them.
    let owner = format!("{user}:{group}");
    let mut directories = Vec::from(DIRECTORIES);
    if host.choose(&host.config()?)?.directory() == Path::new(DISTRIBUTION_DIRECTORY) {
        directories.push(DISTRIBUTION_DIRECTORY);
    }
    run(Command::new("mkdir")
        .args(["--parents", "--mode=755"])
        .args(&directories))?;
    run(Command::new("chown")
        .args(["--from=0", &owner])
        .args(&directories))?;
    check_access(host, &user, &group)?;
    let text = format!(
        "# Written by ovn-ic-db-node for SELinux. Never grant a capability without the unit's InaccessiblePaths.\n\
         [Service]\nUser={user}\nGroup={group}\nCapabilityBoundingSet=\nAmbientCapabilities=\nInaccessiblePaths=\n\
         ExecStartPre=+chown --from=0 {owner} {directories}\n\
         ExecStartPre=-+find -H {directories} -maxdepth 1 {OWN_FILES} -exec chown -h --from=0 {owner} {{}} +\n\
         ExecStartPre=-+find -H {directories} -maxdepth 3 {OWN_BACKUPS} -execdir chown -h --from=0 {owner} {{}} +\n",
        directories = directories.join(" ")
    );
    if present.as_deref() != Some(text.as_bytes()) {
        fs::create_dir_all(parent_dir(drop_in))?;
        store::write(drop_in, text.as_bytes(), None)?;
        node_helper::warn(&format!(
            "because of SELinux, the service runs as {user} and without capabilities from its next start on ({DROP_IN})"
        ));
    }
    // An interrupted command may have written the file.
    reload_units()
}

fn is_enforcing() -> bool {
    fs::read("/sys/fs/selinux/enforce").is_ok_and(|it| it.starts_with(b"1"))
        || output_of("getenforce", &[]).is_some_and(|it| it == "Enforcing")
}

/// Returns whether the server has run on this host, and systemd may make its mounts. A new installation does not rely on
/// such a trial, as a forbidden path can appear later.
fn works_as_it_is(host: &ThisHost) -> Result<bool> {
    let property =
        |name| output_of("systemctl", &["show", name, "--value", UNIT]).unwrap_or_default();
    let [databases, ..] = access::directories(host)?;
    let has_run = entries(&databases)
        .iter()
        .filter_map(|it| it.file_name()?.to_str())
        .any(is_auxiliary);
    if !has_run && property("--property=SubState") != "running" {
        return Ok(false);
    }
    // Unlike `--wait`, this type waits for the result without D-Bus.
    let starts_with = |paths: &str| {
        let list = format!("--property=InaccessiblePaths={paths}");
        output_of(
            "systemd-run",
            &["--collect", "--service-type=oneshot", &list, "true"],
        )
        .is_some()
    };
    // A trial that also fails without the list says nothing about it.
    Ok(starts_with(&property("--property=InaccessiblePaths")) || !starts_with(""))
}

/// Returns the user and the group of OVN's daemons, or those of the service on a host without them.
fn account() -> Result<(String, String)> {
    let of_rpm = store::read(Path::new(OVN_SETTINGS))?.map(|it| it.values());
    let configured = of_rpm
        .as_ref()
        .and_then(|it| it.get("OVN_USER_ID").cloned());
    let owner_of = |directory| {
        let user = output_of(
            "id",
            &["-un", &fs::metadata(directory).ok()?.uid().to_string()],
        )?;
        (user != "root" && user != OWN_USER).then_some(user)
    };
    let account = configured
        .filter(|it| !it.is_empty())
        .or_else(|| {
            ["/run/ovn", "/var/lib/ovn", "/var/log/ovn"]
                .into_iter()
                .find_map(owner_of)
        })
        .unwrap_or_else(|| of_rpm.map_or(OWN_USER, |_| "root").to_owned());
    let (user, group) = account.split_once(':').unwrap_or((&account, ""));
    let id = |flag| {
        output_of("id", &[flag, "--", user])
            .with_context(|| format!("the service needs the user {user}, which does not exist"))
    };
    // Root owns the secrets, so it needs no capability to read them.
    ensure!(
        id("-u")? != "0",
        "with SELinux, the service needs the user of OVN's daemons, which must not be root: set OVN_USER_ID in {OVN_SETTINGS}"
    );
    let group = if group.is_empty() {
        id("-gn")?
    } else {
        group.to_owned()
    };
    Ok((user.to_owned(), group))
}

fn check_access(host: &ThisHost, user: &str, group: &str) -> Result<()> {
    let mut check = Command::new("setpriv");
    check.args(["--reuid", user, "--regid", group, "--init-groups"]);
    check
        .arg(std::env::current_exe()?)
        .arg(NAME)
        .arg(&host.settings_file);
    if let Err(error) = run(check
        .arg("access")
        .args(&host.unit_entries)
        .current_dir("/"))
    {
        // The keys are in the default directory, even if the databases are not.
        let mut directories = BTreeSet::from(access::directories(host)?);
        directories.insert(DEFAULT_DIRECTORY.into());
        let directories = Vec::from_iter(directories.iter().map(|it| shell_word(it.join(""))));
        anyhow::bail!(
            "with SELinux, the server runs as {user}, and would not start, so nothing was stopped:\n{}\n\
             That user must be able to read the settings and keys, and needs the directories: `chown -R {user}:{group} {}`",
            error.to_string().trim_start_matches(&format!("{SCRIPT}: ")),
            directories.join(" ")
        );
    }
    Ok(())
}
