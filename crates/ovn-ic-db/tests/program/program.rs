//! Runs `ovn-ic-db` in temporary directories, and the tools of Open vSwitch and OVN.

use std::ffi::{OsStr, OsString};
use std::fmt::Write as _;
use std::fs;
use std::io::Write as _;
use std::os::unix::fs::PermissionsExt as _;
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use ovn_ic_db_tests::client::Client;
use ovn_ic_db_tests::process::{require, wait_for};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::json;
use sha1::{Digest, Sha1};
use tempfile::TempDir;

/// Timeout of operations that are fast, except on a busy machine.
pub const DEADLINE: Duration = Duration::from_secs(60);

/// The directory of OVN's schemas in Debian, which are older than those of this project.
pub const OLD_SCHEMAS: &str = "/usr/share/ovn";

/// The program with its arguments and environment, which may be running.
pub struct Program {
    directory: TempDir,
    arguments: Vec<String>,
    environment: Vec<(String, String)>,
    /// The command line up to the program's path.
    words: Vec<String>,
    /// The user ID to run as. `None` for the user of the tests.
    user: Option<u32>,
    child: Option<Child>,
}

impl Drop for Program {
    fn drop(&mut self) {
        if let Some(mut child) = self.child.take() {
            let _ = child.kill();
            let _ = child.wait();
        }
    }
}

impl Program {
    /// Returns a program with free ports and without a transit switch. Its directories do not exist yet.
    pub fn new() -> Result<Program> {
        let directory = tempfile::Builder::new().prefix("ovn-ic-db-").tempdir()?;
        let program = Program {
            directory,
            arguments: ["run", "--nb-port=0", "--sb-port=0"]
                .map(str::to_owned)
                .to_vec(),
            environment: Vec::new(),
            words: vec![env!("CARGO_BIN_EXE_ovn-ic-db").to_owned()],
            user: None,
            child: None,
        };
        let set = [
            ("OVN_DBDIR", "db"),
            ("OVN_RUNDIR", "run"),
            ("OVN_LOGDIR", "log"),
        ];
        let program = set.into_iter().fold(program, |program, (name, directory)| {
            let path = program
                .directory
                .path()
                .join(directory)
                .display()
                .to_string();
            program.set(name, &path)
        });
        Ok(program.set("TS_NAME", ""))
    }

    /// Sets an environment variable.
    pub fn set(mut self, name: &str, value: &str) -> Program {
        self = self.unset(name);
        self.environment.push((name.to_owned(), value.to_owned()));
        self
    }

    /// Removes an environment variable.
    pub fn unset(mut self, name: &str) -> Program {
        self.environment.retain(|(known, _)| known != name);
        self
    }

    /// Sets the arguments. The default is `run` with free ports.
    pub fn arguments(mut self, arguments: &[&str]) -> Program {
        self.arguments = arguments.iter().map(|text| (*text).to_owned()).collect();
        self
    }

    /// Makes the program run as another user. The tests must run as root.
    pub fn with_user(mut self, user: u32) -> Result<Program> {
        must_be_root()?;
        fs::set_permissions(self.directory.path(), fs::Permissions::from_mode(0o755))?;
        // The other user may have no access to the directory of the built program.
        let binary = self.path("ovn-ic-db");
        let built = env!("CARGO_BIN_EXE_ovn-ic-db");
        fs::hard_link(built, &binary).or_else(|_| fs::copy(built, &binary).map(drop))?;
        self.words = vec![binary.display().to_string()];
        self.user = Some(user);
        Ok(self)
    }

    /// Makes a shell script start the program, as `"$0" "$@"`. The script has its own mount namespace. The tests must
    /// run as root.
    pub fn in_script(mut self, script: &str) -> Result<Program> {
        must_be_root()?;
        let unshare = require("unshare", "util-linux")?;
        let mut words = vec![unshare.display().to_string()];
        let others = ["--mount", "--kill-child", "--fork", "sh", "-c", script];
        words.extend(others.map(str::to_owned));
        words.append(&mut self.words);
        self.words = words;
        Ok(self)
    }

    /// Puts `line` before the program's command line, such as `ip netns exec NAME`.
    pub fn within(mut self, line: &[OsString]) -> Program {
        let line = line.iter().map(|word| word.to_string_lossy().into_owned());
        self.words = line.chain(std::mem::take(&mut self.words)).collect();
        self
    }

