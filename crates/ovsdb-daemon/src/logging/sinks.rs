//! The destinations of log lines: the console, syslog, and a file for each database.

use std::fs::File;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicU8, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use jiff::Timestamp;
use parking_lot::{Mutex, RwLock};
use tracing::level_filters::LevelFilter;
use tracing::{Level, Metadata};

use crate::logging::DatabaseName;
use crate::logging::levels::{Levels, level_of};
use crate::logging::line::{Parts, max_length};
use crate::logging::modules;
use crate::logging::modules::{MODULES, module_of};
use crate::logging::names::Facility;
use crate::logging::pattern;
use crate::logging::pattern::{EventDetails, Pattern};
use crate::logging::problem::Problem;
use crate::logging::queue::{LineOutput, LineQueue};
use crate::logging::rate_limit::{LineRateLimit, RateDecision};
use crate::logging::syslog::{Method, SyslogSender, TARGET_PATTERN};
use crate::logging::wait_budget::{MAX_WAIT, WaitBudget};
use crate::logging::{ALWAYS_ENABLED, Shape};

pub(crate) enum LineFormat {
    Json,
    Pattern(Pattern),
}

impl LineFormat {
    fn new(shape: Shape, pattern: &str) -> RwLock<LineFormat> {
        RwLock::new(match shape {
            Shape::Json => LineFormat::Json,
            Shape::Text => LineFormat::Pattern(Pattern::parse(pattern)),
        })
    }

    /// Sets the pattern of the next lines. They are no JSON any more.
    pub(crate) fn set(format: &RwLock<LineFormat>, pattern: &str) {
        let pattern = LineFormat::Pattern(Pattern::parse(pattern));
        *format.write() = pattern;
    }
}

/// The console, which is standard error.
pub(crate) struct Console {
    pub(crate) levels: Levels,
    pub(crate) format: RwLock<LineFormat>,
    pub(super) queue: LineQueue,
}

/// The destination of one log file.
pub(crate) struct FileSink {
    /// The short name of the file's database; `None` if the process has a single log file for all databases.
    pub(crate) database: Option<&'static str>,
    pub(crate) levels: Levels,
    pub(crate) format: RwLock<LineFormat>,
    pub(crate) state: Mutex<LogFile>,
    pub(super) queue: LineQueue,
}

impl FileSink {
    /// Sets the file of the next lines, and closes the former one.
    pub(crate) fn replace(&self, file: Option<File>) {
        let former = std::mem::replace(&mut self.state.lock().file, file.map(Arc::new));
        if let Some(former) = former {
            self.queue.close(former);
        }
    }
}

#[derive(Default)]
pub(crate) struct LogFile {
    /// The path; `None` if no log file is configured.
    pub(crate) path: Option<PathBuf>,
    /// The open file; `None` after `vlog/close`, or if it could not be opened.
    pub(crate) file: Option<Arc<File>>,
    /// The last warning or error, even if its level is not logged.
    pub(crate) problem: Option<Problem>,
}

/// Syslog, and the target of `--syslog-target`.
pub(crate) struct Syslog {
    pub(crate) levels: Levels,
    pub(crate) format: RwLock<LineFormat>,
    /// The number of the facility, or [`FACILITY_UNSET`].
    facility: AtomicU8,
    senders: RwLock<Senders>,
}

const FACILITY_UNSET: u8 = u8::MAX;

struct Senders {
    method: Method,
    /// The sender of the method; `None` if the method sends nothing.
    sender: Option<Mutex<SyslogSender>>,
    /// The sender of `--syslog-target`, with its pattern.
    target: Option<(Pattern, Mutex<SyslogSender>)>,
}

impl Syslog {
    fn new(level: LevelFilter) -> Syslog {
        Syslog {
            levels: Levels::new(level),
            format: LineFormat::new(Shape::Text, pattern::SYSLOG),
            facility: AtomicU8::new(FACILITY_UNSET),
            senders: RwLock::new(Senders {
                method: Method::Null,
                sender: None,
                target: None,
            }),
        }
    }

    /// Sets how the next messages are sent.
    pub(crate) fn open(&self, method: Method, target: Option<SyslogSender>) {
        let address = method.address();
        let mut senders = self.senders.write();
        *senders = Senders {
            sender: address.map(|address| Mutex::new(SyslogSender::new(address))),
            method,
            target: target.map(|target| (Pattern::parse(TARGET_PATTERN), Mutex::new(target))),
        };
    }

