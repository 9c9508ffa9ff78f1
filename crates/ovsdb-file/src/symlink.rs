//! Resolution of symbolic links as in `ovsdb-server`.

use std::path::{Path, PathBuf};

/// The maximum number of links that are followed, as in `ovsdb-server`.
const MAX_LINKS: usize = 10;

/// Returns the absolute path of the file to which a path leads. Links in the last component are
/// followed, also dangling ones, so that the target can be created. Links among the directories are
/// kept. After ten links the path itself is returned, as in `ovsdb-server`.
///
/// The lock file, temporary files and renames all use the directory of the returned path. So a
/// database that has two names is still locked only once, and a compaction replaces the file, not
/// the link.
pub fn resolve(path: &Path) -> PathBuf {
    let start = std::path::absolute(path).unwrap_or_else(|_| path.to_path_buf());
    let mut current = start.clone();
    for _ in 0..MAX_LINKS {
        let Ok(target) = std::fs::read_link(&current) else {
            return current;
        };
        // `join` returns the target itself if that is absolute.
        current = current.parent().unwrap_or(Path::new("/")).join(target);
    }
    tracing::warn!("{}: too many levels of symbolic links", path.display());
    start
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::symlink;

    #[test]
    fn relative_absolute_and_dangling_links_are_followed() {
        let dir = tempfile::tempdir().unwrap();
        let at = |name: &str| dir.path().join(name);
        std::fs::create_dir(at("sub")).unwrap();
        symlink("sub/b", at("a")).unwrap();
        symlink(at("c"), at("sub/b")).unwrap();
        assert_eq!(resolve(&at("a")), at("c"), "dangling");
        std::fs::write(at("c"), "").unwrap();
        assert_eq!(resolve(&at("a")), at("c"));
        assert_eq!(resolve(&at("c")), at("c"));
    }

    #[test]
    fn circular_links_resolve_to_the_path_itself() {
        let dir = tempfile::tempdir().unwrap();
        let at = |name: &str| dir.path().join(name);
        symlink("y", at("x")).unwrap();
        symlink("x", at("y")).unwrap();
        assert_eq!(resolve(&at("x")), at("x"));
    }
}
