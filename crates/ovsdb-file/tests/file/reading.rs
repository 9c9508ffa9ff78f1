//! Reading: files that are larger than one read, and records that the caller drops or skips.

use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;

use ovsdb_file::{Disk, LogEnd, LogError, Magic, Reader, RecordBuffer};
use ovsdb_fixtures::record_log::read;

/// Returns a record with its header line.
fn record(text: &str) -> Vec<u8> {
    let mut buffer = RecordBuffer::new(Magic::Json);
    buffer.record(|out| out.extend_from_slice(text.as_bytes()));
    buffer.as_bytes().to_vec()
}

/// Returns a record whose text has `length` bytes.
fn filler(length: usize) -> Vec<u8> {
    record(&"x".repeat(length))
}

struct TestFile {
    path: PathBuf,
    /// The offset at which each part ends.
    ends: Vec<u64>,
    _dir: tempfile::TempDir,
}

impl TestFile {
    fn new(parts: &[&[u8]]) -> TestFile {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("a.db");
        std::fs::write(&path, parts.concat()).unwrap();
        let end = |count| parts[..count].iter().map(|it| it.len() as u64).sum();
        TestFile {
            path,
            ends: (1..=parts.len()).map(end).collect(),
            _dir: dir,
        }
    }

    fn reader(&self) -> Reader {
        Reader::open(&Disk, &self.path, None).unwrap()
    }

    fn end(&self) -> Result<LogEnd, LogError> {
        self.reader().finish()
    }

    fn is_damaged(&self) -> bool {
        matches!(self.end(), Err(LogError::Damaged { .. }))
    }
}

#[test]
fn records_of_any_size_are_read_back() {
    let lengths = [2, 100_000, 200_000, 5, 700_000, 3, 150_000, 150_000, 9];
    let texts = lengths.iter().zip('a'..);
    let texts: Vec<_> = texts.map(|(n, it)| it.to_string().repeat(*n)).collect();
    let records: Vec<_> = texts.iter().map(|text| record(text)).collect();
    let file = TestFile::new(&records.iter().map(Vec::as_slice).collect::<Vec<_>>());
    assert!(read(&file.path).unwrap() == texts);
    let end = file.end().unwrap();
    assert_eq!((end.base, end.offset), (file.ends[1], file.ends[8]));
}

/// The searches read pieces whose size is a power of two. These distances put what they look for across such an end.
fn distances() -> impl Iterator<Item = usize> {
    [1 << 16, 1 << 18]
        .into_iter()
        .flat_map(|it| it - 7..=it + 1)
}

#[test]
fn intact_record_is_found_at_any_distance_and_of_any_size() {
    let (first, garbage) = (record("{}"), vec![b'?'; 600_000]);
    assert!(TestFile::new(&[&first, &garbage]).end().is_ok());
    for distance in distances().chain([garbage.len()]) {
        let file = TestFile::new(&[&first, &garbage[..distance], &first]);
        assert!(file.is_damaged(), "{distance}");
    }
    assert!(TestFile::new(&[&first, b"?", &filler(600_000)]).is_damaged());
}

#[test]
fn mark_of_a_sync_is_found_at_any_distance_after_a_hole() {
    let (first, marked) = (record("{}"), record("{} "));
    let hole = vec![0; 512 - first.len()];
    for distance in distances() {
        // The lengths of these fillers have as many digits as the distance.
        let framing = filler(distance).len() - distance;
        let unmarked = filler(distance - framing - (marked.len() - 2));
        let file = TestFile::new(&[&first, &hole, &unmarked, &marked]);
        assert!(file.is_damaged(), "{distance}");
        let file = TestFile::new(&[&first, &hole, &unmarked, &first]);
        assert_eq!(file.end().unwrap().offset, file.ends[0], "{distance}");
    }
}

/// Each header line makes the search hash the rest of the file, which would take quadratic time.
#[test]
fn search_gives_up_on_many_false_headers_without_dropping_them() {
    let header = format!("OVSDB JSON 1000000 {}\n", "0".repeat(40));
    for (headers, is_damaged) in [(6, false), (100, true)] {
        let headers = header.repeat(headers);
        let file = TestFile::new(&[&record("{}"), headers.as_bytes(), &[b'?'; 1_000_000]]);
        assert_eq!(file.is_damaged(), is_damaged);
    }
}

#[test]
fn file_that_shrinks_while_it_is_read_ends_the_reading() {
    let first = record("{}");
    let shrunk = |rest: &[u8]| {
        let file = TestFile::new(&[&first, rest]);
        let reader = file.reader();
        let opened = std::fs::File::options().write(true).open(&file.path);
        opened.unwrap().set_len(400_000).unwrap();
        reader.finish()
    };
    let error = shrunk(&filler(600_000)).unwrap_err();
    assert!(
        matches!(error, LogError::Changed { found: 400_000, .. }),
        "{error}"
    );
    let end = shrunk(&vec![b'?'; 600_000]).unwrap();
    assert_eq!(end.offset, first.len() as u64);
}

#[test]
fn dropped_record_counts_as_incomplete_unless_it_is_the_first() {
    let records = [filler(1), filler(20), filler(300)];
    let parts = records.each_ref().map(Vec::as_slice);
    for (count, kept) in [(1, 1), (2, 1), (3, 2)] {
        let file = TestFile::new(&parts[..count]);
        let mut reader = file.reader();
        while reader.next_record().unwrap().is_some() {}
        for _ in 0..2 {
            reader.drop_last("unusable".to_owned());
        }
        let end = reader.finish().unwrap();
        let offset = file.ends[kept - 1];
        assert_eq!(
            (end.records, end.offset, end.base),
            (kept as u64, offset, offset)
        );
        let dropped = (kept < count).then(|| (offset, parts[kept].len() as u64));
        assert_eq!(end.torn.map(|it| (it.offset, it.length)), dropped);
    }
}

#[test]
fn reading_continues_after_skipped_damage() {
    let mut other_kind = RecordBuffer::new(Magic::Cluster);
    other_kind.record(|out| out.extend_from_slice(b"{}"));
    for damage in [b"garbage", other_kind.as_bytes()] {
        let file = TestFile::new(&[&record("[1]"), damage, &record("[2]")]);
        let mut reader = file.reader();
        reader.next_record().unwrap();
        reader.next_record().unwrap_err();
        assert_eq!(reader.skip_damage().unwrap(), damage.len() as u64);
        assert_eq!(reader.next_record().unwrap().unwrap().json, "[2]");
    }
}

#[test]
fn incomplete_record_is_saved_in_place_of_an_earlier_copy() {
    let file = TestFile::new(&[&record("{}"), &filler(100)[..90]]);
    let torn = file.end().unwrap().torn.unwrap();
    assert_eq!((torn.offset, torn.length), (file.ends[0], 90));
    let copy = file.path.with_extension(format!("db.torn-{}", torn.offset));
    for mode in [0o600, 0o400] {
        std::fs::set_permissions(&file.path, PermissionsExt::from_mode(mode)).unwrap();
        let message = torn.save(&file.path);
        assert_eq!(
            std::fs::read(&copy).unwrap(),
            filler(100)[..90],
            "{message}"
        );
        let found = std::fs::metadata(&copy).unwrap().permissions().mode();
        assert_eq!(found & 0o777, mode);
        std::fs::remove_file(&copy).unwrap();
        std::fs::write(&copy, "an earlier copy").unwrap();
    }
}