    /// Returns the path of `db/NAME`, `run/NAME` or `log/NAME`.
    pub fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    /// Returns the path of a database's file, and creates its directory. `db` is `nb` or `sb`, here and below.
    pub fn database(&self, db: &str) -> Result<PathBuf> {
        fs::create_dir_all(self.path("db"))?;
        Ok(self.path(&format!("db/ovn_ic_{db}_db.db")))
    }

    /// Creates a northbound file of the newest schema with many transit switches, all in one record.
    pub fn large_file(&self, rows: usize) -> Result<()> {
        let schema = concat!(
            env!("CARGO_MANIFEST_DIR"),
            "/../../schemas/ovn-ic-nb.ovsschema"
        );
        let path = self.database("nb")?;
        tool(
            "ovsdb-tool",
            ["create", &path.display().to_string(), schema],
        )?;
        let mut record = String::from("{\"Transit_Switch\":{");
        for row in 0..rows {
            let comma = if row == 0 { "" } else { "," };
            write!(
                record,
                r#"{comma}"{row:08x}-0000-4000-8000-000000000000":{{"name":"s{row}"}}"#
            )?;
        }
        record.push_str("}}\n");
        let hash: String = Sha1::digest(&record)
            .iter()
            .fold(String::new(), |mut hash, byte| {
                let _ = write!(hash, "{byte:02x}");
                hash
            });
        let mut file = fs::File::options().append(true).open(path)?;
        write!(file, "OVSDB JSON {} {hash}\n{record}", record.len())?;
        Ok(())
    }

    /// Returns the path of a database's client socket.
    pub fn socket(&self, db: &str) -> PathBuf {
        self.path(&format!("run/ovn_ic_{db}_db.sock"))
    }

    /// Returns the path of a database's control socket.
    pub fn control_socket(&self, db: &str) -> PathBuf {
        self.path(&format!("run/ovn_ic_{db}_db.ctl"))
    }

    /// Starts the process without waiting.
    pub fn launch(&mut self) -> Result<()> {
        let output = fs::File::create(self.path("output"))?;
        self.launch_to(output.try_clone()?, output)
    }

    /// Starts the process without waiting, with other destinations for its standard output and standard error.
    pub fn launch_to(&mut self, output: impl Into<Stdio>, console: impl Into<Stdio>) -> Result<()> {
        ensure!(self.child.is_none(), "it runs already");
        let (first, others) = self.words.split_first().context("its name")?;
        let mut command = Command::new(first);
        if let Some(user) = self.user {
            command.uid(user).gid(user);
        }
        let child = command
            .args(others)
            .args(&self.arguments)
            .env_clear()
            .envs(self.environment.iter().cloned())
            .current_dir(self.directory.path())
            .stdin(Stdio::null())
            .stdout(output)
            .stderr(console)
            .spawn()?;
        self.child = Some(child);
        Ok(())
    }

    /// Starts the process and waits until both databases accept clients.
    pub fn start(&mut self) -> Result<()> {
        self.launch()?;
        self.wait_for_databases()
    }

    /// Waits until both databases accept clients.
    pub fn wait_for_databases(&mut self) -> Result<()> {
        self.wait("the databases", |program| {
            for db in ["nb", "sb"] {
                let Ok(mut client) = program.client(db) else {
                    return Ok(None);
                };
                client.deadline = DEADLINE;
                if client.call("list_dbs", json!([])).is_err() {
                    return Ok(None);
                }
            }
            Ok(Some(()))
        })
    }

    /// Waits until a condition returns a value. Fails if the process ends.
    pub fn wait<T>(
        &mut self,
        what: &str,
        mut condition: impl FnMut(&Program) -> Result<Option<T>>,
    ) -> Result<T> {
        let waited = wait_for(what, DEADLINE, || {
            if let Some(status) = self.try_wait()? {
                bail!("the program ended with {status}");
            }
            condition(self)
        });
        waited.with_context(|| self.said())
    }

    fn try_wait(&mut self) -> Result<Option<ExitStatus>> {
        Ok(match &mut self.child {
            Some(child) => child.try_wait()?,
            None => None,
        })
    }

    /// Waits for the end of the process.
    pub fn end(&mut self) -> Result<ExitStatus> {
        let status = wait_for("the program's end", DEADLINE, || self.try_wait());
        let status = status.with_context(|| self.said())?;
        self.child = None;
        Ok(status)
    }

    /// Starts a process that ends by itself. Returns its exit status and output.
    pub fn run_to_end(&mut self) -> Result<(i32, String)> {
        self.launch()?;
        let status = self.end()?;
        Ok((status.code().context("a signal")?, self.said()))
    }

