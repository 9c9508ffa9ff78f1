//! The queue in front of an output where a write can block, as for a pipe that nothing reads. A thread writes its
//! lines, so that the threads that log never wait. Lines for a regular file are written directly.
//!
//! The queue is bounded. Lines that find it full are dropped, and their number is logged once there is room again.

use std::collections::VecDeque;
use std::fs::File;
use std::io::{self, Write};
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::{Condvar, Mutex};
use rustix::fs::{FileType, fstat};
use rustix::io::Errno;

/// Maximum number of queued lines. When reached, more lines are dropped.
const MAX_LINES: usize = 8192;
/// Maximum size of the queued lines, in bytes. When reached, more lines are dropped.
const MAX_BYTES: usize = 4 << 20;
/// Factor of both limits for errors: the last one is the reason why the program ends.
const ERROR_LIMIT_FACTOR: usize = 2;
/// Maximum time that [`LineQueue::flush`] waits for a single line to be written.
const LINE_TIMEOUT: Duration = Duration::from_secs(1);
/// Maximum time that [`LineQueue::flush`] waits for all lines.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(5);

#[derive(Debug, Clone)]
pub(crate) enum LineOutput {
    /// Standard error. Another file may take its place at any time.
    Console,
    File(Arc<File>),
}

impl LineOutput {
    /// Returns whether a write can block until another process reads.
    fn may_block(&self) -> bool {
        let found = match self {
            LineOutput::Console => fstat(rustix::stdio::stderr()),
            LineOutput::File(file) => fstat(file),
        };
        let kind = found.map(|found| FileType::from_raw_mode(found.st_mode));
        !kind.is_ok_and(|kind| kind == FileType::RegularFile)
    }

    /// Writes a line. Ignores errors, such as that of a full disk: the line is lost, and the next one is tried again.
    fn write(&self, line: &str) {
        let _ = match self {
            // Not by `std::io::stderr`: another thread may hold its lock for long in a write that blocks.
            LineOutput::Console => write_console(line.as_bytes()),
            LineOutput::File(file) => (&**file).write_all(line.as_bytes()),
        };
    }
}

fn write_console(mut bytes: &[u8]) -> io::Result<()> {
    while !bytes.is_empty() {
        match rustix::io::write(rustix::stdio::stderr(), bytes) {
            Ok(0) => return Err(io::ErrorKind::WriteZero.into()),
            Ok(count) => bytes = bytes.get(count..).unwrap_or_default(),
            Err(Errno::INTR) => {}
            // Another process can have set the shared file description to non-blocking.
            Err(Errno::AGAIN) => std::thread::sleep(Duration::from_millis(10)),
            Err(error) => return Err(error.into()),
        }
    }
    Ok(())
}

/// The queue of one destination. It has no thread until a line has to wait.
#[derive(Debug)]
pub(crate) struct LineQueue {
    queue: Arc<Queue>,
}

#[derive(Debug)]
struct Queue {
    state: Mutex<State>,
    changed: Condvar,
}

#[derive(Debug, Default)]
struct State {
    lines: VecDeque<(LineOutput, String)>,
    bytes: usize,
    /// Whether the writing thread has been started.
    has_thread: bool,
    /// Whether the thread is writing a line, which it has removed from the queue.
    writing: bool,
    /// The number of lines that the thread has written.
    written: u64,
    /// The number of lines that found the queue full since [`LineQueue::take_dropped`] returned it last.
    dropped: u64,
}

impl LineQueue {
    pub(crate) fn new() -> LineQueue {
        LineQueue {
            queue: Arc::new(Queue {
                state: Mutex::default(),
                changed: Condvar::new(),
            }),
        }
    }

    /// Writes a line directly if this cannot block, otherwise queues it. Errors have a larger limit (`is_error`).
    pub(crate) fn put(&self, output: &LineOutput, line: String, is_error: bool) {
        if !output.may_block() {
            return output.write(&line);
        }
        let mut state = self.queue.state.lock();
        let factor = if is_error { ERROR_LIMIT_FACTOR } else { 1 };
        let full = state.lines.len() >= factor * MAX_LINES
            || state.bytes.saturating_add(line.len()) > factor * MAX_BYTES;
        if full || !self.start_thread(&mut state) {
            state.dropped += 1;
            return;
        }
        state.bytes += line.len();
        state.lines.push_back((output.clone(), line));
        self.queue.changed.notify_all();
    }

    /// Starts the writing thread if there is none. Returns whether there is one.
    fn start_thread(&self, state: &mut State) -> bool {
        if !state.has_thread {
            let queue = Arc::clone(&self.queue);
            let thread = std::thread::Builder::new().name("log".to_owned());
            state.has_thread = thread.spawn(move || queue.write_lines()).is_ok();
        }
        state.has_thread
    }

