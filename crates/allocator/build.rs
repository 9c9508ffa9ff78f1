//! Links the settings of jemalloc into the program.
//!
//! They are here and not in Cargo's configuration, as `cargo install --git` does not read that of the sources.

use std::error::Error;
use std::path::Path;
use std::{env, fs};

/// - Freed memory returns to the system after 0.1 s instead of 10 s, as a growing message buffer frees several times
///   its final size.
/// - A thread caches few freed objects, and two processors share an arena. Each cached object keeps its pages in use.
/// - The allocator never frees its own records, so it gets few: larger slabs, no arena or padding for large objects.
const SETTINGS: &str = "dirty_decay_ms:100,tcache_max:2048,tcache_ncached_max:0-2048:8,narenas_ratio:0.5,\
    slab_sizes:1-2048:4,oversize_threshold:0,cache_oblivious:false";

fn main() -> Result<(), Box<dyn Error>> {
    println!("cargo::rerun-if-changed=build.rs");
    let source = Path::new(&env::var("OUT_DIR")?).join("settings.c");
    // This definition takes precedence over jemalloc's weak symbol, if the linker is made to include it.
    fs::write(
        &source,
        format!("const char *_rjem_malloc_conf = \"{SETTINGS}\";\n"),
    )?;
    cc::Build::new()
        .file(source)
        .link_lib_modifier("+whole-archive")
        .try_compile("allocator_settings")?;
    Ok(())
}
