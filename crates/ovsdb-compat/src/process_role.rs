//! The roles of the processes that one start of the program creates (`--detach`, `--monitor`).

/// The role of a process among those of one server.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum ProcessRole {
    /// The process that was started from outside. Without `--detach` and `--monitor` it serves.
    #[default]
    Called,
    /// The process that restarts the worker after a crash.
    Monitor {
        /// Whether it runs in the background.
        detached: bool,
    },
    /// The process that serves, started by another process of the server.
    Worker {
        /// Whether it runs in the background.
        detached: bool,
        /// Whether it saves its configuration for the next worker, in the file that is its standard input.
        saves: bool,
    },
}

impl ProcessRole {
    /// All roles that another process of the server can start.
    pub(super) const ALL: [ProcessRole; 6] = [
        ProcessRole::Monitor { detached: false },
        ProcessRole::Monitor { detached: true },
        ProcessRole::Worker {
            detached: false,
            saves: false,
        },
        ProcessRole::Worker {
            detached: false,
            saves: true,
        },
        ProcessRole::Worker {
            detached: true,
            saves: false,
        },
        ProcessRole::Worker {
            detached: true,
            saves: true,
        },
    ];

    /// Returns the value of the hidden option `--process-part`.
    pub fn name(self) -> &'static str {
        match self {
            ProcessRole::Called => "called",
            ProcessRole::Monitor { detached: false } => "monitor",
            ProcessRole::Monitor { detached: true } => "detached-monitor",
            ProcessRole::Worker {
                detached: false,
                saves: false,
            } => "worker",
            ProcessRole::Worker {
                detached: false,
                saves: true,
            } => "saving-worker",
            ProcessRole::Worker {
                detached: true,
                saves: false,
            } => "detached-worker",
            ProcessRole::Worker {
                detached: true,
                saves: true,
            } => "detached-saving-worker",
        }
    }

    /// Returns whether the process runs in the background.
    pub fn is_detached(self) -> bool {
        matches!(
            self,
            ProcessRole::Monitor { detached: true } | ProcessRole::Worker { detached: true, .. }
        )
    }
}
