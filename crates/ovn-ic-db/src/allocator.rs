//! The allocator, and its policy for returning freed memory to the system. `build.rs` contains its settings.
//!
//! Usually a background thread returns memory after 0.1 s or more, so that the next request finds its pages still
//! mapped. Within that time, however, clients can make the server free as much memory as their whole limit. So while
//! clients hold a lot of memory, large buffers are returned as soon as they are freed. Always doing so would triple the
//! CPU time of a 1 MiB echo request.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use tikv_jemalloc_ctl::background_thread;

/// The allocator of glibc keeps most of the memory of deleted rows, and with mimalloc a row takes up to twice the memory.
#[global_allocator]
static ALLOCATOR: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;

/// Time without a call of [`return_memory_at_once`] after which its effect ends.
const QUIET_TIME: Duration = Duration::from_millis(500);

/// Whether [`return_memory_at_once`] was called since its thread has last checked.
static WAS_CALLED: AtomicBool = AtomicBool::new(false);
/// Whether that thread is running.
static IS_RUNNING: AtomicBool = AtomicBool::new(false);

/// Has large buffers returned to the system as they are freed, until the calls stop.
pub fn return_memory_at_once() {
    WAS_CALLED.store(true, Ordering::Relaxed);
    if IS_RUNNING.swap(true, Ordering::Acquire) {
        return;
    }
    let thread = std::thread::Builder::new().name("allocator".to_owned());
    if thread.spawn(pause_background_threads).is_err() {
        IS_RUNNING.store(false, Ordering::Release);
    }
}

/// Without background threads, jemalloc purges whatever has the size `oversize_threshold` when it is freed. They must
/// resume: nothing else returns smaller pieces while the server is idle.
fn pause_background_threads() {
    // The first large buffer creates their arena, which would purge at once for ever if that happened during the pause.
    drop(std::hint::black_box(Vec::<u8>::with_capacity(1 << 20)));
    // This fails where jemalloc has no such threads, and then there is nothing to pause.
    let is_paused = background_thread::write(false).is_ok();
    while WAS_CALLED.swap(false, Ordering::Relaxed) {
        std::thread::sleep(QUIET_TIME);
    }
    if is_paused && let Err(error) = background_thread::write(true) {
        tracing::warn!("cannot start the thread that returns freed memory to the system: {error}");
    }
    IS_RUNNING.store(false, Ordering::Release);
}
