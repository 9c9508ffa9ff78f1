//! Decides whether an invalid record is a torn last write or damage, by searching for intact records after it.
//!
//! A crash can leave the last write cut short, replaced by zeros, or incomplete at a page boundary.
//! A group commit writes several records at once, so several of them can be affected; none of them
//! was acknowledged. So an invalid record without an intact one after it is an incomplete write,
//! and can be removed. `snapshot.rs` has the one exception.
//!
//! An intact record after an invalid one is damage, as removing it could lose an acknowledged
//! transaction. `hole.rs` has the one exception.

use std::io;

use memchr::memmem;
use sha1::{Digest, Sha1};

use crate::LogFile;
use crate::file_system::read_full_at;
use crate::record::{HEADER_PREFIX, MAX_HEADER_LENGTH, parse_header};

/// The number of bytes that are read at a time.
const READ_SIZE: usize = 1 << 18;

/// The result of a search for intact records.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum TailScan {
    /// There is no intact record.
    NoRecord,
    /// The offset of the first intact record.
    Intact(u64),
    /// The file has too many header lines to check them all. This only happens with a crafted file.
    Undecided,
}

/// Searches `[from, end)` for an intact record. The number of bytes hashed is bounded by a multiple of the range's
/// length, plus a constant.
pub(crate) fn find_intact_record(file: &dyn LogFile, from: u64, end: u64) -> io::Result<TailScan> {
    let mut hash_budget = 4 * (end - from) + (64 << 20);
    let finder = memmem::Finder::new(HEADER_PREFIX);
    let mut at = from;
    let mut chunk = vec![0; READ_SIZE];
    while at < end {
        let want = usize::try_from(end - at)
            .unwrap_or(READ_SIZE)
            .min(READ_SIZE);
        let got = read_full_at(file, &mut chunk[..want], at)?;
        if got == 0 {
            break;
        }
        for found in finder.find_iter(&chunk[..got]) {
            let offset = at + found as u64;
            let Some((data, length, hash)) = header_at(file, offset, end)? else {
                continue;
            };
            if length > hash_budget {
                return Ok(TailScan::Undecided);
            }
            hash_budget -= length;
            if hash_of(file, data, length)? == hash {
                return Ok(TailScan::Intact(offset));
            }
        }
        if got < want || at + got as u64 == end {
            break;
        }
        // The next chunk overlaps this one, so that a header line across their boundary is found.
        at += (got - (HEADER_PREFIX.len() - 1)) as u64;
    }
    Ok(TailScan::NoRecord)
}

fn header_at(
    file: &dyn LogFile,
    offset: u64,
    end: u64,
) -> io::Result<Option<(u64, u64, [u8; 20])>> {
    let mut line = [0; MAX_HEADER_LENGTH];
    let got = read_full_at(file, &mut line, offset)?;
    let Some(newline) = memchr::memchr(b'\n', &line[..got]) else {
        return Ok(None);
    };
    let Ok(header) = parse_header(&line[..newline]) else {
        return Ok(None);
    };
    let data = offset + newline as u64 + 1;
    let fits = data
        .checked_add(header.length)
        .is_some_and(|last| last <= end);
    Ok(fits.then_some((data, header.length, header.hash)))
}

fn hash_of(file: &dyn LogFile, mut at: u64, mut length: u64) -> io::Result<[u8; 20]> {
    let mut hasher = Sha1::new();
    let mut chunk = vec![0; READ_SIZE];
    while length > 0 {
        let want = usize::try_from(length).unwrap_or(READ_SIZE).min(READ_SIZE);
        let got = read_full_at(file, &mut chunk[..want], at)?;
        if got == 0 {
            break;
        }
        hasher.update(&chunk[..got]);
        at += got as u64;
        length -= got as u64;
    }
    Ok(hasher.finalize().into())
}
