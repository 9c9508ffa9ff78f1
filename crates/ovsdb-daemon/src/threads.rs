//! The tokio runtimes of a server.

use std::fmt::Display;
use std::io;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::Duration;

use ovsdb_util::{panics, ticks};
use tokio::runtime::{Builder, Handle, Runtime};

use crate::settings::{SettingError, Sources};

/// Time after which an idle blocking thread ends. Until then, its allocator cache keeps pages of its last work in use.
const KEEP_ALIVE: Duration = Duration::from_secs(12);
/// Time between the empty jobs that keep a blocking thread from ending. The thread thus outlasts a stall of 10 s.
const KEEP_ALIVE_INTERVAL: Duration = Duration::from_secs(2);
/// Maximum number of workers of a runtime, unless `TOKIO_WORKER_THREADS` is set. Each thread takes memory and a process
/// ID, and a database executes its writes one at a time anyway.
const MAX_DEFAULT_WORKERS: usize = 4;
/// Maximum of `TOKIO_WORKER_THREADS`. tokio allocates the queues of all threads before it starts the first one.
const MAX_WORKER_THREADS: usize = 4096;

/// Reads `TOKIO_WORKER_THREADS`, or returns `None` if it is unset. tokio would panic on an invalid or empty value, so it
/// never gets to read the variable itself.
///
/// # Errors
/// If the value is not a valid number of threads.
pub fn worker_threads(sources: &Sources<'_>) -> Result<Option<usize>, SettingError> {
    let Some(given) = sources.variable("TOKIO_WORKER_THREADS")? else {
        return Ok(None);
    };
    match given.value.parse() {
        Ok(count @ 1..=MAX_WORKER_THREADS) => Ok(Some(count)),
        _ => Err(given.reject(format!("must be a number from 1 to {MAX_WORKER_THREADS}"))),
    }
}

fn processors() -> usize {
    std::thread::available_parallelism().map_or(1, usize::from)
}

/// Returns the default number of workers for so many processors.
fn default_workers(processors: usize) -> usize {
    processors.clamp(1, MAX_DEFAULT_WORKERS)
}

fn lack_of_threads(cause: impl Display) -> io::Error {
    io::Error::other(format!(
        "cannot start the server's threads: {cause}; raise the limit of processes (ulimit -u, TasksMax or \
         --pids-limit), or lower TOKIO_WORKER_THREADS"
    ))
}

/// Checks that the system can start another thread.
fn check_free_thread() -> io::Result<()> {
    let thread = std::thread::Builder::new().spawn(|| ());
    drop(thread.map_err(lack_of_threads)?.join());
    Ok(())
}

/// A runtime that keeps working while the host or the container has no free process ID.
///
/// If tokio cannot start a thread for a blocking job, it queues the job for the runtime's other blocking threads, and
/// panics if there are none. So one blocking job, the keeper, lasts as long as the runtime. Its empty jobs keep a second
/// thread alive to do the queued work. That thread can still end, as when the process is frozen for a while. Work then
/// waits until one of the empty jobs can start a thread again.
#[derive(Debug)]
struct ServerRuntime {
    /// Ends the keeper when it is dropped. It comes first, because dropping a runtime waits for its blocking jobs.
    _stop_keeper: mpsc::Sender<()>,
    runtime: Runtime,
}

impl ServerRuntime {
    fn start(builder: &mut Builder) -> io::Result<ServerRuntime> {
        let built = builder.enable_all().thread_keep_alive(KEEP_ALIVE).build();
        let runtime = built.map_err(|error| match error.kind() {
            io::ErrorKind::WouldBlock => lack_of_threads(error),
            _ => error,
        })?;
        let (stop, stopped) = mpsc::channel();
        let keeper = move || {
            loop {
                drop(tokio::task::spawn_blocking(|| ()));
                if stopped.recv_timeout(KEEP_ALIVE_INTERVAL) != Err(RecvTimeoutError::Timeout) {
                    return;
                }
            }
        };
        // tokio would panic if the keeper got no thread.
        check_free_thread()?;
        panics::catch(|| drop(runtime.spawn_blocking(keeper)))
            .ok_or_else(|| lack_of_threads("the system has refused one"))?;
        // Without a second one, the files would wait to be loaded, and nothing would say why.
        check_free_thread()?;
        Ok(ServerRuntime {
            _stop_keeper: stop,
            runtime,
        })
    }
}

