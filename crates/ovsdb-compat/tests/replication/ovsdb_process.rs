//! `ovsdb-server` as a child process.

use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use rustix::process::{Pid, Signal, kill_process};

use crate::client::{run, wait_for};

/// A running `ovsdb-server`. Dropping it kills the process.
pub struct OvsdbProcess {
    child: Option<Child>,
    args: Vec<String>,
    dir: PathBuf,
    pub socket: PathBuf,
    pub control: PathBuf,
}

impl OvsdbProcess {
    /// Starts `ovsdb-server` with these arguments. Its sockets are in `dir` and begin with `name`.
    pub fn start(dir: &Path, name: &str, args: &[&str]) -> OvsdbProcess {
        let mut server = OvsdbProcess {
            child: None,
            args: args.iter().map(|arg| (*arg).to_owned()).collect(),
            dir: dir.to_owned(),
            socket: dir.join(format!("{name}.sock")),
            control: dir.join(format!("{name}.ctl")),
        };
        server.restart();
        server
    }

    /// Starts a server with a new, empty database.
    pub fn standalone(dir: &Path, name: &str, schema: &str) -> OvsdbProcess {
        let file = create(dir, name, schema);
        OvsdbProcess::start(dir, name, &[&file])
    }

    /// Starts a relay of the server at this socket.
    pub fn relay(dir: &Path, name: &str, source: &Path) -> OvsdbProcess {
        let relay = format!("relay:D:unix:{}", source.display());
        OvsdbProcess::start(dir, name, &[&relay])
    }

    /// Starts the server again after it was killed.
    pub fn restart(&mut self) {
        let program = std::env::var_os("OVSDB_SERVER_BIN").unwrap_or("ovsdb-server".into());
        let child = Command::new(program)
            .arg(format!("--remote=punix:{}", self.socket.display()))
            .arg(format!("--unixctl={}", self.control.display()))
            .args(&self.args)
            .env("OVS_RUNDIR", &self.dir)
            .stderr(Stdio::null())
            .spawn()
            .unwrap_or_else(|error| panic!("ovsdb-server (openvswitch-common): {error}"));
        self.child = Some(child);
        wait_for("ovsdb-server accepts connections", || {
            std::os::unix::net::UnixStream::connect(&self.socket).ok()
        });
    }

    /// Kills the process.
    pub fn kill(&mut self) {
        if let Some(mut child) = self.child.take() {
            let _ = child.kill();
            let _ = child.wait();
        }
    }

    fn signal(&self, signal: Signal) {
        let pid = self.child.as_ref().map(Child::id).expect("running");
        let pid = Pid::from_raw(pid.try_into().expect("a pid")).expect("a pid");
        kill_process(pid, signal).expect("signalled");
    }

    /// Stops the process with SIGSTOP.
    pub fn freeze(&self) {
        self.signal(Signal::STOP);
    }

    /// Executes a control socket command.
    pub fn command(&self, command: &[&str]) -> Result<String, String> {
        let control = self.control.display().to_string();
        let args = [&["--timeout=10", "-t", &control][..], command].concat();
        run("ovs-appctl", &args)
    }
}

impl Drop for OvsdbProcess {
    fn drop(&mut self) {
        self.kill();
    }
}

/// Creates an empty database file and returns its path.
pub fn create(dir: &Path, name: &str, schema: &str) -> String {
    let schema_file = dir.join(format!("{name}.ovsschema"));
    std::fs::write(&schema_file, schema).expect("written");
    let file = dir.join(format!("{name}.db")).display().to_string();
    let schema_file = schema_file.display().to_string();
    run("ovsdb-tool", &["create", &file, &schema_file]).expect("created");
    file
}