    pub(crate) fn set_facility(&self, facility: Facility) {
        self.facility.store(facility.number(), Ordering::Relaxed);
    }

    fn facility(&self) -> Option<Facility> {
        Facility::numbered(self.facility.load(Ordering::Relaxed))
    }

    /// Returns the pattern of the prefix that the method adds to each message.
    pub(crate) fn prefix(&self) -> &'static str {
        self.senders.read().method.prefix()
    }

    /// Returns the number of messages that syslog has not taken, once it takes them again.
    fn take_dropped(&self) -> Option<u64> {
        let senders = self.senders.read();
        senders.sender.as_ref()?.lock().take_dropped()
    }

    fn write(&self, details: &EventDetails<'_>, text: &str) {
        let senders = self.senders.read();
        if let Some(sender) = &senders.sender {
            let line = match &*self.format.read() {
                LineFormat::Json => text.to_owned(),
                LineFormat::Pattern(pattern) => pattern.line(details, text),
            };
            for line in line.lines().filter(|line| !line.is_empty()) {
                sender.lock().send(&senders.method.message(details, line));
            }
        }
        if let Some((pattern, target)) = &senders.target {
            target.lock().send(&pattern.line(details, text));
        }
    }
}

/// All destinations, and the common parts of their lines.
pub(crate) struct Sinks {
    pub(crate) console: Console,
    pub(crate) syslog: Syslog,
    pub(crate) databases: [DatabaseName; 2],
    /// The log file of the first database, or of all databases, and that of the second one.
    pub(crate) files: [FileSink; 2],
    pub(crate) rate_limit: LineRateLimit,
    wait_budget: Mutex<WaitBudget>,
    /// The number of the next line (`%N`).
    next_line: AtomicU64,
    program: &'static str,
    pub(crate) subprogram: RwLock<&'static str>,
    host: String,
    started: Instant,
    /// The index of the module for events without a counterpart in `ovsdb-server`.
    default_module: usize,
}

impl Sinks {
    /// Creates the destinations. With `per_database` each database has a log file of its own. Otherwise the process
    /// logs as `ovsdb-server`.
    pub(crate) fn new(
        (console, files): (LevelFilter, LevelFilter),
        shape: Shape,
        databases: [DatabaseName; 2],
        per_database: bool,
    ) -> Sinks {
        let file = |database: DatabaseName| FileSink {
            database: per_database.then_some(database.short),
            levels: Levels::new(files),
            format: LineFormat::new(shape, pattern::FILE),
            state: Mutex::default(),
            queue: LineQueue::new(move |lines| {
                tracing::warn!(
                    db = per_database.then_some(database.short),
                    "{lines} lines for the log file were dropped: it was too slow, or could not be written"
                );
            }),
        };
        let (program, syslog) = if per_database {
            ("ovn-ic-db", LevelFilter::OFF)
        } else {
            ("ovsdb-server", console)
        };
        let system = rustix::system::uname();
        Sinks {
            console: Console {
                levels: Levels::new(console),
                format: LineFormat::new(shape, pattern::CONSOLE),
                queue: LineQueue::new(|lines| {
                    tracing::warn!(
                        "{lines} lines for the console were dropped: the reader was too slow"
                    );
                }),
            },
            syslog: Syslog::new(syslog),
            files: databases.map(file),
            databases,
            rate_limit: LineRateLimit::new(),
            wait_budget: Mutex::new(WaitBudget::new(Instant::now())),
            next_line: AtomicU64::new(1),
            program,
            subprogram: RwLock::new(""),
            host: system.nodename().to_string_lossy().into_owned(),
            started: Instant::now(),
            default_module: modules::default_module(!per_database),
        }
    }

    /// Returns the log file of a database, or the only one for `None`.
    pub(crate) fn file(&self, database: Option<&'static str>) -> &FileSink {
        let [first, second] = &self.files;
        if database == Some(self.databases[1].short) {
            second
        } else {
            first
        }
    }

    /// Returns the most detailed level that any destination logs.
    pub(crate) fn most_detailed_level(&self) -> LevelFilter {
        let levels = self.all_levels().map(Levels::most_detailed);
        levels.max().unwrap_or(ALWAYS_ENABLED).max(ALWAYS_ENABLED)
    }

    /// Returns whether an event is processed: a destination logs it, or its level is always enabled.
    pub(crate) fn is_enabled(&self, metadata: &Metadata<'_>) -> bool {
        let level = *metadata.level();
        level <= ALWAYS_ENABLED || {
            let module = module_of(metadata, self.default_module);
            self.all_levels()
                .any(|levels| levels.is_enabled(module, level))
        }
    }

