//! Running as another user (`--user`).

use anyhow::{Context, bail};
use nix::unistd::{Gid, Group, Uid, User, initgroups, setgid, setuid};
use std::ffi::CString;

/// The user and group that the process changes to.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RunAsUser {
    name: String,
    pub uid: Uid,
    pub gid: Gid,
}

/// Looks up the user and group of `USER`, `USER:GROUP` or `:GROUP`.
fn find(spec: &str) -> anyhow::Result<RunAsUser> {
    if !Uid::current().is_root() || !Uid::effective().is_root() {
        bail!("only root can use --user option");
    }
    let (user, group) = spec.split_once(':').unwrap_or((spec, ""));
    let (user, group) = (user.trim(), group.trim());
    let found = match user {
        "" => User::from_uid(Uid::current()).context("failed to retrieve current user's name")?,
        user => User::from_name(user)
            .with_context(|| format!("failed to retrieve user {user}'s uid"))?,
    };
    let found = found.with_context(|| format!("user {user} not found, aborting."))?;
    let mut gid = found.gid;
    if !group.is_empty() {
        let entry = Group::from_name(group)
            .with_context(|| format!("failed to get group entry for {group}"))?;
        let entry = entry.with_context(|| format!("group {group} not found, aborting."))?;
        if entry.gid != gid && !entry.mem.contains(&found.name) {
            let name = &found.name;
            bail!("invalid --user option {spec} (user {name} is not in group {group}), aborting.");
        }
        gid = entry.gid;
    }
    Ok(RunAsUser {
        name: found.name,
        uid: found.uid,
        gid,
    })
}

/// Changes permanently to another user and group. Open files stay open.
///
/// # Errors
/// If the user or group does not exist, or a system call fails.
pub fn become_user(spec: &str) -> anyhow::Result<RunAsUser> {
    let user = find(spec)?;
    let name = CString::new(user.name.clone())?;
    initgroups(&name, user.gid).context("fail to add supplementary group, aborting")?;
    setgid(user.gid).context("fail to switch group, aborting")?;
    setuid(user.uid).context("fail to switch user, aborting")?;
    Ok(user)
}