/// The runtimes of a server.
#[derive(Debug)]
pub struct Threads {
    main: ServerRuntime,
    /// The runtime for the sessions of many clients; `None` if they run on the main one.
    overflow: Option<ServerRuntime>,
}

impl Threads {
    /// Creates one runtime with a thread for each processor but one, which is left to the threads that write files.
    /// Otherwise these would interrupt a thread while other sessions wait for it, which more than doubles the longest
    /// wait on two CPUs. There are at most `MAX_DEFAULT_WORKERS`, unless `workers` sets another number.
    ///
    /// # Errors
    /// If the system cannot create the threads.
    pub fn of_server(workers: Option<usize>) -> io::Result<Threads> {
        let workers = workers.unwrap_or_else(|| default_workers(processors() - 1));
        Ok(Threads {
            main: ServerRuntime::start(Builder::new_multi_thread().worker_threads(workers))?,
            overflow: None,
        })
    }

    /// Creates the runtimes of a cluster member: a main one with a single thread, and one for the sessions of many
    /// clients with `workers` threads, or else one for each processor, up to `MAX_DEFAULT_WORKERS`.
    ///
    /// A clustered transaction passes through many short tasks, one after the other. To wake another thread for the
    /// next task costs more than most of these tasks. With one runtime for all, a lone client of a cluster is a few
    /// percent slower than with `ovsdb-server`. Long work runs on blocking threads (`ovsdb_util::blocking`), so that
    /// heartbeats continue.
    ///
    /// # Errors
    /// If the system cannot create the threads.
    pub fn of_member(workers: Option<usize>) -> io::Result<Threads> {
        let mut overflow = Builder::new_multi_thread();
        overflow.worker_threads(workers.unwrap_or_else(|| default_workers(processors())));
        Ok(Threads {
            main: ServerRuntime::start(Builder::new_multi_thread().worker_threads(1))?,
            overflow: Some(ServerRuntime::start(overflow.thread_name("overflow"))?),
        })
    }

    /// Returns the runtime for the sessions of many clients, or `None` if they run on the main one.
    pub fn overflow_runtime(&self) -> Option<Handle> {
        self.overflow.as_ref().map(|it| it.runtime.handle().clone())
    }

    /// Runs a server until it has ended.
    pub fn run<T>(self, server: impl Future<Output = T>) -> T {
        ticks::align();
        let outcome = self.main.runtime.block_on(server);
        panics::set_stopped();
        // Its sessions cannot go on without the main runtime.
        if let Some(overflow) = self.overflow {
            overflow.runtime.shutdown_background();
        }
        // A blocking thread may still load a file. Its result is not needed any more.
        self.main.runtime.shutdown_background();
        outcome
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::settings::Environment;

    #[test]
    fn member_has_single_main_thread_and_overflow_runtime() {
        let workers = |handle: &Handle| handle.metrics().num_workers();
        let member = Threads::of_member(None).expect("runtimes");
        let overflow = member.overflow_runtime().expect("a runtime");
        assert_eq!(member.run(async { workers(&Handle::current()) }), 1);
        let server = Threads::of_server(None).expect("runtime");
        assert!(server.overflow_runtime().is_none());
        let all = server.run(async { workers(&Handle::current()) });
        assert_eq!(all, default_workers(processors() - 1));
        assert_eq!(workers(&overflow), default_workers(processors()));
    }

    #[test]
    fn only_the_default_number_of_workers_is_capped() {
        assert_eq!([0, 1, 2, 4, 128].map(default_workers), [1, 1, 2, 4, 4]);
        let server = Threads::of_server(Some(6)).expect("runtime");
        assert_eq!(server.main.runtime.metrics().num_workers(), 6);
    }

    #[test]
    fn number_of_threads_is_read_like_other_settings() {
        let read = |value: &str| {
            let lookup = |_: &str| Some(value.into());
            let environment = &Environment::new(&lookup);
            worker_threads(&Sources { environment }).ok()
        };
        for (value, count) in [
            ("", None),
            (" ", None),
            ("1", Some(1)),
            ("\"3\"\r", Some(3)),
        ] {
            assert_eq!(read(value), Some(count), "{value:?}");
        }
        for value in ["0", "auto", "-1", "1.5", "4097"] {
            assert_eq!(read(value), None, "{value:?}");
        }
    }
}
