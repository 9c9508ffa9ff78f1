//! The simulator as a program, for the tests of fixed seeds and for `make simulate`.

fn main() -> std::process::ExitCode {
    ovsdb_simulation::command_line::main()
}
