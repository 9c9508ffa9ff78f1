//! Recognizes zeros that a power cut has left before intact records, of which none was acknowledged.
//!
//! A disk may write the sectors of unsynced data in any order. Those that it had not written read as zeros afterwards.
//! A failing disk or a repair of the file system can also turn sectors into zeros, in the middle of acknowledged
//! records. So zeros alone prove nothing. The records after them are only dropped if both of these hold:
//!
//! 1. **The zeros begin where a record should, inside a sector, and end with a sector.** Damage hits whole sectors. A
//!    sector with intact records up to the end of one, and zeros from exactly there, is the sector as it was written
//!    when the file ended there. The next append changed this sector, and any later sync would have written it. So no
//!    sync has completed since, and nothing that follows was acknowledged as durable.
//! 2. **No record after the zeros has the [`MARK`].** A writer marks each record that it acknowledges to a client without
//!    a sync, as the first rule says nothing about those. It also marks the first record after each sync. Such a
//!    record shows that the zeros were synced after all, so that the disk has lost a write that it had confirmed.
//!
//! Any other zeros are damage, even those of a power cut: whole sectors in the middle of the last write look the same
//! whether or not that write was synced. Files of other writers have no marks, so only the first rule applies to them.

use std::io;

use memchr::memmem;

use crate::LogFile;
use crate::file_system::read_full_at;

/// The end of a marked record. White space after a JSON text means nothing to other readers of the format.
pub(crate) const MARK: &[u8] = b" \n";

/// The smallest unit that a disk writes, in bytes.
const SECTOR_SIZE: u64 = 512;
/// The number of bytes that are read at a time.
const READ_SIZE: usize = 1 << 16;

/// Returns whether the invalid record at offset `at` is such a hole. `intact` is the offset of the next intact record.
pub(crate) fn is_unsynced(file: &dyn LogFile, at: u64, intact: u64) -> io::Result<bool> {
    let data = find(file, at, |bytes| bytes.iter().position(|&byte| byte != 0))?;
    let has_old_sector = !at.is_multiple_of(SECTOR_SIZE)
        && data.is_some_and(|data| data.is_multiple_of(SECTOR_SIZE));
    Ok(has_old_sector && find(file, intact, |bytes| memmem::find(bytes, MARK))?.is_none())
}

/// Returns the first offset from `at` on where `search` finds something, or `None` if the file ends before.
fn find(
    file: &dyn LogFile,
    mut at: u64,
    search: impl Fn(&[u8]) -> Option<usize>,
) -> io::Result<Option<u64>> {
    let mut chunk = vec![0; READ_SIZE];
    loop {
        let got = read_full_at(file, &mut chunk, at)?;
        match search(&chunk[..got]) {
            Some(found) => return Ok(Some(at + found as u64)),
            None if got < READ_SIZE => return Ok(None),
            // The chunks overlap, so that a mark across their boundary is found.
            None => at += (READ_SIZE - MARK.len()) as u64,
        }
    }
}
