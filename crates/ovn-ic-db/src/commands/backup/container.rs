//! Recognizes a directory that exists only inside a container.

use std::path::Path;

/// The files with which Docker and Podman mark a container.
const MARKS: [&str; 2] = ["/.dockerenv", "/run/.containerenv"];

/// Returns whether this process runs in a container, and no volume holds the directory. Blocks.
pub fn is_in_own_file_system(directory: &Path) -> bool {
    let is_marked = MARKS.iter().any(|mark| Path::new(mark).exists())
        || std::env::var_os("KUBERNETES_SERVICE_HOST").is_some();
    match (
        std::fs::read_to_string("/proc/self/mountinfo"),
        directory.canonicalize(),
    ) {
        (Ok(table), Ok(directory)) => is_in_root(&table, &directory, is_marked),
        _ => false,
    }
}

/// Decides by the kernel's table of mounts (proc(5)). containerd leaves no mark, but its root is an overlay.
fn is_in_root(table: &str, directory: &Path, is_marked: bool) -> bool {
    let mut is_container = is_marked;
    for line in table.lines() {
        match line.split(' ').nth(4) {
            Some("/") => is_container |= line.contains(" - overlay "),
            Some(point) if directory.starts_with(point.replace("\\040", " ")) => return false,
            _ => {}
        }
    }
    is_container
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_directory_outside_the_volumes_goes_with_its_container() {
        let table = |root| {
            format!("1 0 0:1 / / rw - {root} a rw\n2 1 8:1 /x /var/my\\040backups rw - ext4 b rw\n")
        };
        for (root, directory, is_marked, expected) in [
            ("overlay", "/root/a", false, true),
            ("btrfs", "/var/my backups2", true, true),
            ("overlay", "/var/my backups/a", true, false),
            ("ext4", "/root/a", false, false),
        ] {
            let found = is_in_root(&table(root), Path::new(directory), is_marked);
            assert_eq!(found, expected, "{root} {directory}");
        }
    }
}
