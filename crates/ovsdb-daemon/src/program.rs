//! Output, error messages, runtime and exit status of all commands.

use std::io::{ErrorKind, Write};
use std::process::ExitCode;
use std::sync::atomic::{AtomicBool, Ordering};

use rustix::process::{Resource, getrlimit, setrlimit};

use crate::logging::Logging;
use crate::settings::Environment;
use crate::threads::Threads;

/// Whether some output could not be written to standard output.
static OUTPUT_FAILED: AtomicBool = AtomicBool::new(false);

/// Prints a command's output. If it cannot be written, the program ends with a failure ([`end`]).
pub fn print(text: &str) -> ExitCode {
    let mut out = std::io::stdout();
    let text = ovsdb_util::text::lines(text);
    let written = out.write_all(text.as_bytes()).and_then(|()| out.flush());
    printed(written)
}

/// Returns the exit status for the result of a write to standard output, and reports the first failure. A broken pipe
/// is a success: the reader has closed it.
pub fn printed(written: std::io::Result<()>) -> ExitCode {
    match written {
        Err(error) if error.kind() != ErrorKind::BrokenPipe => {
            if !OUTPUT_FAILED.swap(true, Ordering::Relaxed) {
                fail(
                    &format!("cannot write the output: {error}"),
                    ExitCode::FAILURE,
                );
            }
            ExitCode::FAILURE
        }
        _ => ExitCode::SUCCESS,
    }
}

/// Returns the program's exit status: a failure if some output could not be written, otherwise `status`.
pub fn end(status: ExitCode) -> ExitCode {
    crate::logging::flush();
    if OUTPUT_FAILED.load(Ordering::Relaxed) && status == ExitCode::SUCCESS {
        ExitCode::FAILURE
    } else {
        status
    }
}

/// The name that precedes the program's messages.
const PROGRAM_NAME: &str = "ovn-ic-db";

/// Prints an error to standard error and returns `status`. For errors before the log is started.
pub fn fail(error: &str, status: ExitCode) -> ExitCode {
    fail_as(PROGRAM_NAME, error, status)
}

/// Prints an error like [`fail`], under the name of the program that this one replaces.
pub fn fail_as(name: &str, error: &str, status: ExitCode) -> ExitCode {
    notice_as(name, error);
    status
}

/// Prints a warning or a notice to standard error.
pub fn notice(text: &str) {
    notice_as(PROGRAM_NAME, text);
}

/// Prints a text like [`notice`], under the name of another program. Flushes the log before.
pub fn notice_as(name: &str, text: &str) {
    crate::logging::flush();
    let _ = writeln!(
        std::io::stderr(),
        "{name}: {}",
        ovsdb_util::text::lines(text)
    );
}

/// Prints a command's warnings about environment variables to standard error: other programs may read its output.
pub fn warn_of(environment: &Environment<'_>) {
    for warning in environment.warnings() {
        notice(&format!("warning: {warning}"));
    }
}

/// Runs a command's requests to servers on this thread.
///
/// # Errors
/// If the runtime cannot be created.
pub fn block_on<T>(requests: impl Future<Output = T>) -> std::io::Result<T> {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    let outcome = runtime.block_on(requests);
    // A blocking thread may still resolve a host name. Its result is not needed any more.
    runtime.shutdown_background();
    Ok(outcome)
}

/// Runs a server under the name of the program that this one replaces. The reason for a failure goes to standard error
/// only.
pub fn serve_as(
    name: &str,
    workers: Option<usize>,
    server: impl Future<Output = anyhow::Result<()>>,
) -> ExitCode {
    let outcome = match Threads::of_server(workers) {
        Ok(threads) => run(threads, server),
        Err(error) => Err(error.into()),
    };
    match outcome {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => fail_as(name, &format!("{error:#}"), ExitCode::FAILURE),
    }
}

/// Runs a server until it has ended, and flushes the log.
///
/// # Errors
/// The error of the server.
pub fn run(
    threads: Threads,
    server: impl Future<Output = anyhow::Result<()>>,
) -> anyhow::Result<()> {
    raise_open_file_limit();
    ovsdb_raft::failure_test::set_crash_hook(|| {
        crate::logging::flush();
        ovsdb_net::runtime_files::remove_all();
    });
    ovsdb_util::descriptors::set_limit(getrlimit(Resource::Nofile).current);
    let outcome = threads.run(server);
    crate::logging::flush();
    outcome
}

/// Logs the reason for the program's failure. Prints it to standard error as well if the console's log lacks it.
pub fn fail_logged(logging: &Logging, error: &anyhow::Error) -> ExitCode {
    tracing::error!("{error:#}");
    crate::logging::flush();
    if !logging.console_shows_errors() || !logging.has_console_thread() {
        return fail(&format!("{error:#}"), ExitCode::FAILURE);
    }
    ExitCode::FAILURE
}

/// Raises the soft limit of open files to the hard limit. Each client takes a file descriptor, and the default soft
/// limit of 1024 is low.
fn raise_open_file_limit() {
    let mut limit = getrlimit(Resource::Nofile);
    if limit.current != limit.maximum {
        limit.current = limit.maximum;
        if let Err(error) = setrlimit(Resource::Nofile, limit) {
            tracing::warn!("cannot raise RLIMIT_NOFILE: {error}");
        }
    }
}
