//! Recognizes a hole: zeros that a power cut left in front of intact records that were never acknowledged.
//!
//! A disk may write the sectors of unsynced data in any order. Those that it had not written read as zeros afterwards.
//! A failing disk or a repair of the file system can also turn sectors into zeros, in the middle of acknowledged
//! records. So zeros alone prove nothing. The records after them are only dropped if both of these hold:
//!
//! 1. **The zeros begin at a record boundary in the middle of a sector, and end at a sector boundary.** Damage affects
//!    whole sectors. If a sector is intact up to a record boundary and zero from there on, it was last written when the
//!    file ended at that boundary. The next append changed this sector, and any later sync would have written it. So no
//!    sync has completed since, and nothing that follows was acknowledged as durable.
//! 2. **No record after the zeros has the [`MARK`].** A writer marks each record that it acknowledges to a client
//!    without a sync, as the first rule says nothing about those. It also marks the first record after each sync. Such
//!    a record shows that the zeroed range was synced after all, which means that the disk lost a confirmed write.
//!
//! Any other zeros count as damage, even if a power cut caused them: zeroed sectors in the middle of the last write
//! look the same whether or not that write was synced. Files written by other programs have no marks, so only the first
//! rule applies to them.

use std::io;

use memchr::memmem;

use crate::LogFile;
use crate::file_system::read_full_at;

/// The suffix of a marked record. Other readers of the format ignore white space after the JSON text.
pub(crate) const MARK: &[u8] = b" \n";

/// The smallest unit that a disk writes, in bytes.
const SECTOR_SIZE: u64 = 512;
/// The number of bytes that are read at a time.
const READ_SIZE: usize = 1 << 16;

/// Returns whether the invalid record at offset `at` is a hole by the rules above. `intact` is the offset of the next
/// intact record.
pub(crate) fn is_unsynced(file: &dyn LogFile, at: u64, intact: u64) -> io::Result<bool> {
    let data = find(file, at, |bytes| bytes.iter().position(|&byte| byte != 0))?;
    let has_old_sector = !at.is_multiple_of(SECTOR_SIZE)
        && data.is_some_and(|data| data.is_multiple_of(SECTOR_SIZE));
    Ok(has_old_sector && find(file, intact, |bytes| memmem::find(bytes, MARK))?.is_none())
}

/// Returns the offset of the first match of `search` at or after `at`, or `None` if there is no match.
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
