//! The members of one cluster on this machine, all of the same program. A single member is a standalone server.
//!
//! Both programs start from the same files, made by `ovsdb-tool`: the first member's file has the rows, and the others
//! join it. The measured database is `OVN_IC_Southbound`, as `ovn-ic-db run` serves only the interconnection databases.
//! It serves `OVN_IC_Northbound` too, which stays empty.
//!
//! Both have the election timer of 5 s that is the default of ovn-ic-db and of Kube-OVN. Otherwise each has its own
//! defaults, so a standalone ovn-ic-db syncs every transaction, and `ovsdb-server` only those that ask for it.

mod setup;

use std::ffi::OsString;
use std::fs::File;
use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use serde_json::Value;
use tempfile::TempDir;
use test_harness::cluster::network::Namespaces;
use test_harness::process::output_of;

use crate::contender::{Endpoint, Programs, Role, appctl, end_of};
use crate::dataset;
use crate::reply::{self, Expect};
use crate::swarm::Swarm;

/// The measured database.
pub const DATABASE: &str = "OVN_IC_Southbound";

/// The default schema. Any other would be converted during a measurement, which cancels the monitors.
pub const SOUTHBOUND: &str = include_str!("../../../schemas/compatible/ovn-ic-sb.ovsschema");

/// Maximum time until the members are one cluster.
const START_DEADLINE: Duration = Duration::from_secs(60);

/// A running cluster. When it is dropped, its processes are killed and its files are removed.
pub struct Cluster {
    members: Vec<Child>,
    commands: Vec<Command>,
    dir: TempDir,
    addresses: Vec<Ipv4Addr>,
    /// The first of five consecutive ports.
    port: u16,
    unix: bool,
    has_http: bool,
    /// Number of members, from the first, that run `ovsdb-server` whatever the role is.
    unmigrated: usize,
    /// The start of the command line that enters each member's namespace. Empty on loopback.
    within: Vec<Vec<OsString>>,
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
        let mut cluster = Self::new(parent, members)?;
        cluster.unix = unix;
        cluster.launch(programs, role, rows)
    }

    /// Starts each member in its own namespace, on a database with one row. Those before `measured` run `ovsdb-server`.
    pub fn start_in(
        links: &Namespaces,
        programs: &Programs,
        role: Role,
        parent: &Path,
        measured: Range<usize>,
    ) -> Result<Self> {
        let members = measured.end;
        let mut cluster = Self::new(parent, members)?;
        cluster.unmigrated = measured.start;
        cluster.addresses = (0..members).map(Namespaces::address).collect();
        cluster.within = (0..members).map(|member| links.at_node(member)).collect();
        cluster.launch(programs, role, 1)
    }

    /// Starts ovn-ic-db with HTTP, on a database with one row.
    pub fn start_as_in_production(
        programs: &Programs,
        parent: &Path,
        members: usize,
    ) -> Result<Self> {
        let mut cluster = Self::new(parent, members)?;
        cluster.has_http = true;
        cluster.launch(programs, Role::OvnIcDb, 1)
    }

    fn new(parent: &Path, members: usize) -> Result<Self> {
        let dir = tempfile::Builder::new()
            .prefix("ovn-ic-db-bench-")
            .tempdir_in(parent)?;
        let (addresses, port) = free_addresses(members)?;
        Ok(Self {
            members: Vec::new(),
            commands: Vec::new(),
            dir,
            addresses,
            port,
            unix: false,
            has_http: false,
            unmigrated: 0,
            within: Vec::new(),
        })
    }

    fn launch(mut self, programs: &Programs, role: Role, rows: usize) -> Result<Self> {
        for member in 0..self.addresses.len() {
            self.make_files(member, rows)?;
            let mut command = match programs
                .ovn_ic_db(role)
                .filter(|_| member >= self.unmigrated)
            {
                Some(ovn_ic_db) => self.ovn_ic_db(member, ovn_ic_db),
                None => self.ovsdb_server_command(member, programs.ovsdb_server()),
            };
            command
                .stdin(Stdio::null())
                .stdout(Stdio::null())
                .stderr(File::create(self.member_dir(member).join("stderr"))?);
            self.members.push(spawn(&mut command)?);
            self.commands.push(command);
        }
        self.wait(rows)?;
        Ok(self)
    }

    /// Ends a member with SIGKILL, and returns when its process is gone.
    pub fn kill(&mut self, member: usize) -> Result<()> {
        self.members[member].kill()?;
        self.members[member].wait()?;
        Ok(())
    }

    pub fn freeze(&self, member: usize) -> Result<()> {
        let pid = self.members[member].id().to_string();
        output_of(Command::new("kill").args(["-STOP", &pid])).map(drop)
    }

    /// Starts a killed member on its files, and returns at once.
    pub fn restart(&mut self, member: usize) -> Result<()> {
        self.members[member] = spawn(&mut self.commands[member])?;
        Ok(())
    }

    /// Stops a member as `ovn-ctl` does, starts it again, and waits until it is connected.
    pub fn restart_gracefully(&mut self, member: usize) -> Result<()> {
        appctl(&self.member_dir(member).join("ovn_ic_sb_db.ctl"), &["exit"])?;
        self.members[member].wait()?;
        self.restart(member)?;
        self.wait(1)
    }

    pub fn northbound(&self, member: usize) -> SocketAddr {
        (self.addresses[member], self.port).into()
    }

    /// Returns the northbound and the southbound Raft port.
    pub fn raft_ports(&self) -> [u16; 2] {
        [self.port + 2, self.port + 3]
    }

    pub fn http(&self, member: usize) -> SocketAddr {
        (self.addresses[member], self.port + 4).into()
    }

    pub fn is_standalone(&self) -> bool {
        self.addresses.len() == 1
    }

    pub fn member_dir(&self, member: usize) -> PathBuf {
        self.dir.path().join(member.to_string())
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
                return Err(error.context(self.log_ends()));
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

    /// Returns the last lines of each member's logs.
    pub fn log_ends(&self) -> String {
        (0..self.members.len()).map(|it| self.log_end(it)).collect()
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

/// Returns a value for the updated column.
pub fn switch_name(number: u64) -> String {
    format!("ts-{number}")
}

/// Returns loopback addresses in a row, and the first of five ports that are free on all of them.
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
            (port..port + 5).all(|port| TcpListener::bind((*address, port)).is_ok())
        };
        if addresses.iter().all(free) {
            return Ok((addresses, port));
        }
    }
    bail!("no free loopback addresses")
}
