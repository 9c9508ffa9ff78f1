//! Hints for files that this process may not access. Often root owns them, because an earlier server ran as a different
//! user.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use ovsdb_util::text::shell_word;
use rustix::process::{getegid, geteuid};

/// Returns the hint for a file that this process may not open or create.
pub(super) fn ownership_hint(file: &Path) -> String {
    let (user, group) = (geteuid().as_raw(), getegid().as_raw());
    let directory = file.parent().unwrap_or(file);
    // If the file does not exist, the directory prevents its creation.
    let found = [file, directory].map(|path| fs::symlink_metadata(path).map(|found| (path, found)));
    match found {
        [Ok((path, found)), _] | [Err(_), Ok((path, found))] => {
            let found = (found.mode() & 0o7777, found.uid());
            hint_text(path, directory, found, (user, group))
        }
        _ => format!(
            "allow user {user}, as which this server runs, to access the directory {}",
            directory.display()
        ),
    }
}

fn hint_text(
    path: &Path,
    directory: &Path,
    (mode, owner): (u32, u32),
    (user, group): (u32, u32),
) -> String {
    let name = path.display();
    let chown = format!("`chown -R {user}:{group} {}`", shell_word(directory));
    let required_mode = if path == directory { 0o700 } else { 0o600 };
    // Owner and mode do not restrict root.
    if user == 0 || owner == user && mode & required_mode == required_mode {
        return format!(
            "owner and mode of {name} allow it: check its attributes (`lsattr -d {word} {directory}`; `chattr -i` makes it \
             mutable) and the rules of SELinux or AppArmor",
            word = shell_word(path),
            directory = shell_word(directory)
        );
    }
    if owner == user {
        format!(
            "{name} belongs to this user ({user}), but its mode {mode:04o} denies access: run `chmod u+rwX {}`",
            shell_word(path)
        )
    } else {
        format!(
            "{name} belongs to user {owner}{} and has mode {mode:04o}, but this server runs as user {user}: change \
         the owner of all files there with {chown}, or run the server as user {owner}",
            match owner {
                0 => " (root)",
                _ => "",
            }
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hint_depends_on_owner_and_mode() {
        let (directory, path) = (Path::new("/etc/ovn"), Path::new("/etc/ovn/a.db"));
        let text_of = |found, user| hint_text(path, directory, found, (user, 7));
        let own = text_of((0o400, 5), 5);
        assert!(own.contains("belongs to this user (5)"), "{own}");
        let others = text_of((0o600, 5), 6);
        let chown = "`chown -R 6:7 /etc/ovn`";
        assert!(
            others.contains(chown) && others.contains("belongs to user 5"),
            "{others}"
        );
        // Neither owner nor mode forbids it.
        for text in [text_of((0o600, 5), 5), text_of((0o400, 5), 0)] {
            assert!(
                text.contains("`lsattr -d /etc/ovn/a.db /etc/ovn`"),
                "{text}"
            );
        }
        let text = ownership_hint(Path::new("/no/such/folder/a.db"));
        assert!(
            text.contains("access the directory /no/such/folder"),
            "{text}"
        );
    }
}