    /// Sends a signal.
    pub fn signal(&self, signal: Signal) -> Result<()> {
        let child = self.child.as_ref().context("it does not run")?;
        kill_process(Pid::from_child(child), signal)?;
        Ok(())
    }

    /// Stops the process by SIGTERM. Fails unless it ends successfully.
    pub fn stop(&mut self) -> Result<()> {
        self.signal(Signal::TERM)?;
        let status = self.end()?;
        ensure!(status.success(), "{status}: {}", self.said());
        Ok(())
    }

    /// Returns the process's ID, or `None` if it is not running.
    pub fn pid(&self) -> Option<u32> {
        self.child.as_ref().map(Child::id)
    }

    /// Returns the output of the process.
    pub fn said(&self) -> String {
        fs::read_to_string(self.path("output")).unwrap_or_default()
    }

    /// Waits until the output contains a text, and returns it. Log lines are written by a thread of their own.
    pub fn wait_for_output(&mut self, text: &str) -> Result<String> {
        self.wait(text, |program| {
            Ok(Some(program.said()).filter(|output| output.contains(text)))
        })
    }

    /// Connects to a database's client socket.
    pub fn client(&self, db: &str) -> Result<Client> {
        Ok(Client::unix(&self.socket(db))?)
    }

    /// Returns the TCP port of a database.
    pub fn port(&self, db: &str) -> Result<u16> {
        let remotes = self.control(db, &["ovsdb-server/list-remotes"])?;
        let port = remotes.lines().find_map(|line| line.strip_prefix("ptcp:"));
        let port = port.and_then(|rest| rest.split(':').next());
        Ok(port.with_context(|| remotes.clone())?.parse()?)
    }

    /// Runs a command on a database's control socket. Returns its output.
    pub fn control(&self, db: &str, arguments: &[&str]) -> Result<String> {
        let socket = self.control_socket(db);
        let socket = socket.to_str().context("UTF-8")?;
        tool("ovs-appctl", [&["-t", socket][..], arguments].concat())
    }

    /// Runs `ovn-ic-nbctl` or `ovn-ic-sbctl` on a database's client socket. Returns its output.
    pub fn ctl(&self, db: &str, arguments: &[&str]) -> Result<String> {
        let database = format!("--db=unix:{}", self.socket(db).display());
        let all = [&["--timeout=30", database.as_str()][..], arguments].concat();
        tool(&format!("ovn-ic-{db}ctl"), all)
    }

    /// Returns the sorted names of the files in the run directory.
    pub fn run_files(&self) -> Result<Vec<String>> {
        let mut names = Vec::new();
        for entry in fs::read_dir(self.path("run"))? {
            names.push(entry?.file_name().to_string_lossy().into_owned());
        }
        names.sort();
        Ok(names)
    }
}

pub fn must_be_root() -> Result<()> {
    ensure!(
        rustix::process::geteuid().is_root(),
        "this test becomes other users and mounts file systems: run it as root"
    );
    Ok(())
}

/// Runs a tool of Open vSwitch or OVN. Returns its output, or an error with its message if it fails.
pub fn tool<S: AsRef<OsStr>>(name: &str, arguments: impl IntoIterator<Item = S>) -> Result<String> {
    let package = if name.starts_with("ovn-ic") {
        "ovn-ic"
    } else {
        "openvswitch-common"
    };
    let output = Command::new(require(name, package)?)
        .args(arguments)
        .output()?;
    let said = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "{name}: {}: {said}", output.status);
    Ok(String::from_utf8(output.stdout)?)
}

/// Creates a database with Debian's schema by `ovsdb-tool`, and executes operations on it.
pub fn old_database(file: &Path, db: &str, operations: &str) -> Result<()> {
    let schema = format!("{OLD_SCHEMAS}/ovn-ic-{db}.ovsschema");
    tool(
        "ovsdb-tool",
        [OsStr::new("create"), file.as_os_str(), OsStr::new(&schema)],
    )?;
    let name = match db {
        "nb" => "OVN_IC_Northbound",
        _ => "OVN_IC_Southbound",
    };
    let transaction = format!("[\"{name}\",{operations}]");
    let arguments = [
        OsStr::new("transact"),
        file.as_os_str(),
        OsStr::new(&transaction),
    ];
    let reply = tool("ovsdb-tool", arguments)?;
    ensure!(!reply.contains("\"error\""), "{reply}");
    Ok(())
}
