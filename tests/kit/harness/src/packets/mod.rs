//! Zones whose pods ping each other: real `ovn-northd`, `ovn-controller`, `ovn-ic` and `ovs-vswitchd` around ovn-ic-db.
//!
//! A [`World`] consists of named hosts, on which a test runs command lines. `steps.sh` defines the functions that those
//! lines may call. `docs/dev/packets.md` lists the hosts and their addresses.

mod pages;
mod pings;
mod production;
mod programs;
mod sandbox;

use std::fs;
use std::path::Path;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use anyhow::{Context, Result, anyhow, ensure};
use serde_json::Value;

use crate::programs::{Program, executable};
use crate::wait::eventually;

pub use pages::VIRTUAL_ADDRESS;
pub use pings::Pings;
pub use programs::{Ovn, libfaketime};
pub use sandbox::{Output, Sandbox};

/// Election timer of the nodes. It is long, so that a busy machine causes no election. A leader whose process exits is
/// replaced without it.
const ELECTION_TIMER_MS: u32 = 5000;
/// The numbers of the zones that a world starts with.
pub const ZONES: [u8; 3] = [1, 2, 3];
/// The port of the page, on the loopback address of each node.
pub const HTTP_PORT: u16 = 6649;
/// The directory of a guarded world's keys, at each host.
const KEYS: &str = "/run/world/keys";

