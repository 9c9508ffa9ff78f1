//! The program's log: lines on the console, in files and in syslog.
//!
//! An event about one database has the field `db`, with its short or its full name. The field can also be on a
//! span around it ([`of_database`]). Such an event goes to the log file of that database; an event without the field
//! goes to all log files. The console gets all events.
//!
//! The `vlog` module of an event follows from the Rust module that logs it (`modules`). The event can name another
//! one as its target.

mod database_log;
mod json_line;
mod levels;
mod line;
pub mod log_control;
mod modules;
pub mod names;
mod opening;
mod pattern;
mod problem;
mod queue;
mod rate_limit;
mod sinks;
pub mod specification;
mod syslog;
mod wait_budget;

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use ovsdb_util::blocking::run_blocking;
use tokio::sync::Semaphore;
use tracing::level_filters::LevelFilter;
use tracing::span::{Attributes, Id};
use tracing::subscriber::Interest;
use tracing::{Event, Level, Metadata, Subscriber};
use tracing_subscriber::Registry;
use tracing_subscriber::layer::{Context, Layer, SubscriberExt};
use tracing_subscriber::registry::LookupSpan;

use line::{DatabaseTag, Parts};
use sinks::Sinks;
use syslog::{Method, SyslogAddress, SyslogSender};

pub use database_log::DatabaseLog;
pub use problem::Problem;

/// The names of a database that can have its own log file. The methods of [`Logging`] take the short one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DatabaseName {
    pub short: &'static str,
    /// The name in the schema.
    pub full: &'static str,
}

/// The format of log lines.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Shape {
    /// Text with the patterns of `ovsdb-server`.
    #[default]
    Text,
    /// A JSON object for each line.
    Json,
}

impl Shape {
    /// Reads `text` or `json`. Returns `None` for any other text.
    pub fn parse(text: &str) -> Option<Shape> {
        match text {
            "text" => Some(Shape::Text),
            "json" => Some(Shape::Json),
            _ => None,
        }
    }
}

/// The level up to which events are processed even if no destination logs them. Status reports show the last warning
/// or error ([`problem`]), and the spans with the field `db` are at level error.
const ALWAYS_ENABLED: LevelFilter = LevelFilter::WARN;

/// Maximum levels of libraries whose events are too detailed for operators. Their callers log the results.
const LIBRARY_LEVELS: [(&str, LevelFilter); 2] =
    [("openraft", LevelFilter::OFF), ("hyper", LevelFilter::OFF)];

/// Maximum time that [`flush`] waits for all lines, and for a single one.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(5);
const LINE_TIMEOUT: Duration = Duration::from_secs(1);
/// Maximum time that [`before_reply`] waits.
const REPLY_TIMEOUT: Duration = Duration::from_millis(250);

/// The handle on the log: its levels, patterns and files can be changed at any time.
#[derive(Clone)]
pub struct Logging {
    sinks: Arc<Sinks>,
    /// Limits the threads that open files.
    openers: Arc<Semaphore>,
}

/// The log of the process, after [`Logging::start`].
static GLOBAL: OnceLock<Logging> = OnceLock::new();

/// Waits until all lines are written, with a time limit for outputs that nothing reads. Returns whether the console
/// has all its lines. To be called before the process ends, and before a direct write to the console.
pub fn flush() -> bool {
    GLOBAL.get().is_none_or(Logging::flush)
}

/// Waits a moment for lines that are not written yet, while other tasks continue. Scripts read the log as soon as they
/// have the reply to a control command.
pub(crate) fn before_reply() {
    if let Some(Logging { sinks, .. }) = GLOBAL.get()
        && sinks.wait(Duration::ZERO, Duration::ZERO) != (true, true)
    {
        run_blocking(|| sinks.wait(REPLY_TIMEOUT, REPLY_TIMEOUT));
    }
}

impl Logging {
    /// Starts to log to the console at `level`, for the whole process. With `per_database` each database has a log file
    /// of its own. Otherwise there is one file, and the process logs as `ovsdb-server`.
    ///
    /// # Errors
    /// If the process has a `tracing` subscriber already.
    pub fn start(
        level: LevelFilter,
        shape: Shape,
        databases: [DatabaseName; 2],
        per_database: bool,
    ) -> Result<Self, tracing::dispatcher::SetGlobalDefaultError> {
        let (logging, subscriber) = Self::build((level, level), shape, databases, per_database);
        tracing::subscriber::set_global_default(subscriber)?;
        // It is not set yet: the line above fails for a second log.
        let _ = GLOBAL.set(logging.clone());
        logging.sinks.console.queue.start();
        crate::panic_hook::install();
        Ok(logging)
    }

    fn build(
        levels: (LevelFilter, LevelFilter),
        shape: Shape,
        databases: [DatabaseName; 2],
        per_database: bool,
    ) -> (Self, impl Subscriber + Send + Sync) {
        let sinks = Arc::new(Sinks::new(levels, shape, databases, per_database));
        let subscriber = Registry::default().with(LineLayer(Arc::clone(&sinks)));
        let openers = Arc::new(Semaphore::new(opening::MAX_OPENERS));
        (Logging { sinks, openers }, subscriber)
    }