    fn all_levels(&self) -> impl Iterator<Item = &Levels> {
        let files = self.files.iter().map(|file| &file.levels);
        files.chain([&self.console.levels, &self.syslog.levels])
    }

    /// Logs an event to the destinations of its level and its database, unless the rate limit drops it.
    pub(crate) fn log(&self, parts: &Parts, metadata: &Metadata<'_>) {
        let module = module_of(metadata, self.default_module);
        self.record_problem(parts, *metadata.level());
        match self.rate_limit.check(metadata, module, Instant::now()) {
            RateDecision::Drop => return,
            RateDecision::After(message) => {
                let report = Parts {
                    message,
                    tag: parts.tag.clone(),
                    ..Parts::default()
                };
                self.write(&report, metadata, module);
            }
            RateDecision::Write => {}
        }
        self.write(parts, metadata, module);
        if let Some(lines) = self.syslog.take_dropped() {
            tracing::warn!("{lines} lines for syslog were dropped: the reader was too slow");
        }
        let now = Instant::now();
        let left = self.wait_budget.lock().left(now);
        self.wait(left, MAX_WAIT);
        self.wait_budget.lock().spend(now.elapsed());
    }

    /// Waits at most `timeout` until the lines so far are written, and not for an output at which a single write takes
    /// `line_timeout`. Returns whether the console has its lines, and whether the files have theirs.
    pub(crate) fn wait(&self, timeout: Duration, line_timeout: Duration) -> (bool, bool) {
        let deadline = Instant::now() + timeout;
        let wait = |queue: &LineQueue| queue.wait(deadline, line_timeout);
        let files = self.files.each_ref().map(|file| wait(&file.queue));
        (wait(&self.console.queue), files == [true; 2])
    }

    /// Returns the log files that an event goes to.
    fn files_of(&self, parts: &Parts) -> impl Iterator<Item = &FileSink> {
        let database = parts.tag.database.map(|it| it.short);
        let files = self.files.iter();
        files.filter(move |file| {
            file.database.is_none() || database.is_none() || database == file.database
        })
    }

    /// Stores a warning or an error for status reports.
    fn record_problem(&self, parts: &Parts, level: Level) {
        for file in self.files_of(parts) {
            if let Some(problem) = Problem::of(parts, level) {
                file.state.lock().problem = Some(problem);
            }
        }
    }

    /// Writes a line to the destinations that log its level.
    fn write(&self, parts: &Parts, metadata: &Metadata<'_>, module: usize) {
        let level = *metadata.level();
        let mut details = None;
        let details = &mut || -> EventDetails<'_> {
            let now = Timestamp::now();
            let (number, now) = *details.get_or_insert_with(|| {
                let number = self.next_line.fetch_add(1, Ordering::Relaxed);
                (number, now)
            });
            EventDetails {
                program: self.program,
                subprogram: *self.subprogram.read(),
                host: &self.host,
                facility: self.syslog.facility(),
                module: MODULES[module],
                level: level_of(level),
                number,
                now,
                age: self.started.elapsed().as_millis(),
            }
        };
        let line = |format: &RwLock<LineFormat>, details: &EventDetails<'_>, named: bool| {
            let mut line = match &*format.read() {
                LineFormat::Json => parts.json_line(metadata.target(), level),
                LineFormat::Pattern(pattern) => {
                    let text = if named {
                        parts.named_text(max_length(level))
                    } else {
                        parts.text(max_length(level))
                    };
                    pattern.line(details, &text)
                }
            };
            line.push('\n');
            line
        };
        if self.console.levels.is_enabled(module, level) {
            let line = line(&self.console.format, &details(), true);
            let is_error = level == Level::ERROR;
            self.console.queue.put(LineOutput::Console, line, is_error);
        }
        if self.syslog.levels.is_enabled(module, level) {
            let text = parts.named_text(max_length(level));
            self.syslog.write(&details(), &text);
        }
        for file in self.files_of(parts) {
            let is_enabled = file.levels.is_enabled(module, level);
            let Some(open) = is_enabled.then(|| file.state.lock().file.clone()).flatten() else {
                continue;
            };
            let line = line(&file.format, &details(), false);
            let is_error = level == Level::ERROR;
            file.queue.put(LineOutput::File(open), line, is_error);
        }
    }
}
