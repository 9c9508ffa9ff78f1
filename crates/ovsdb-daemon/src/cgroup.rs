//! The memory limit of this process's control group, in version 1 or 2 (cgroups(7)).

use std::fs;
use std::path::{Path, PathBuf};

/// Returns the lowest memory limit of the process's cgroup and of its visible ancestors in bytes, or `None` if there is
/// none.
pub fn memory_limit() -> Option<usize> {
    limit_from(&|path| fs::read_to_string(path).ok())
}

fn limit_from(read: &dyn Fn(&Path) -> Option<String>) -> Option<usize> {
    let groups = read(Path::new("/proc/self/cgroup"))?;
    let mounts = read(Path::new("/proc/self/mountinfo"))?;
    let files = mounts
        .lines()
        .filter_map(|mount| limit_files(mount, &groups));
    // "max" in version 2 is not a number, and version 1 has a number that exceeds any default.
    let limits = files
        .flatten()
        .filter_map(|file| read(&file)?.trim().parse().ok());
    limits.min()
}

/// Returns the files that may limit the process's memory below a mount, which is a line of `mountinfo` (proc(5)).
/// Returns `None` if it is not a hierarchy with the memory controller.
fn limit_files(mount: &str, groups: &str) -> Option<Vec<PathBuf>> {
    let (place, file_system) = mount.split_once(" - ")?;
    let mut place = place.split(' ').skip(3);
    let (root, mount_point) = (place.next()?, Path::new(place.next()?));
    let has_memory = |list: &str| list.split(',').any(|name| name == "memory");
    let (is_unified, names): (_, &[_]) = match file_system.split(' ').collect::<Vec<_>>()[..] {
        ["cgroup2", ..] => (true, &["memory.max", "memory.high"]),
        ["cgroup", _, options] if has_memory(options) => (false, &["memory.limit_in_bytes"]),
        _ => return None,
    };
    let group = groups.lines().find_map(|line| {
        let (controllers, group) = line.split_once(':')?.1.split_once(':')?;
        let is_wanted = if is_unified {
            controllers.is_empty()
        } else {
            has_memory(controllers)
        };
        is_wanted.then_some(Path::new(group))
    })?;
    // In a container, the mount's root is the container's own group.
    let group = group.strip_prefix(root).unwrap_or(Path::new(""));
    let directories = group.ancestors().map(|group| mount_point.join(group));
    let files =
        directories.flat_map(|directory| names.iter().map(move |name| directory.join(name)));
    Some(files.collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn limit(groups: &str, mount: &str, files: &[(&str, &str)]) -> Option<usize> {
        let mounts = format!("22 1 8:1 / / rw - ext4 /dev/sda1 rw\n{mount}\n");
        let own = [
            ("/proc/self/cgroup", groups),
            ("/proc/self/mountinfo", &mounts),
        ];
        limit_from(&|path| {
            let found = own
                .iter()
                .chain(files)
                .find(|(name, _)| Path::new(name) == path);
            found.map(|(_, text)| format!("{text}\n"))
        })
    }

    #[test]
    fn lowest_limit_of_group_and_ancestors_applies_in_version_2() {
        let mount = "30 22 0:26 / /cg rw shared:4 - cgroup2 cgroup2 rw";
        let files = [
            ("/cg/a/b/memory.max", "max"),
            ("/cg/a/memory.max", "500"),
            ("/cg/c/memory.max", "7"),
        ];
        assert_eq!(limit("0::/a/b", mount, &files), Some(500));
        assert_eq!(limit("0::/d", mount, &files), None);
        assert_eq!(
            limit("0::/", mount, &[("/cg/memory.max", "300")]),
            Some(300)
        );
    }

    #[test]
    fn limit_is_found_on_a_host_and_in_a_container_in_version_1() {
        let groups = "5:cpu:/other\n4:memory:/pod/one\n0::/";
        let host = "31 22 0:27 / /cg/memory rw - cgroup cgroup rw,memory";
        let files = [
            ("/cg/memory/memory.limit_in_bytes", "900"),
            ("/cg/memory/pod/one/memory.limit_in_bytes", "400"),
        ];
        assert_eq!(limit(groups, host, &files), Some(400));
        assert_eq!(
            limit(groups, &host.replace(" / ", " /pod/one "), &files),
            Some(900)
        );
        assert_eq!(
            limit(groups, &host.replace("rw,memory", "rw,cpu"), &files),
            None
        );
    }
}
