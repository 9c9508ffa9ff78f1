//! The members of one cluster on this machine, all of the same program. A single member is a standalone server.
//!
//! Both programs start from the same files, made by `ovsdb-tool`: the first member's file has the rows, and the others
//! join it. The measured database is `OVN_IC_Southbound`, as `ovn-ic-db run` serves only the interconnection databases.
//! It serves `OVN_IC_Northbound` too, which stays empty.
//!
//! Both have the defaults of `ovsdb-server`: an election timer of 1 s, a probe for a client that is silent for 5 s, and
//! in a standalone server no sync unless a transaction asks for it.

use std::fs::File;
use std::io::{BufWriter, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use serde_json::Value;
use tempfile::TempDir;

use crate::contender::{Endpoint, Programs, Role, appctl, end_of};
use crate::dataset::{self, BULK, write_record};
use crate::reply::{self, Expect};
use crate::swarm::Swarm;

/// The measured database.
pub const DATABASE: &str = "OVN_IC_Southbound";

const NORTHBOUND: &str = include_str!("../../schemas/ovn-ic-nb.ovsschema");
pub const SOUTHBOUND: &str = include_str!("../../schemas/ovn-ic-sb.ovsschema");

/// Maximum time until the members are one cluster.
const START_DEADLINE: Duration = Duration::from_secs(60);

/// Variables for a member's ports: northbound clients, southbound clients, northbound peers, southbound peers.
const PORTS: [&str; 4] = [
    "OVN_IC_DB_NB_PORT",
    "OVN_IC_DB_SB_PORT",
    "OVN_IC_DB_NB_RAFT_PORT",
    "OVN_IC_DB_SB_RAFT_PORT",
];

/// A running cluster. When it is dropped, its processes are killed and its files are removed.
pub struct Cluster {
    members: Vec<Child>,
    commands: Vec<Command>,
    dir: TempDir,
    addresses: Vec<Ipv4Addr>,
    /// The first of four consecutive ports.
    port: u16,
    unix: bool,
}

impl Cluster {
    /// Starts `members` members on a database with `rows` rows, and waits until they are one cluster.
    pub fn start(
        programs: &Programs,
        role: Role,
        parent: &Path,
        members: usize,
        rows: usize,
        unix: bool,
    ) -> Result<Self> {
        let dir = tempfile::Builder::new()
            .prefix("ovn-ic-db-bench-")
            .tempdir_in(parent)?;
        let (addresses, port) = free_addresses(members)?;
        let mut cluster = Self {
            members: Vec::new(),
            commands: Vec::new(),
            dir,
            addresses,
            port,
            unix,
        };
        for member in 0..members {
            cluster.make_files(member, rows)?;
            let mut command = match programs.ovn_ic_db(role) {
                Some(ovn_ic_db) => cluster.ovn_ic_db(member, ovn_ic_db),
                None => cluster.ovsdb_server_command(member, programs.ovsdb_server()),
            };
            command
                .stdin(Stdio::null())
                .stdout(Stdio::null())
                .stderr(File::create(cluster.member_dir(member).join("stderr"))?);
            cluster.members.push(spawn(&mut command)?);
            cluster.commands.push(command);
        }
        cluster.wait(rows)?;
        Ok(cluster)
    }

    /// Ends a member with SIGKILL, and returns when its process is gone.
    pub fn kill(&mut self, member: usize) -> Result<()> {
        self.members[member].kill()?;
        self.members[member].wait()?;
        Ok(())
    }

    /// Starts a killed member on its files, and returns at once.
    pub fn restart(&mut self, member: usize) -> Result<()> {
        self.members[member] = spawn(&mut self.commands[member])?;
        Ok(())
    }

    pub fn is_standalone(&self) -> bool {
        self.addresses.len() == 1
    }

    fn member_dir(&self, member: usize) -> PathBuf {
        self.dir.path().join(member.to_string())
    }

    fn raft_address(&self, member: usize, port: u16) -> String {
        format!("tcp:{}:{port}", self.addresses[member])
    }

    /// Creates a member's files with `ovsdb-tool create-cluster` or `join-cluster`, or standalone ones.
    fn make_files(&self, member: usize, rows: usize) -> Result<()> {
        let member_dir = self.member_dir(member);
        std::fs::create_dir(&member_dir)?;
        for (stem, name, port) in [
            ("ovn_ic_nb_db", "OVN_IC_Northbound", self.port + 2),
            ("ovn_ic_sb_db", DATABASE, self.port + 3),
        ] {
            let (file, own) = (
                member_dir.join(stem).with_extension("db"),
                self.raft_address(member, port),
            );
            let mut tool = Command::new("ovsdb-tool");
            if member == 0 {
                let source = member_dir.join(stem).with_extension("standalone");
                match name {
                    DATABASE => write_southbound(&source, rows)?,
                    _ => write_schema(&mut File::create(&source)?, NORTHBOUND)?,
                }
                if self.is_standalone() {
                    std::fs::rename(source, file)?;
                    continue;
                }
                tool.arg("create-cluster").args([&file, &source]).arg(own);
            } else {
                tool.arg("join-cluster").arg(&file).args([name, &own]);
                tool.arg(self.raft_address(0, port));
            }
            let output = tool.output().context("cannot start ovsdb-tool")?;
            ensure!(
                output.status.success(),
                "{tool:?}: {}",
                String::from_utf8_lossy(&output.stderr)
            );
        }
        Ok(())
    }

    fn ovsdb_server_command(&self, member: usize, program: &Path) -> Command {
        let at = |name: &str| self.member_dir(member).join(name);
        let mut command = Command::new(program);
        command
            .arg("--no-chdir")
            .arg(format!(
                "--remote=punix:{}",
                at("ovn_ic_sb_db.sock").display()
            ))
            .arg(format!(
                "--remote=ptcp:{}:{}",
                self.port + 1,
                self.addresses[member]
            ))
            .arg(format!("--unixctl={}", at("ovn_ic_sb_db.ctl").display()))
            .arg(format!("--pidfile={}", at("ovn_ic_sb_db.pid").display()))
            .arg(format!("--log-file={}", at("log").display()))
            .arg("-vconsole:off")
            .arg(at("ovn_ic_sb_db.db"));
        command
    }

    fn ovn_ic_db(&self, member: usize, program: &Path) -> Command {
        let addresses: Vec<String> = self.addresses.iter().map(Ipv4Addr::to_string).collect();
        let mut command = Command::new(program);
        if self.is_standalone() {
            command
                .env("OVN_IC_DB_LISTEN", &addresses[member])
                .env("OVN_IC_DB_DURABLE", "asked");
        } else {
            command
                .env("LOCAL_IP", &addresses[member])
                .env("NODE_IPS", addresses.join(","))
                .env("ENABLE_BIND_LOCAL_IP", "true");
        }
        command
            .arg("run")
            .env("OVN_IC_DB_PROBE_INTERVAL", "5")
            .env("TS_NAME", "")
            .envs(
                ["OVN_DBDIR", "OVN_RUNDIR", "OVN_LOGDIR"]
                    .map(|name| (name, self.member_dir(member))),
            )
            .envs(
                (self.port..)
                    .map(|port| port.to_string())
                    .zip(PORTS)
                    .map(|(port, name)| (name, port)),
            );
        command
    }

    /// Returns the address for clients of a member.
    pub fn endpoint(&self, member: usize) -> Endpoint {
        if self.unix {
            Endpoint::Unix(self.member_dir(member).join("ovn_ic_sb_db.sock"))
        } else {
            Endpoint::Tcp(SocketAddr::from((self.addresses[member], self.port + 1)))
        }
    }

    /// Returns the process IDs of all members.
    pub fn pids(&self) -> Vec<u32> {
        self.members.iter().map(Child::id).collect()
    }

    /// Returns the member that reports itself as the leader.
    pub fn leader(&self) -> Result<usize> {
        for member in 0..self.members.len() {
            if self.server_row(member)?["leader"] == true {
                return Ok(member);
            }
        }
        bail!("no leader")
    }

    /// Returns the highest term of all members. Each election raises it.
    pub fn term(&self) -> Result<usize> {
        (0..self.members.len()).try_fold(0, |highest, member| {
            let socket = self.member_dir(member).join("ovn_ic_sb_db.ctl");
            let status = appctl(&socket, &["--timeout=15", "cluster/status", DATABASE])?;
            let term = reply::number_after(status.as_bytes(), b"\nTerm:");
            Ok(highest.max(term.with_context(|| format!("no term in {status}"))?))
        })
    }

    /// Returns a member's row of `_Server.Database`.
    fn server_row(&self, member: usize) -> Result<Value> {
        let request = format!(
            r#"{{"method":"transact","params":["_Server",{{"op":"select","table":"Database","where":[["name","==","{DATABASE}"]],"columns":["leader","connected"]}}],"id":0}}"#
        );
        let answer = self.ask(member, request.as_bytes(), Expect::Anything)?;
        Ok(answer["result"][0]["rows"][0].clone())
    }

    /// Sends a request to a member on a new connection, and returns the reply.
    pub fn ask(&self, member: usize, request: &[u8], expect: Expect) -> Result<Value> {
        let mut swarm = Swarm::new(self.endpoint(member))?;
        let connection = swarm.add()?;
        Ok(serde_json::from_slice(
            &swarm.call(connection, request, expect)?,
        )?)
    }

    /// Waits until there is a leader, all members are connected, and all have the last row.
    fn wait(&mut self, rows: usize) -> Result<()> {
        let started = Instant::now();
        loop {
            let Err(error) = self.check_complete(rows) else {
                return Ok(());
            };
            for (number, member) in self.members.iter_mut().enumerate() {
                if let Some(status) = member.try_wait()? {
                    bail!("member {number} ended ({status}): {}", self.log_end(number));
                }
            }
            if started.elapsed() > START_DEADLINE {
                let said = (0..self.members.len()).map(|number| self.log_end(number));
                return Err(error.context(said.collect::<String>()));
            }
            std::thread::sleep(Duration::from_millis(20));
        }
    }

    fn check_complete(&self, rows: usize) -> Result<()> {
        self.leader()?;
        let last = dataset::uuid(rows - 1);
        let request = format!(
            r#"{{"method":"transact","params":["{DATABASE}",{{"op":"select","table":"Datapath_Binding","where":[["_uuid","==",["uuid","{last}"]]]}}],"id":0}}"#
        );
        for member in 0..self.members.len() {
            ensure!(
                self.server_row(member)?["connected"] == true,
                "member {member} is not connected to the cluster"
            );
            let answer = self.ask(member, request.as_bytes(), Expect::Anything)?;
            ensure!(
                answer["result"][0]["rows"][0].is_object(),
                "member {member} lacks rows"
            );
        }
        Ok(())
    }

    fn log_end(&self, member: usize) -> String {
        ["stderr", "log", "ovsdb-server-ic-sb.log"]
            .map(|name| end_of(&self.member_dir(member).join(name)))
            .concat()
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        for member in &mut self.members {
            // An error means that the process has already ended.
            let _ = member.kill();
            let _ = member.wait();
        }
    }
}

fn spawn(command: &mut Command) -> Result<Child> {
    let child = command.spawn();
    child.with_context(|| format!("cannot start {command:?}"))
}

fn write_schema(file: &mut impl Write, schema: &str) -> Result<()> {
    let schema: Value = serde_json::from_str(schema)?;
    write_record(file, schema.to_string().into_bytes())
}

/// Writes a standalone file with the southbound schema and rows of `Datapath_Binding`.
fn write_southbound(path: &Path, rows: usize) -> Result<()> {
    let mut file = BufWriter::new(File::create(path)?);
    write_schema(&mut file, SOUTHBOUND)?;
    for first in (0..rows).step_by(BULK) {
        let mut record = br#"{"_date":1700000000000,"_is_diff":true,"Datapath_Binding":{"#.to_vec();
        for number in first..rows.min(first + BULK) {
            let comma = if number > first { "," } else { "" };
            let (uuid, switch) = (dataset::uuid(number), switch_name(dataset::FIRST_SEQ));
            let key = number + 1;
            write!(
                record,
                r#"{comma}"{uuid}":{{"transit_switch":"{switch}","tunnel_key":{key}}}"#
            )?;
        }
        record.extend_from_slice(b"}}");
        write_record(&mut file, record)?;
    }
    file.into_inner()?.sync_all()?;
    Ok(())
}

/// Returns a value for the updated column.
pub fn switch_name(number: u64) -> String {
    format!("ts-{number}")
}

/// Returns loopback addresses in a row, and the first of four ports that are free on all of them.
fn free_addresses(members: usize) -> Result<(Vec<Ipv4Addr>, u16)> {
    let seed = Instant::now().elapsed().as_nanos() as u64 ^ u64::from(std::process::id());
    for attempt in 0..100_u64 {
        let mixed = dataset::scramble(seed.wrapping_add(attempt << 32));
        // These ports are below the range that Linux uses for outgoing connections.
        let port = 10_000 + (mixed % 20_000) as u16;
        let [a, b] = [(mixed >> 16) as u8, (mixed >> 24) as u8];
        let addresses: Vec<Ipv4Addr> = (1..=members as u8)
            .map(|member| Ipv4Addr::new(127, a.clamp(1, 254), b, member))
            .collect();
        let free = |address: &Ipv4Addr| {
            (port..port + 4).all(|port| TcpListener::bind((*address, port)).is_ok())
        };
        if addresses.iter().all(free) {
            return Ok((addresses, port));
        }
    }
    bail!("no free loopback addresses")
}
