//! Replaces the C library's clock and random numbers on simulating threads.
//!
//! The linker prefers an executable's own symbols to those of the C library, also for std, `rand` and `uuid`. On other
//! threads, the functions make the system call.
#![allow(unsafe_code)]

use std::cell::Cell;

use libc::{c_int, c_uint, c_void, clockid_t, timespec};
use ovsdb_file::testing::Random;

const SECOND: i64 = 1_000_000_000;
/// The monotonic clock at the start of a simulation, in seconds.
const MONOTONIC_START: i64 = 1_000_000;
/// The date at the start of a simulation, in seconds since the epoch.
const DATE_START: i64 = 1_900_000_000;

thread_local! {
    /// Simulated nanoseconds since the start, or `None` on threads that do not simulate.
    static ELAPSED: Cell<Option<i64>> = const { Cell::new(None) };
    /// Sum of all changes of the date, in seconds.
    static DATE_OFFSET: Cell<i64> = const { Cell::new(0) };
    /// The seed of the next random numbers, or `None` on threads that do not simulate.
    static SEED: Cell<Option<u64>> = const { Cell::new(None) };
}

/// Makes this thread simulate: its random numbers depend on the seed, and its clocks stop.
pub fn simulate(seed: u64) {
    SEED.set(Some(seed));
    // It takes its own seed from the ID of the thread, and not from the C library.
    fastrand::seed(seed);
    ELAPSED.set(Some(0));
}

/// Advances the clocks of a simulating thread by a millisecond.
pub fn pass_millisecond() {
    ELAPSED.set(ELAPSED.get().map(|elapsed| elapsed + SECOND / 1000));
}

/// Sets the date forward or back. The monotonic clock does not change.
pub fn change_date(seconds: i64) {
    DATE_OFFSET.set(DATE_OFFSET.get() + seconds);
}

/// Fills a buffer with random numbers from this thread's seed. Returns false if the thread does not simulate.
fn fill(bytes: &mut [u8]) -> bool {
    let Ok(Some(seed)) = SEED.try_with(Cell::get) else {
        return false;
    };
    let mut random = Random::new(seed);
    for chunk in bytes.chunks_mut(8) {
        let number = random.number().to_le_bytes();
        chunk.copy_from_slice(&number[..chunk.len()]);
    }
    SEED.set(Some(random.number()));
    true
}

/// Replaces the C library's function.
///
/// # Safety
/// `buffer` must have `length` writable bytes.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn getrandom(buffer: *mut c_void, length: usize, flags: c_uint) -> isize {
    if length > 0 {
        // SAFETY: the caller guarantees the length. The bytes are written before the slice reads them.
        let bytes = unsafe {
            buffer.cast::<u8>().write_bytes(0, length);
            std::slice::from_raw_parts_mut(buffer.cast::<u8>(), length)
        };
        if fill(bytes) {
            return isize::try_from(length).unwrap_or(isize::MAX);
        }
    }
    // SAFETY: the arguments are those of the caller.
    unsafe { libc::syscall(libc::SYS_getrandom, buffer, length, flags) as isize }
}

/// Replaces the C library's function.
///
/// # Safety
/// `time` must be writable.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn clock_gettime(clock: clockid_t, time: *mut timespec) -> c_int {
    let base = match clock {
        libc::CLOCK_REALTIME | libc::CLOCK_REALTIME_COARSE => {
            Some(DATE_START + DATE_OFFSET.try_with(Cell::get).unwrap_or(0))
        }
        libc::CLOCK_MONOTONIC
        | libc::CLOCK_MONOTONIC_RAW
        | libc::CLOCK_MONOTONIC_COARSE
        | libc::CLOCK_BOOTTIME => Some(MONOTONIC_START),
        _ => None,
    };
    let elapsed = ELAPSED.try_with(Cell::get).ok().flatten();
    match base.zip(elapsed) {
        Some((base, elapsed)) => {
            // SAFETY: the caller guarantees that `time` is writable.
            unsafe {
                (*time).tv_sec = base + elapsed / SECOND;
                (*time).tv_nsec = elapsed % SECOND;
            }
            0
        }
        // SAFETY: the arguments are those of the caller.
        None => unsafe { libc::syscall(libc::SYS_clock_gettime, clock, time) as c_int },
    }
}