/// What a world is made of.
#[derive(Clone, Debug)]
pub struct Options {
    pub ovn: Ovn,
    /// The number of the database's nodes.
    pub nodes: u8,
    /// Further variables of the nodes. With `TS_NUM` the switch `ts` is Kube-OVN's, otherwise that of a plain OVN.
    pub variables: Vec<(&'static str, String)>,
    /// Whether zones and nodes use TLS, and an enforcing guard knows `az1` to `az3` by their certificates.
    pub is_guarded: bool,
    /// Whether the nodes run `ovsdb-server` as Kube-OVN does, with the switches of `TS_NUM`, until a test replaces it.
    pub starts_with_ovsdb_server: bool,
}

impl Default for Options {
    fn default() -> Self {
        Self {
            ovn: Ovn::Installed,
            nodes: 1,
            variables: Vec::new(),
            is_guarded: false,
            starts_with_ovsdb_server: false,
        }
    }
}

/// The nodes `db1`..., the zones `az1` to `az3` on the transit switch `ts`, and their pods `pod1` to `pod3`. Dropping
/// it removes everything.
#[derive(Debug)]
pub struct World {
    sandbox: Sandbox,
    /// The number of the database's nodes.
    nodes: u8,
}

/// Returns the address from which the host with this number reaches the database. That of `dbN` has the number 100 + N.
#[must_use]
pub fn host_address(number: u8) -> String {
    format!("198.51.100.{number}")
}

/// Returns the address of the pod of the zone with this number: 10.16.0.2 for `pod1`, 10.17.0.2 for `pod2`.
#[must_use]
pub fn pod_address(number: u8) -> String {
    format!("10.{}.0.2", 15 + number)
}

/// Calls `work` for all items at once, and returns the results in their order.
///
/// # Errors
/// The first error.
pub fn in_parallel<I: Sync, T: Send>(
    items: &[I],
    work: impl Fn(&I) -> Result<T> + Sync,
) -> Result<Vec<T>> {
    let work = &work;
    std::thread::scope(|scope| {
        let spawn = |item| scope.spawn(move || work(item));
        let threads: Vec<_> = items.iter().map(spawn).collect();
        let results = threads.into_iter().map(|thread| thread.join());
        let results: Vec<_> = results.collect();
        let results = results.into_iter();
        results
            .map(|result| result.map_err(|_| anyhow!("a thread has panicked"))?)
            .collect()
    })
}

/// Returns the variables of a node that uses the keys of `ovn-ic-db pki` in a directory, also towards other nodes.
#[must_use]
pub fn tls_variables(keys: &Path) -> [(&'static str, String); 4] {
    let path = |file: &str| keys.join(file).display().to_string();
    [
        ("ENABLE_SSL", "true".to_owned()),
        ("OVN_IC_DB_PRIVATE_KEY", path("key")),
        ("OVN_IC_DB_CERTIFICATE", path("cert")),
        ("OVN_IC_DB_CA_CERT", path("cacert")),
    ]
}

/// Returns a shell's assignments of variables, one a line.
fn assignments(variables: &[(&str, String)]) -> String {
    let line = |(name, value): &(_, String)| format!("{name}='{}'\n", value.replace('\'', r"'\''"));
    variables.iter().map(line).collect()
}

impl World {
    /// Starts a world, and waits until all pods reach each other.
    ///
    /// # Errors
    /// If this process is not root, a program is missing, or the pods do not reach each other.
    pub fn start(options: &Options) -> Result<Self> {
        let world = Self::without_zones(options)?;
        world.with_logs(|world| {
            in_parallel(&ZONES, |&n| world.add_zone(n, &format!("az{n}")))?;
            world.wait_all_reach()
        })?;
        Ok(world)
    }

    /// Starts a world that has only the nodes.
    ///
    /// # Errors
    /// If this process is not root, or a program is missing.
    pub fn without_zones(options: &Options) -> Result<Self> {
        let mut variables = options.ovn.variables()?.to_vec();
        let nodes: Vec<String> = (1..=options.nodes).map(|n| host_address(100 + n)).collect();
        for (name, port) in [("NB_REMOTES", 6645), ("SB_REMOTES", 6646)] {
            let remotes: Vec<_> = nodes.iter().map(|ip| format!("tcp:{ip}:{port}")).collect();
            variables.push((name, remotes.join(",")));
        }
        variables.extend(options.is_guarded.then(|| ("KEYS", KEYS.to_owned())));
        let sandbox = Sandbox::create()?;
        sandbox.write("variables", &assignments(&variables))?;
        sandbox.link("ovn-ic-db", executable(Program::OvnIcDb)?)?;
        let world = Self {
            sandbox,
            nodes: options.nodes,
        };
        world.with_logs(|world| {
            let networks = "for name in mgmt wan; do ip link add $name up type bridge; done";
            world.run("internet", networks)?;
            if options.is_guarded {
                world.run("internet", "ovn-ic-db pki $KEYS --client=az{1,2,3}")?;
            }
            world.start_nodes(&nodes, options)
        })?;
        Ok(world)
    }

    fn start_nodes(&self, addresses: &[String], options: &Options) -> Result<()> {
        let (start, wait) = if options.starts_with_ovsdb_server {
            ("create_databases; start_ovsdb_servers", "check_switches")
        } else {
            ("start_database", "ovn-ic-db health")
        };
        for (number, address) in (1..).zip(addresses) {
            let mut variables = vec![
                ("OVN_IC_DB_HTTP", format!("127.0.0.1:{HTTP_PORT}")),
                ("TS_NAME", String::new()),
                ("OVN_IC_DB_ELECTION_TIMER", ELECTION_TIMER_MS.to_string()),
            ];
            if addresses.len() > 1 {
                variables.push(("NODE_IPS", addresses.join(",")));
                variables.push(("LOCAL_IP", address.clone()));
            }
            if options.is_guarded {
                variables.extend(tls_variables(Path::new(KEYS)));
            }
            variables.extend(options.variables.iter().cloned());
            let node = format!("db{number}");
            self.add_host(&node, 100 + number)?;
            let variables = assignments(&variables).replace('\n', " ");
            self.run(&node, &format!("remember {variables}; {start}"))?;
        }
        for number in 1..=addresses.len() {
            self.run(&format!("db{number}"), &format!("await {wait}"))?;
        }
        if options.is_guarded {
            let rules =
                "for zone in az{1,2,3}; do ovn-ic-db guard zone $zone --certificate $zone; done";
            self.run("db1", &format!("{rules}; await ovn-ic-db guard enforce"))?;
        }
        let switch = r#"[ "${TS_NUM-}" ] || add_switch ts"#;
        self.run("db1", switch).map(drop)
    }

    /// Adds a host at [`host_address`]. Its tools such as `ovn-ic-nbctl` use the database's nodes.
    ///
    /// # Errors
    /// If the name or the number is taken.
    pub fn add_host(&self, name: &str, number: u8) -> Result<()> {
        self.run("internet", &format!("add_host {name} {number}"))?;
        Ok(())
    }

    /// Adds the host `azN` with a zone, its gateway, the pod `podN` and a port on `ts`. A name that another zone has
    /// makes a twin. It does not wait for the interconnection database, so it also works for a zone that is refused:
    /// such a zone gets its port as soon as it sees the switch.
    ///
    /// # Errors
    /// If a program does not start.
    pub fn add_zone(&self, number: u8, name: &str) -> Result<()> {
        self.run("internet", &format!("add_zone {number} {name}"))?;
        Ok(())
    }

    /// Waits until the pods of the first three zones reach each other.
    ///
    /// # Errors
    /// After the deadline.
    pub fn wait_all_reach(&self) -> Result<()> {
        let pairs = [(1, 2), (2, 3), (3, 1)];
        let wait =
            |&(from, to): &(u8, u8)| self.wait_reaches(&format!("pod{from}"), &pod_address(to));
        in_parallel(&pairs, wait).map(drop)
    }

    /// Returns the namespaces, for commands that keep running.
    #[must_use]
    pub fn sandbox(&self) -> &Sandbox {
        &self.sandbox
    }

    /// Runs a line of `bash -e` at a host, and returns its result, whatever the exit status.
    ///
    /// # Errors
    /// If no process can be started.
    pub fn output(&self, host: &str, line: &str) -> Result<Output> {
        self.sandbox.output(host, line)
    }

    /// Runs a line of `bash -e` at a host, and returns its standard output.
    ///
    /// # Errors
    /// If it fails. The error contains its output.
    pub fn run(&self, host: &str, line: &str) -> Result<String> {
        let output = self.output(host, line)?;
        ensure!(output.is_success(), "{host}$ {line}\n{output}");
        Ok(output.stdout)
    }

    /// Repeats a line until it succeeds, and returns its standard output.
    ///
    /// # Errors
    /// The last failure, after the deadline.
    pub fn run_until_ok(&self, host: &str, line: &str) -> Result<String> {
        eventually(|| self.run(host, line))
    }

    /// Waits until a node leads the southbound database, and returns its name.
    ///
    /// # Errors
    /// After the deadline.
    pub fn leader(&self) -> Result<String> {
        let is_leader = "ovn-appctl -t $HOME/ovn_ic_sb_db.ctl cluster/status OVN_IC_Southbound | grep '^Role: leader'";
        eventually(|| {
            let mut nodes = (1..=self.nodes).map(|number| format!("db{number}"));
            let leader = nodes.find(|node| self.run(node, is_leader).is_ok());
            leader.context("no leader")
        })
    }

    /// Runs a line that prints JSON, whatever its exit status.
    ///
    /// # Errors
    /// If the output is not JSON.
    pub fn json(&self, host: &str, line: &str) -> Result<Value> {
        let output = self.output(host, line)?;
        serde_json::from_str(&output.stdout).with_context(|| format!("{host}$ {line}\n{output}"))
    }

    /// Returns the view of a node.
    ///
    /// # Errors
    /// If the node does not reply.
    pub fn view(&self, node: &str) -> Result<Value> {
        let call = format!(
            "exec 3<>/dev/tcp/127.0.0.1/{HTTP_PORT}
             printf 'GET /api/v1/interconnection HTTP/1.0\\r\\n\\r\\n' >&3
             sed '1,/^\\r$/d' <&3"
        );
        self.json(node, &call)
    }

    /// Sets the view's clock of all nodes ahead, and waits until `node` has made a view after that. Findings wait by
    /// that clock before they count, so one that the node has noticed by now is reported without the wait.
    ///
    /// # Errors
    /// If the node makes no view.
    pub fn skip_time(&self, node: &str, time: Duration) -> Result<()> {
        let skip = format!(
            "ovn-appctl -t $HOME/ovn_ic_sb_db.ctl ovn-ic-db/skip-time {}",
            time.as_millis()
        );
        for number in 1..=self.nodes {
            self.run(&format!("db{number}"), &skip)?;
        }
        // The times of a view can be some milliseconds off.
        let now = SystemTime::now().duration_since(UNIX_EPOCH)? + Duration::from_millis(20);
        eventually(|| {
            let time = self.view(node)?["time"].as_u64().context("no time")?;
            ensure!(
                u128::from(time) >= now.as_millis(),
                "{node} has an old view"
            );
            Ok(())
        })
    }

    /// Calls `scenario`, and adds the last warnings of all daemons to its error, since the logs go with the world.
    ///
    /// # Errors
    /// If `scenario` fails.
    pub fn with_logs<T>(&self, scenario: impl FnOnce(&Self) -> Result<T>) -> Result<T> {
        scenario(self).map_err(|error| anyhow!("{error:#}\n\n{}", self.warnings()))
    }

    fn warnings(&self) -> String {
        let entries = |folder| fs::read_dir(folder).into_iter().flatten().flatten();
        let hosts = entries(self.sandbox.path("hosts")).filter(|host| !host.path().is_symlink());
        let files = hosts.flat_map(|host| entries(host.path()).map(|file| file.path()));
        let mut logs: Vec<_> = files
            .filter(|file| file.extension().is_some_and(|end| end == "log"))
            .collect();
        logs.sort();
        let mut text = String::new();
        for log in logs {
            let contents = fs::read_to_string(&log).unwrap_or_default();
            let is_warning = |line: &&str| {
                ["WARN", "ERR", "EMER", "panic", "SIGSEGV"]
                    .iter()
                    .any(|level| line.contains(level))
            };
            // Each ovn-controller warns of a plug-in that it does not need.
            let lines = contents.lines().filter(|line| !line.contains("vif_plug"));
            let warnings: Vec<&str> = lines.filter(is_warning).collect();
            let name = log.strip_prefix(self.sandbox.path("hosts")).unwrap_or(&log);
            for line in &warnings[warnings.len().saturating_sub(3)..] {
                text += &format!("{}: {line:.300}\n", name.display());
            }
        }
        text
    }
}
