//! The incomplete last record of a file.

use std::fmt;
use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom};
use std::path::Path;

/// The incomplete end of a file. Its write never completed, so it was never acknowledged.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TornRecord {
    /// Its offset in the file, in bytes.
    pub offset: u64,
    /// Its length in bytes.
    pub length: u64,
    /// The reason why it is not a valid record.
    pub reason: String,
}

impl fmt::Display for TornRecord {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let TornRecord {
            offset,
            length,
            reason,
        } = self;
        write!(f, "the last {length} bytes, from offset {offset}: {reason}")
    }
}

impl TornRecord {
    /// Saves a copy as `FILE.torn-OFFSET` and returns a message to log. If the record was damaged after it was written,
    /// the copy may be all that is left of it. Blocks.
    pub fn save(&self, file: &Path) -> String {
        let mut copy = file.as_os_str().to_owned();
        copy.push(format!(".torn-{}", self.offset));
        let copy = Path::new(&copy);
        let outcome = match self.copy(file, copy) {
            Ok(()) => format!("saved as {}", copy.display()),
            Err(error) => format!("cannot save it as {}: {error}", copy.display()),
        };
        format!("{}: removed {self}; {outcome}", file.display())
    }

    fn copy(&self, file: &Path, to: &Path) -> io::Result<()> {
        let mut from = File::open(file)?;
        from.seek(SeekFrom::Start(self.offset))?;
        let mut copy = crate::owner::create_replacing(to, crate::owner::mode_of(&from)?)?;
        io::copy(&mut from.take(self.length), &mut copy)?;
        copy.sync_all()
    }
}
