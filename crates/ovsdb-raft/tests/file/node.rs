//! Debian's `ovsdb-server` on a file. It ends when the value is dropped.

use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use super::support::{must, run, text, until};

/// A running server.
pub struct Node {
    child: Option<Child>,
    pub file: PathBuf,
    dir: PathBuf,
    name: String,
}

impl Node {
    /// Starts a server on `DIR/NAME.db` and waits until it responds.
    pub fn start(dir: &Path, name: &str) -> Node {
        let at = |end: &str| dir.join(format!("{name}.{end}"));
        let mut node = Node {
            child: None,
            file: at("db"),
            dir: dir.to_path_buf(),
            name: name.to_owned(),
        };
        node.restart();
        node
    }

    /// Starts the server again after [`Node::stop`] or [`Node::kill`].
    pub fn restart(&mut self) {
        assert!(self.child.is_none());
        let child = Command::new("ovsdb-server")
            .args(["--no-chdir", "-vconsole:off", "-vsyslog:off", "-vfile:info"])
            .arg(format!("--log-file={}", self.at("log")))
            .arg(format!("--unixctl={}", self.at("ctl")))
            .arg(format!("--remote=punix:{}", self.at("sock")))
            .arg(&self.file)
            .env("OVS_RUNDIR", &self.dir)
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn()
            .unwrap();
        self.child = Some(child);
        until("a server's answer", || {
            let ended = self.child.as_mut().unwrap().try_wait().unwrap();
            assert!(ended.is_none(), "ovsdb-server ended: {}", self.log());
            self.appctl(&["version"])
        });
    }

    fn at(&self, end: &str) -> String {
        text(&self.dir.join(format!("{}.{end}", self.name))).to_owned()
    }

    pub fn log(&self) -> String {
        std::fs::read_to_string(self.at("log")).unwrap_or_default()
    }

    /// Returns the output of `ovs-appctl`, or `None` if it fails.
    pub fn appctl(&self, args: &[&str]) -> Option<String> {
        let target = self.at("ctl");
        let all = [&["-t", target.as_str()], args].concat();
        let (succeeded, text) = run("ovs-appctl", &all);
        succeeded.then_some(text)
    }

    /// Commits a transaction on database `d`.
    pub fn transact(&self, operations: &str) -> String {
        let remote = format!("unix:{}", self.at("sock"));
        let request = format!("[\"d\",{operations}]");
        let reply = must(
            "ovsdb-client",
            &["--timeout=30", "transact", &remote, &request],
        );
        assert!(!reply.contains("error"), "{reply}");
        reply
    }

    /// Inserts the rows of a range into table `t`, in one transaction each.
    pub fn insert(&self, numbers: std::ops::Range<u32>) {
        for n in numbers {
            self.transact(&format!(
                r#"{{"op":"insert","table":"t","row":{{"n":{n},"s":"row {n}"}}}}"#
            ));
        }
    }

    fn status(&self, key: &str) -> Option<String> {
        let status = self.appctl(&["cluster/status", "d"])?;
        let line = status.lines().find_map(|line| line.strip_prefix(key))?;
        Some(line.trim().to_owned())
    }

    pub fn leads(&self) -> bool {
        self.status("Role:").as_deref() == Some("leader")
    }

    pub fn wait_for_role(&self, role: &str) {
        until(role, || (self.status("Role:")? == role).then_some(()));
    }

    /// Waits until the server has applied all its entries and knows `servers` members.
    pub fn wait_for_entries(&self, servers: usize) {
        until("all logs to be equal", || {
            let status = self.appctl(&["cluster/status", "d"])?;
            let uncommitted = self.status("Entries not yet committed:")?;
            let names = status.lines().filter(|l| l.contains(" at tcp:")).count();
            (uncommitted == "0"
                && self.status("Entries not yet applied:")? == "0"
                && names == servers)
                .then_some(())
        });
    }

    /// Ends the server with the `exit` command.
    pub fn stop(&mut self) {
        if let Some(mut child) = self.child.take() {
            let _ = self.appctl(&["exit"]);
            child.wait().unwrap();
        }
    }

    /// Ends the server with SIGKILL.
    pub fn kill(&mut self) {
        if let Some(mut child) = self.child.take() {
            child.kill().unwrap();
            child.wait().unwrap();
        }
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        self.kill();
    }
}

/// Returns an address with a port that is free now, on one of this machine's loopback addresses.
pub fn free_address(host: u8) -> String {
    let listener = TcpListener::bind((format!("127.0.0.{host}"), 0)).unwrap();
    format!("tcp:{}", listener.local_addr().unwrap())
}
