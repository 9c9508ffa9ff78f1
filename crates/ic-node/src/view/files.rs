//! The view's files, which are written in the background. While their disk hangs, the observer buffers the changes.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use ic_observer::observer::Observer;
use ic_observer::remembered::SavedState;
use ic_schemas::IcDatabase;
use ic_settings::directories::standard_directories::has_left_volume;
use ic_view::view::Timestamp;

use super::background::Background;
use super::events_file::EventsFile;
use crate::clock::timestamp;
use crate::hold::Hold;
use crate::observed_server::ObservedServer;
use crate::zones_file::{ZonesFile, warn};

/// Time after which a write that has not returned is logged, and the free space counts as unknown.
const HANG_TIME: Duration = Duration::from_secs(10);
/// Time after which the zones file is written although the publishers report nothing new, in milliseconds.
const TUNNEL_INTERVAL: u64 = 60_000;

/// The events file, the zones file, and the free space on their disk.
pub struct Files {
    directory: PathBuf,
    files: Background<(EventsFile, ZonesFile)>,
    /// The contents of the zones file, as read at startup or last submitted for writing. `None` if there are none.
    remembered: Option<SavedState>,
    has_logged_hang: bool,
    /// The free bytes as they were last measured, and the next measurement.
    free: Option<u64>,
    next_free: Background<Option<u64>>,
    /// The last result of [`has_left_volume`], and the next one.
    has_left_volume: bool,
    next_volume: Background<bool>,
}

impl Files {
    /// Reads the events file at startup, and gives the observer its history and the saved tunnels.
    pub fn open(directory: &Path, zones: ZonesFile, observer: &mut Observer) -> Files {
        let events = EventsFile::open(directory);
        observer.restore_history(events.history());
        // Another member may ask before the databases are loaded. An empty reply would let its own older memory count.
        if let Some(saved) = zones.contents() {
            observer.restore_tunnels(timestamp(), saved.tunnels.clone());
        }
        Files {
            directory: directory.to_owned(),
            remembered: zones.contents().cloned(),
            files: Background::new((events, zones)),
            has_logged_hang: false,
            free: None,
            next_free: Background::new(disk_free(directory)),
            has_left_volume: false,
            next_volume: Background::new(false),
        }
    }

    pub fn remembered(&self) -> Option<SavedState> {
        self.remembered.clone()
    }

    /// Starts writing the changes, unless the last write is still in progress. `zones` selects when the zones file is
    /// written.
    pub fn save(
        &mut self,
        now: Timestamp,
        observer: &mut Observer,
        hold: &Hold,
        servers: &[(IcDatabase, Arc<ObservedServer>)],
        zones: SaveZones,
    ) {
        let Some((_, file)) = self.files.idle() else {
            if self.files.busy_for() >= HANG_TIME && !self.has_logged_hang {
                self.has_logged_hang = true;
                let seconds = HANG_TIME.as_secs();
                let text =
                    format!("events and zones not saved: a write has taken over {seconds} s");
                warn(&self.directory, &text);
            }
            return;
        };
        self.has_logged_hang = false;
        let change = observer.take_history_change();
        // A finding about tunnels that has been shown must survive a crash, as nothing may measure it again.
        let has_news = hold.has_news() || !change.findings.is_empty();
        let is_due = zones == SaveZones::Now
            || (zones == SaveZones::IfDue && (file.is_due(now) || has_news));
        let mut remembered = is_due.then(|| SavedState {
            transactions: hold.state_to_save(),
            clients: Vec::from_iter(
                servers
                    .iter()
                    .flat_map(|(_, it)| it.tls_check.clients_to_save()),
            ),
            ..observer.remembered()
        });
        if let Some(new) = remembered.as_mut().and_then(|it| it.tunnels.as_mut())
            && let Some(old) = self.remembered.as_ref().and_then(|it| it.tunnels.as_ref())
            && zones != SaveZones::Now
            && new.time.abs_diff(old.time) < TUNNEL_INTERVAL
            && new.is_like(old)
        {
            new.time = old.time;
        }
        if is_due {
            self.remembered.clone_from(&remembered);
        }
        self.files.start(move |(events, zones)| {
            events.write(now, change);
            if let Some(remembered) = remembered {
                zones.write(now, remembered);
            }
        });
    }

    /// Waits for the write in progress.
    pub async fn finish(&mut self) {
        self.files.finish().await;
    }

    /// Returns the free bytes on the disk as of an earlier call, or `None` if they are unknown.
    pub fn disk_free(&mut self) -> Option<u64> {
        if let Some(free) = self.next_free.idle() {
            self.free = *free;
            let directory = self.directory.clone();
            self.next_free
                .start(move |free| *free = disk_free(&directory));
        }
        self.free.filter(|_| self.next_free.busy_for() < HANG_TIME)
    }

    /// Returns whether an earlier call has found outdated databases on another file system.
    pub fn has_left_volume(&mut self) -> bool {
        if let Some(result) = self.next_volume.idle() {
            self.has_left_volume = *result;
            let directory = self.directory.clone();
            self.next_volume
                .start(move |it| *it = has_left_volume(&directory));
        }
        self.has_left_volume
    }
}

/// When the zones file is written.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SaveZones {
    Never,
    IfDue,
    Now,
}

fn disk_free(directory: &Path) -> Option<u64> {
    let disk = rustix::fs::statvfs(directory).ok()?;
    disk.f_bavail.checked_mul(disk.f_frsize)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn saved_tunnels_are_offered_before_the_databases_are_loaded() {
        let directory = tempfile::tempdir().expect("a directory");
        let text = r#"{"version":1,"tunnels":{"time":7}}"#;
        let saved = serde_json::from_str(text).expect("valid");
        ZonesFile::new(directory.path()).write(1, saved);
        let mut observer = Observer::new("10.0.0.1".to_owned());
        Files::open(
            directory.path(),
            ZonesFile::open(directory.path()),
            &mut observer,
        );
        let memory = observer.tunnel_memory(9);
        assert_eq!(memory.saved.map(|it| it.time), Some(7));
    }
}
