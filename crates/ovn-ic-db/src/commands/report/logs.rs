//! Reads the end of a log file.

use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom};
use std::path::Path;

use ic_settings::startup::LOG_PREFIX;
use ic_view::format::cut;
use rustix::fs::{Mode, OFlags};

use super::redaction::safe_lines;

/// Maximum number of bytes that are read. Of a larger file, these are the last ones.
const MAX_READ: u64 = 4 << 20;
/// Maximum number of lines of each log. Earlier ones are left out.
const MAX_LINES: usize = 300;
/// Maximum width of a line. The rest is left out.
const MAX_COLUMNS: usize = 1000;

/// The end of a log, without keys and control characters.
pub struct LogEnd {
    pub lines: Vec<String>,
    /// The line with the settings of the last startup. `None` if it is not in the part that was read.
    pub settings: Option<String>,
}

impl LogEnd {
    /// Reads a file. Blocks.
    pub fn read(path: &Path) -> Result<LogEnd, String> {
        let bytes = last_bytes(path).map_err(|error| ovsdb_util::text::os_error_text(&error))?;
        let text = String::from_utf8_lossy(&bytes);
        let mut last: Vec<_> = text.lines().rev().take(MAX_LINES).collect();
        last.reverse();
        // The message follows the level in both formats of the log. Elsewhere, the words may be those of a client.
        let starts = ["|INFO|", "\"message\":\""].map(|before| format!("{before}{LOG_PREFIX}"));
        let settings = text
            .lines()
            .rfind(|line| starts.iter().any(|it| line.contains(it)));
        let shown =
            |lines: &[&str]| Vec::from_iter(safe_lines(lines).map(|line| cut(&line, MAX_COLUMNS)));
        Ok(LogEnd {
            lines: shown(&last),
            settings: shown(settings.as_slice()).pop(),
        })
    }
}

/// Returns the last whole lines of a file.
fn last_bytes(path: &Path) -> io::Result<Vec<u8>> {
    // The server's user owns the directory, and must not make a command of root copy another file by a link.
    if !path.symlink_metadata()?.is_file() {
        return Err(io::Error::other("not a regular file"));
    }
    let flags = OFlags::RDONLY | OFlags::NOFOLLOW | OFlags::CLOEXEC;
    let mut file = File::from(rustix::fs::open(path, flags, Mode::empty())?);
    let skipped = file.metadata()?.len().saturating_sub(MAX_READ);
    file.seek(SeekFrom::Start(skipped))?;
    let mut bytes = Vec::new();
    file.take(MAX_READ).read_to_end(&mut bytes)?;
    if skipped > 0 {
        let end = bytes.iter().position(|byte| *byte == b'\n');
        bytes.drain(..end.map_or(bytes.len(), |end| end + 1));
    }
    Ok(bytes)
}
