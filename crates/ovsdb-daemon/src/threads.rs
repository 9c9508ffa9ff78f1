//! The tokio runtimes of a server.

use std::io;
use std::time::Duration;

use ovsdb_util::{panics, ticks};
use tokio::runtime::{Builder, Handle, Runtime};

/// Time after which an idle blocking thread ends. Until then, its allocator cache keeps pages of its last work in use.
const KEEP_ALIVE: Duration = Duration::from_millis(500);

fn builder() -> Builder {
    let mut builder = Builder::new_multi_thread();
    builder.enable_all().thread_keep_alive(KEEP_ALIVE);
    builder
}

/// The runtimes of a server.
#[derive(Debug)]
pub struct Threads {
    main: Runtime,
    /// The runtime for the sessions of many clients; `None` if they run on the main one.
    overflow: Option<Runtime>,
}

impl Threads {
    /// Creates one runtime with a thread for each processor but one, which is left to the threads that write files.
    /// Otherwise these would interrupt a thread while other sessions wait for it, which more than doubles the longest
    /// wait on two CPUs. `TOKIO_WORKER_THREADS` sets another number.
    ///
    /// # Errors
    /// If the system cannot create the threads.
    pub fn of_server() -> io::Result<Threads> {
        let mut main = builder();
        if std::env::var_os("TOKIO_WORKER_THREADS").is_none() {
            let processors = std::thread::available_parallelism().map_or(1, usize::from);
            main.worker_threads(1.max(processors - 1));
        }
        Ok(Threads {
            main: main.build()?,
            overflow: None,
        })
    }

    /// Creates the runtimes of a cluster member: a main one with a single thread, and one for the sessions of many
    /// clients with a thread for each processor.
    ///
    /// A clustered transaction passes through many short tasks, one after the other. To wake another thread for the
    /// next task costs more than most of these tasks. With one runtime for all, a lone client of a cluster is a few
    /// percent slower than with `ovsdb-server`. Long work runs on blocking threads (`ovsdb_util::blocking`), so that
    /// heartbeats continue.
    ///
    /// # Errors
    /// If the system cannot create the threads.
    pub fn of_member() -> io::Result<Threads> {
        Ok(Threads {
            main: builder().worker_threads(1).build()?,
            overflow: Some(builder().thread_name("overflow").build()?),
        })
    }

    /// Returns the runtime for the sessions of many clients, or `None` if they run on the main one.
    pub fn overflow_runtime(&self) -> Option<Handle> {
        self.overflow
            .as_ref()
            .map(|runtime| runtime.handle().clone())
    }

    /// Runs a server until it has ended.
    pub fn run<T>(self, server: impl Future<Output = T>) -> T {
        ticks::align();
        let outcome = self.main.block_on(server);
        panics::set_stopped();
        // Its sessions cannot go on without the main runtime.
        if let Some(overflow) = self.overflow {
            overflow.shutdown_background();
        }
        // A blocking thread may still load a file. Its result is not needed any more.
        self.main.shutdown_background();
        outcome
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn member_has_single_main_thread_and_overflow_runtime() {
        let workers = |handle: &Handle| handle.metrics().num_workers();
        let member = Threads::of_member().expect("runtimes");
        let overflow = member.overflow_runtime().expect("a runtime");
        assert_eq!(member.run(async { workers(&Handle::current()) }), 1);
        let server = Threads::of_server().expect("runtime");
        assert!(server.overflow_runtime().is_none());
        let all = server.run(async { workers(&Handle::current()) });
        assert_eq!(1.max(workers(&overflow) - 1), all);
    }
}