    /// Returns whether lines can reach the console, which takes a thread.
    pub(crate) fn has_console_thread(&self) -> bool {
        self.sinks.console.queue.has_thread()
    }

    /// See [`flush`].
    fn flush(&self) -> bool {
        let wait = || self.sinks.wait(FLUSH_TIMEOUT, LINE_TIMEOUT);
        match wait() {
            // The last lines may have been followed by the number of dropped ones.
            (true, true) => wait().0,
            (console, _) => console,
        }
    }

    /// Starts to send messages to syslog, with the values of `--syslog-method` (default `libc`) and `--syslog-target`.
    ///
    /// # Errors
    /// The message of `ovsdb-server`, if the method is unknown.
    pub fn open_syslog(&self, method: Option<&str>, target: Option<&str>) -> Result<(), String> {
        let method = method.unwrap_or("libc");
        let method = Method::parse(method)?;
        let method_error = match &method {
            Method::Invalid(error) => Some(error.clone()),
            _ => None,
        };
        let address = target.map(|target| syslog::parse_address(target, None));
        let (target, target_error) = match address {
            None => (None, None),
            Some(Ok(address)) => (Some(SyslogSender::new(SyslogAddress::Udp(address))), None),
            Some(Err(error)) => (None, Some(error)),
        };
        let deprecated = target.is_some();
        self.sinks.syslog.open(method, target);
        for error in [method_error, target_error].into_iter().flatten() {
            tracing::error!(target: "socket_util", "{error}");
        }
        if deprecated {
            tracing::warn!("--syslog-target flag is deprecated, use --syslog-method instead");
        }
        Ok(())
    }

    /// Sets the name of this process in log lines (`%t`, `%T`), such as `monitor`.
    pub fn set_subprogram(&self, name: &'static str) {
        *self.sinks.subprogram.write() = name;
    }

    /// Returns the log as the control socket of one database changes it; `None` in a process without `per_database`.
    pub fn database_log(&self, database: Option<&'static str>) -> DatabaseLog {
        DatabaseLog::new(self.clone(), database)
    }

    /// Limits the console to warnings and errors, if it shows more. The log files keep their levels.
    pub fn limit_console_to_warnings(&self) {
        self.change_levels(|sinks| {
            let levels = &sinks.console.levels;
            if levels.most_detailed() > LevelFilter::WARN {
                levels.set(None, levels::level_of(Level::WARN));
            }
        });
    }

    pub fn console_shows_errors(&self) -> bool {
        self.sinks.console.levels.is_enabled(0, Level::ERROR)
    }

    /// Changes levels. `tracing` has cached which call sites are enabled, and must ask for them again.
    fn change_levels(&self, change: impl FnOnce(&Sinks)) {
        change(&self.sinks);
        tracing::callsite::rebuild_interest_cache();
    }
}

/// The `tracing` layer that turns each event into a line for the destinations.
struct LineLayer(Arc<Sinks>);

/// Returns a span for work on one database. Events in the span, or with it as their parent, are about that database.
pub fn of_database(name: &str) -> tracing::Span {
    // At level error, so that no setting disables the span.
    tracing::error_span!("database", db = name)
}

impl LineLayer {
    fn is_enabled(&self, metadata: &Metadata<'_>) -> bool {
        let target = metadata.target();
        let library = LIBRARY_LEVELS
            .iter()
            .find(|(name, _)| target.starts_with(name));
        library.is_none_or(|(_, max)| metadata.level() <= max) && self.0.is_enabled(metadata)
    }
}

impl<S: Subscriber + for<'a> LookupSpan<'a>> Layer<S> for LineLayer {
    // `tracing` calls this once for each call site, and again when levels have changed.
    fn register_callsite(&self, metadata: &'static Metadata<'static>) -> Interest {
        if self.is_enabled(metadata) {
            Interest::always()
        } else {
            Interest::never()
        }
    }

    fn enabled(&self, metadata: &Metadata<'_>, _: Context<'_, S>) -> bool {
        self.is_enabled(metadata)
    }

    fn max_level_hint(&self) -> Option<LevelFilter> {
        Some(self.0.most_detailed_level())
    }

    fn on_new_span(&self, attributes: &Attributes<'_>, id: &Id, context: Context<'_, S>) {
        let mut tag = DatabaseTag::default();
        attributes.record(&mut tag);
        if let Some(span) = context.span(id)
            && !tag.is_empty()
        {
            span.extensions_mut().insert(tag);
        }
    }

    fn on_event(&self, event: &Event<'_>, context: Context<'_, S>) {
        let mut parts = Parts::of(event);
        if parts.tag.is_empty()
            && let Some(mut scope) = context.event_scope(event)
            && let Some(tag) =
                scope.find_map(|span| span.extensions().get::<DatabaseTag>().cloned())
        {
            parts.tag = tag;
        }
        parts.tag.resolve(self.0.databases);
        self.0.log(&parts, event.metadata());
    }
}

#[cfg(test)]
mod tests;
