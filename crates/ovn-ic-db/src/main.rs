//! The program. Its code is a library, as Cargo compiles that while its dependencies are still being optimized.

use ovsdb_allocator as _;

fn main() -> std::process::ExitCode {
    ovn_ic_db::main()
}