    /// Returns the number of lines that were dropped since the last call, and resets it. Returns `None` if it is 0, or
    /// as long as the queue is more than half full.
    pub(crate) fn take_dropped(&self) -> Option<u64> {
        let mut state = self.queue.state.lock();
        let has_room = state.lines.len() < MAX_LINES / 2 && state.bytes < MAX_BYTES / 2;
        let dropped = (has_room && state.dropped > 0).then_some(state.dropped)?;
        state.dropped = 0;
        Some(dropped)
    }

    /// Waits until all lines are written, but at most [`FLUSH_TIMEOUT`]. Returns whether they are.
    pub(crate) fn flush(&self) -> bool {
        let begin = Instant::now();
        let mut state = self.queue.state.lock();
        while state.writing || !state.lines.is_empty() {
            let before = state.written;
            let timeout = self.queue.changed.wait_for(&mut state, LINE_TIMEOUT);
            let stuck = timeout.timed_out() && state.written == before;
            if stuck || begin.elapsed() > FLUSH_TIMEOUT {
                return false;
            }
        }
        true
    }
}

impl Queue {
    /// Writes lines until the process ends.
    fn write_lines(&self) {
        loop {
            let (output, line) = self.next();
            output.write(&line);
            let mut state = self.state.lock();
            state.writing = false;
            state.written += 1;
            self.changed.notify_all();
        }
    }

    /// Waits for a line, and removes it from the queue.
    fn next(&self) -> (LineOutput, String) {
        let mut state = self.state.lock();
        loop {
            if let Some((output, line)) = state.lines.pop_front() {
                state.bytes = state.bytes.saturating_sub(line.len());
                state.writing = true;
                return (output, line);
            }
            self.changed.wait(&mut state);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::io::{BufRead, BufReader};
    use std::os::fd::OwnedFd;

    use super::*;

    fn pipe() -> io::Result<(BufReader<File>, LineOutput)> {
        let (reader, writer) = io::pipe()?;
        let reader = File::from(OwnedFd::from(reader));
        let output = LineOutput::File(Arc::new(OwnedFd::from(writer).into()));
        Ok((BufReader::new(reader), output))
    }

    #[test]
    fn pipe_without_reader_drops_lines_and_blocks_no_writer() -> io::Result<()> {
        let (mut reader, output) = pipe()?;
        let queue = LineQueue::new();
        let filler = "x".repeat(1000);
        for n in 0..20_000 {
            queue.put(&output, format!("{n} {filler}\n"), false);
        }
        assert_eq!(queue.take_dropped(), None, "the queue is full");
        queue.put(&output, "last line\n".to_owned(), true);
        let begin = Instant::now();
        assert!(!queue.flush());
        assert!(begin.elapsed() < FLUSH_TIMEOUT);
        let (mut lines, mut line) = (0u64, String::new());
        let mut numbers = Vec::new();
        while line != "last line\n" {
            line.clear();
            assert_ne!(reader.read_line(&mut line)?, 0);
            lines += 1;
            if let Some((number, rest)) = line.split_once(' ')
                && let Ok(number) = number.parse::<u32>()
            {
                assert_eq!(rest.trim_end(), filler);
                numbers.push(number);
            }
        }
        assert!(numbers.is_sorted() && numbers.len() < 20_000);
        assert!(queue.flush());
        let bytes = filler.len() + 2;
        assert!(lines > (MAX_BYTES / (bytes + 6)) as u64, "{lines}");
        assert_eq!(queue.take_dropped(), Some(20_001 - lines));
        assert_eq!(queue.take_dropped(), None);
        Ok(())
    }

    #[test]
    fn closed_pipe_drops_lines_without_error() -> io::Result<()> {
        let (reader, output) = pipe()?;
        drop(reader);
        let queue = LineQueue::new();
        for _ in 0..1000 {
            queue.put(&output, "lost\n".to_owned(), false);
        }
        assert!(queue.flush());
        Ok(())
    }

    #[test]
    fn regular_file_is_written_directly() -> io::Result<()> {
        let dir = tempfile::tempdir()?;
        let path = dir.path().join("log");
        let output = LineOutput::File(Arc::new(File::create(&path)?));
        let queue = LineQueue::new();
        queue.put(&output, "one\n".to_owned(), false);
        assert_eq!(std::fs::read_to_string(&path)?, "one\n");
        assert!(!queue.queue.state.lock().has_thread);
        Ok(())
    }
}
