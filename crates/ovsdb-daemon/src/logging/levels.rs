//! The log levels of the modules for one destination.

use std::sync::atomic::{AtomicU8, Ordering};

use tracing::level_filters::LevelFilter;

use crate::logging::modules;
use crate::logging::modules::COUNT;
use crate::logging::names::Level;

/// The level of each module, by its index in [`modules::MODULES`]. Atomic, as each event reads it.
#[derive(Debug)]
pub(crate) struct Levels([AtomicU8; COUNT]);

/// Returns the number of a level in order of detail. Trace, which `vlog` does not have, is one above debug.
fn number(filter: LevelFilter) -> u8 {
    match filter {
        LevelFilter::OFF => Level::Off as u8,
        LevelFilter::ERROR => Level::Error as u8,
        LevelFilter::WARN => Level::Warning as u8,
        LevelFilter::INFO => Level::Info as u8,
        LevelFilter::DEBUG => Level::Debug as u8,
        _ => Level::Debug as u8 + 1,
    }
}

/// Returns the `vlog` level of an event.
pub(crate) fn level_of(level: tracing::Level) -> Level {
    match level {
        tracing::Level::ERROR => Level::Error,
        tracing::Level::WARN => Level::Warning,
        tracing::Level::INFO => Level::Info,
        _ => Level::Debug,
    }
}

impl Levels {
    /// Returns the same level for all modules.
    pub(crate) fn new(filter: LevelFilter) -> Levels {
        Levels([const { AtomicU8::new(0) }; COUNT].map(|_| AtomicU8::new(number(filter))))
    }

    /// Sets the level of a module, or of all modules for `None`. An unknown name has no effect.
    pub(crate) fn set(&self, module: Option<&str>, level: Level) {
        let only = module.map(modules::index_of);
        for (index, slot) in self.0.iter().enumerate() {
            if only.is_none_or(|only| only == Some(index)) {
                slot.store(level as u8, Ordering::Relaxed);
            }
        }
    }

    pub(crate) fn of(&self, module: usize) -> Level {
        let number = usize::from(self.0[module].load(Ordering::Relaxed));
        Level::ALL[number.min(Level::ALL.len() - 1)]
    }

    /// Returns whether events of a module are logged at a level.
    pub(crate) fn is_enabled(&self, module: usize, level: tracing::Level) -> bool {
        number(LevelFilter::from_level(level)) <= self.0[module].load(Ordering::Relaxed)
    }

    /// Returns the most detailed level of any module.
    pub(crate) fn most_detailed(&self) -> LevelFilter {
        let highest = self.0.iter().map(|slot| slot.load(Ordering::Relaxed)).max();
        let filters = [
            LevelFilter::TRACE,
            LevelFilter::DEBUG,
            LevelFilter::INFO,
            LevelFilter::WARN,
            LevelFilter::ERROR,
        ];
        let found = filters.into_iter().find(|f| Some(number(*f)) <= highest);
        found.unwrap_or(LevelFilter::OFF)
    }
}
