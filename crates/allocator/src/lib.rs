//! The memory allocator of each program that links this crate. `build.rs` has its settings.
//!
//! It is a crate of its own because the program's crate is not optimized, and each allocation calls the code here.

use tikv_jemallocator::Jemalloc;

/// Returns the memory of deleted rows to the system, on a background thread. The allocator of glibc keeps most of it,
/// and makes transactions slower.
#[global_allocator]
static ALLOCATOR: Jemalloc = Jemalloc;
