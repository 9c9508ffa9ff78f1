//! The queue in front of the console or a log file. A separate thread writes the lines, because any write can block,
//! for example on a pipe that nothing reads or on a disk that hangs.
//!
//! The queue is bounded. Lines that find it full or cannot be written are dropped, and their number is logged once lines
//! are written again.

use std::cell::Cell;
use std::collections::VecDeque;
use std::fs::File;
use std::io::{self, Write};
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::{Condvar, Mutex};
use rustix::io::Errno;

/// Maximum number of queued lines. When reached, more lines are dropped.
const MAX_LINES: usize = 8192;
/// Maximum size of the queued lines, in bytes. When reached, more lines are dropped.
const MAX_BYTES: usize = 4 << 20;
/// Factor of both limits for errors: the last one is the reason why the program ends.
const ERROR_LIMIT_FACTOR: usize = 2;

thread_local! {
    /// Whether this thread writes the lines of a queue. It logs, too, and must not wait for itself.
    static IS_WRITER: Cell<bool> = const { Cell::new(false) };
}

#[derive(Debug, Clone)]
pub(crate) enum LineOutput {
    /// Standard error. Another file may take its place at any time.
    Console,
    File(Arc<File>),
}

impl LineOutput {
    fn write(&self, line: &str) -> io::Result<()> {
        match self {
            // Not by `std::io::stderr`: another thread may hold its lock for long in a write that blocks.
            LineOutput::Console => write_console(line.as_bytes()),
            LineOutput::File(file) => (&**file).write_all(line.as_bytes()),
        }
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

/// The queue of one destination. It has no thread until the first line.
pub(crate) struct LineQueue {
    queue: Arc<Queue>,
}

struct Queue {
    state: Mutex<State>,
    has_lines: Condvar,
    has_written: Condvar,
    /// Logs the number of dropped lines.
    report_dropped: Box<dyn Fn(u64) + Send + Sync>,
}

#[derive(Default)]
struct State {
    lines: VecDeque<(LineOutput, String)>,
    bytes: usize,
    /// Whether the writing thread has been started.
    has_thread: bool,
    /// Since when the thread has been writing a line, which it has removed from the queue. `None` if it is not.
    writing_since: Option<Instant>,
    /// The number of lines that were queued, and of those that the thread has finished with.
    queued: u64,
    finished: u64,
    /// The number of lines that were dropped since the last report.
    dropped: u64,
}

impl LineQueue {
    pub(crate) fn new(report_dropped: impl Fn(u64) + Send + Sync + 'static) -> LineQueue {
        LineQueue {
            queue: Arc::new(Queue {
                state: Mutex::default(),
                has_lines: Condvar::new(),
                has_written: Condvar::new(),
                report_dropped: Box::new(report_dropped),
            }),
        }
    }

    /// Queues a line. Errors have a larger limit (`is_error`).
    pub(crate) fn put(&self, output: LineOutput, line: String, is_error: bool) {
        let mut state = self.queue.state.lock();
        let factor = if is_error { ERROR_LIMIT_FACTOR } else { 1 };
        let full = state.lines.len() >= factor * MAX_LINES
            || state.bytes.saturating_add(line.len()) > factor * MAX_BYTES;
        if full || !self.start_thread(&mut state) {
            state.dropped += u64::from(!line.is_empty());
            return;
        }
        state.bytes += line.len();
        state.queued += 1;
        state.lines.push_back((output, line));
        self.queue.has_lines.notify_one();
    }

    /// Lets the thread close a file after its last line. On a network file system, closing waits for the server.
    pub(crate) fn close(&self, file: Arc<File>) {
        self.put(LineOutput::File(file), String::new(), true);
    }

    /// Starts the writing thread before the first line, for which the system may have no thread left.
    pub(crate) fn start(&self) {
        self.start_thread(&mut self.queue.state.lock());
    }

    /// Returns whether the writing thread has started. Lines are dropped until then.
    pub(crate) fn has_thread(&self) -> bool {
        self.queue.state.lock().has_thread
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

    /// Waits until the lines that are queued by now are written, and returns whether they are. Gives up at `deadline`,
    /// or once a single write has taken `line_timeout`. So an output that hangs costs that time only once.
    pub(crate) fn wait(&self, deadline: Instant, line_timeout: Duration) -> bool {
        let mut state = self.queue.state.lock();
        let queued = state.queued;
        while state.finished < queued {
            let now = Instant::now();
            let end = deadline.min(state.writing_since.unwrap_or(now) + line_timeout);
            if end <= now || IS_WRITER.get() {
                return false;
            }
            self.queue.has_written.wait_until(&mut state, end);
        }
        true
    }
}

impl Queue {
    /// Writes lines until the process ends.
    fn write_lines(&self) {
        IS_WRITER.set(true);
        loop {
            let (output, line) = self.next();
            let written = output.write(&line);
            drop(output);
            if written.is_err() {
                self.state.lock().dropped += 1;
            } else if !line.is_empty()
                && let Some(dropped) = self.take_dropped()
            {
                (self.report_dropped)(dropped);
            }
            let mut state = self.state.lock();
            state.writing_since = None;
            state.finished += 1;
            self.has_written.notify_all();
        }
    }

    /// Waits for a line, and removes it from the queue.
    fn next(&self) -> (LineOutput, String) {
        let mut state = self.state.lock();
        loop {
            if let Some((output, line)) = state.lines.pop_front() {
                state.bytes = state.bytes.saturating_sub(line.len());
                state.writing_since = Some(Instant::now());
                return (output, line);
            }
            self.has_lines.wait(&mut state);
        }
    }

    /// Returns the number of lines that were dropped since the last call, and resets it. Returns `None` if it is 0, or
    /// as long as the queue is more than half full.
    fn take_dropped(&self) -> Option<u64> {
        let mut state = self.state.lock();
        let has_room = state.lines.len() < MAX_LINES / 2 && state.bytes < MAX_BYTES / 2;
        (has_room && state.dropped > 0).then(|| std::mem::take(&mut state.dropped))
    }
}

#[cfg(test)]
mod tests {
    use std::io::{BufRead, BufReader};
    use std::os::fd::OwnedFd;
    use std::sync::mpsc::{Receiver, channel};

    use super::*;

    const LONG: Duration = Duration::from_secs(60);

    fn pipe() -> io::Result<(BufReader<File>, LineOutput)> {
        let (reader, writer) = io::pipe()?;
        let reader = File::from(OwnedFd::from(reader));
        let output = LineOutput::File(Arc::new(OwnedFd::from(writer).into()));
        Ok((BufReader::new(reader), output))
    }

    /// Returns a queue, and the receiver of its reports of dropped lines.
    fn queue() -> (LineQueue, Receiver<u64>) {
        let (reports, received) = channel();
        let report = move |lines| reports.send(lines).expect("a receiver");
        (LineQueue::new(report), received)
    }

    fn flush(queue: &LineQueue) -> bool {
        queue.wait(Instant::now() + LONG, LONG)
    }

    #[test]
    fn pipe_without_reader_drops_lines_and_blocks_no_writer() -> io::Result<()> {
        let (mut reader, output) = pipe()?;
        let (queue, dropped) = queue();
        let filler = "x".repeat(1000);
        for n in 0..20_000 {
            queue.put(output.clone(), format!("{n} {filler}\n"), false);
        }
        assert_eq!(dropped.try_recv().ok(), None, "the queue is full");
        queue.put(output.clone(), "last line\n".to_owned(), true);
        // Only the first call waits. If each one did, this would hang for hours.
        for _ in 0..100_000 {
            assert!(!queue.wait(Instant::now() + LONG, Duration::from_millis(100)));
        }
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
        assert!(flush(&queue));
        let bytes = filler.len() + 2;
        assert!(lines > (MAX_BYTES / (bytes + 6)) as u64, "{lines}");
        assert_eq!(Vec::from_iter(dropped.try_iter()), [20_001 - lines]);
        Ok(())
    }

    #[test]
    fn failed_writes_are_reported_after_the_next_successful_one() -> io::Result<()> {
        let ((reader, closed), (_reader, open)) = (pipe()?, pipe()?);
        drop(reader);
        let (queue, dropped) = queue();
        for _ in 0..1000 {
            queue.put(closed.clone(), "lost\n".to_owned(), false);
        }
        assert!(flush(&queue));
        assert_eq!(dropped.try_recv().ok(), None);
        queue.put(open, "written\n".to_owned(), false);
        assert!(flush(&queue));
        assert_eq!(Vec::from_iter(dropped.try_iter()), [1000]);
        Ok(())
    }
}
