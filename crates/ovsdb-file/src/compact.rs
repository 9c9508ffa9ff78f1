//! Replaces the file with a shorter one while the log is running.
//!
//! Another thread writes the snapshot to `FILE.tmp` while the log continues to append to the old
//! file. Then the log's thread copies the records that the old file has received since, syncs,
//! renames, syncs the directory, and continues with the new file. Until the rename, the old file is
//! complete.
//!
//! # Why no record is lost or repeated
//!
//! A compaction is an item of the same queue as the batches. It starts after all earlier batches are in the file, and
//! fails if one of them fails. So the file's length at that moment, `since`, divides the records exactly: the snapshot
//! includes those before it, and those after it are copied. The copy runs between two commits on the only thread that
//! appends, so no record can arrive between the copy and the rename.
//!
//! The new file is synced before the rename, or a power cut could leave an incomplete file under the database's name.
//! The rename is durable only after the sync of the directory. Until then a power cut can bring back either file. Both
//! must contain all records, so nothing is appended, and the compaction is not reported as done, until that sync
//! succeeds.

use ovsdb_util::panics;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use crate::append::temporary_path;
use crate::create::RecordWriter;
use crate::deferred_task::DeferredTask;
use crate::queue::{Committing, Queue};
use crate::queue_item::{CompactedFile, Compaction, CompactionDone, CompactionStats, QueueItem};
use crate::{Appender, LogError, LogFile};

/// The task that writes a snapshot: a thread, or a task of a scheduler.
pub(crate) enum Compactor {
    Thread(std::thread::JoinHandle<()>),
    Scheduled(DeferredTask),
}

impl Compactor {
    /// Waits until the task has ended.
    pub(crate) fn join(self) {
        match self {
            Compactor::Thread(thread) => drop(thread.join()),
            Compactor::Scheduled(work) => work.run(),
        }
    }
}

/// Starts a thread that writes the snapshot. The snapshot covers all records that are in the file so far.
/// Returns `None` if no thread is available, and the calling one has written the snapshot.
pub(crate) fn start<C: Committing + Send + 'static>(
    compaction: Compaction,
    appender: &Appender,
    queue: &Arc<Queue<C>>,
    is_compacting: &Arc<AtomicBool>,
) -> Option<Compactor> {
    let (path, fs, magic, since) = (
        appender.current_name().to_path_buf(),
        appender.fs.clone(),
        appender.magic(),
        appender.len(),
    );
    let (queue, is_compacting) = (queue.clone(), is_compacting.clone());
    let span = appender.span().clone();
    let Compaction { snapshot, done } = compaction;
    let scheduler = fs.scheduler();
    let work = move || {
        let _span = span.entered();
        let temporary = temporary_path(&path);
        let build = || -> Result<(RecordWriter, Arc<dyn LogFile>), LogError> {
            crate::append::remove_stale(&*fs, &path)?;
            let file = fs.create_new(&temporary, Some(&path)).map_err(|e| {
                LogError::io(&temporary, "cannot create the file for a compaction", e)
            })?;
            let mut writer = RecordWriter::new(temporary.clone(), file.clone(), magic);
            snapshot(&mut writer)?;
            writer.finish()?;
            Ok((writer, file))
        };
        let file =
            panics::catch(build).unwrap_or_else(|| Err(LogError::Encoder { file: path.clone() }));
        if file.is_err() {
            let _ = fs.remove(&temporary);
        }
        let Err(returned) = queue.push(
            QueueItem::Compacted(CompactedFile { file, since, done }),
            true,
        ) else {
            return;
        };
        let _ = fs.remove(&temporary);
        is_compacting.store(false, Ordering::Release);
        if let QueueItem::Compacted(compacted) = returned.0 {
            (compacted.done)(Err(Arc::new(LogError::CompactionCancelled { file: path })));
        }
    };
    let work = DeferredTask::new(Box::new(work));
    let scheduled = work.clone();
    if let Some(scheduler) = scheduler {
        // On a simulated disk, a stall delays the task, so the delay counts as a disk wait.
        let wait = appender.counters.waits.begin();
        scheduler.spawn(Box::new(move || {
            drop(wait);
            scheduled.run();
        }));
        return Some(Compactor::Scheduled(work));
    }
    let spawned = std::thread::Builder::new()
        .name("ovsdb-compact".to_owned())
        .spawn(move || scheduled.run());
    if spawned.is_err() {
        // Commits wait meanwhile. A failure would cost more: a member that cannot install a snapshot stops serving.
        work.run();
    }
    spawned.ok().map(Compactor::Thread)
}

/// A compaction whose directory is not synced yet: a power cut could bring the old file back. The
/// result is reported after that sync.
pub(crate) struct UnsyncedRename {
    stats: CompactionStats,
    done: CompactionDone,
}

impl UnsyncedRename {
    pub(crate) fn report(self, result: Result<(), LogError>, is_compacting: &AtomicBool) {
        is_compacting.store(false, Ordering::Release);
        (self.done)(result.map(|()| self.stats).map_err(Arc::new));
    }
}

/// Completes a compaction on the log's thread, between two rounds. `publish` updates the file's
/// sizes before the result is reported.
pub(crate) fn complete(
    compacted: CompactedFile,
    appender: &mut Appender,
    is_compacting: &AtomicBool,
    publish: impl FnOnce(&Appender),
) -> Option<UnsyncedRename> {
    let CompactedFile { file, since, done } = compacted;
    let result = file.and_then(|(writer, file)| {
        let temporary = writer.path.clone();
        replace_file(writer, file, since, appender).inspect_err(|_| {
            // The temporary file no longer exists if the rename succeeded.
            let _ = appender.fs.remove(&temporary);
        })
    });
    match result {
        Ok(stats) if appender.needs_repair() => {
            return Some(UnsyncedRename { stats, done });
        }
        result => {
            publish(appender);
            is_compacting.store(false, Ordering::Release);
            done(result.map_err(Arc::new));
        }
    }
    None
}

/// Copies the records that were appended during the compaction to the new file, and switches to that file.
fn replace_file(
    mut writer: RecordWriter,
    file: Arc<dyn LogFile>,
    since: u64,
    appender: &mut Appender,
) -> Result<CompactionStats, LogError> {
    // The old file is synced first, so that the bytes that are copied below are known to be
    // durable.
    appender.sync()?;
    let (old_size, base) = (appender.len(), writer.finish()?.0);
    debug_assert!(
        since <= old_size,
        "no record of the snapshot was rolled back"
    );
    writer.copy(&**appender.file(), appender.path(), since..old_size)?;
    let (new_size, _) = writer.finish()?;
    debug_assert_eq!(
        new_size - base,
        old_size - since,
        "all later records are copied"
    );
    let (target, replace) = appender.compaction_target(since)?;
    appender
        .fs
        .rename(&writer.path, &target, replace)
        .map_err(|e| {
            LogError::io(
                appender.path(),
                "cannot replace the database by the compacted file",
                e,
            )
        })?;
    appender.switch_to(file, new_size, base);
    appender.note_new_file(&target, replace);
    Ok(CompactionStats {
        old_size,
        new_size,
        copied: old_size - since,
    })
}
