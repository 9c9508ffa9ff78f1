//! Tests of commands in a shell without variables, on a node that has a settings file.

use std::fs;
use std::os::unix::net::UnixListener;

use anyhow::{Context, Result, ensure};
use serde_json::json;
use tempfile::TempDir;
use test_harness::cli::Cli;
use test_harness::keys::{create_pki, tls_variables};
use test_harness::namespace::{Isolation, Namespace};
use test_harness::node::Node;
use test_harness::process::Process;
use test_harness::wait::eventually;

const FILE: &str = "/etc/default/ovn-ic-db";
const ONLY_HERE: &str = "warning: asking only this node";

/// Hides the machine's own node. `/run/own` is for the directories that differ from the defaults.
const SETUP: &str = "
for directory in /etc/default /etc/ovn /usr/local/etc/ovn /run /var/log /var/lib/ovn; do
    [ ! -d $directory ] || mount -n -t tmpfs tmpfs $directory
done
mkdir /run/own
PATH=$PATH:/usr/sbin ip link set lo up";

/// The settings that all nodes of the cluster share, apart from the keys.
const CLUSTER: [(&str, &str); 8] = [
    ("NODE_IPS", "127.0.0.1,127.0.0.2,127.0.0.3"),
    ("ENABLE_BIND_LOCAL_IP", "true"),
    ("OVN_IC_DB_NB_PORT", "7645"),
    ("OVN_IC_DB_SB_PORT", "7646"),
    ("OVN_IC_DB_NB_RAFT_PORT", "7647"),
    ("OVN_IC_DB_SB_RAFT_PORT", "7648"),
    ("OVN_IC_DB_PLAINTEXT", "refuse"),
    ("OVN_IC_DB_ELECTION_TIMER", "10000"),
];

/// A host with a network and a settings file of its own.
struct Host {
    namespace: Namespace,
    files: TempDir,
}

impl Host {
    fn new() -> Result<Host> {
        let namespace = Namespace::create(&[Isolation::Mounts, Isolation::Network], SETUP)?;
        let files = tempfile::tempdir()?;
        create_pki(&files.path().join("tls"))?;
        Ok(Host { namespace, files })
    }

    fn shell(&self) -> Cli {
        Cli::without_variables(&self.namespace)
    }

    fn write(&self, settings: &str) -> Result<()> {
        Ok(fs::write(self.namespace.path(FILE), settings)?)
    }

    fn cluster_settings(&self, address: &str) -> Vec<(String, String)> {
        let shared = CLUSTER.into_iter().chain([("LOCAL_IP", address)]);
        let shared = shared.map(|(name, value)| (name.to_owned(), value.to_owned()));
        shared
            .chain(tls_variables(&self.files.path().join("tls")))
            .collect()
    }

    /// Writes the file of the cluster's first node, and returns its text.
    fn write_first_node(&self, more: &str) -> Result<String> {
        let settings = self.cluster_settings("127.0.0.1").into_iter();
        let lines = Vec::from_iter(settings.map(|(name, value)| format!("{name}={value}\n")));
        let text = format!(
            "{}OVN_DBDIR=/run/own/db\nOVN_LOGDIR=/run/own/log\n{more}",
            lines.concat()
        );
        self.write(&text)?;
        Ok(text)
    }

    /// Types `ovn-ic-db` without arguments.
    fn serve(&self) -> Result<Process> {
        let command = self.shell().command("exec ovn-ic-db")?;
        Process::spawn_logged(command, &self.files.path().join("output"))
    }

    /// Starts a server beside the node's, as the other tests do.
    fn launch_member(&self, address: &str) -> Result<Node> {
        let node = Node::new()?.on_all_addresses(&self.namespace.enter());
        let mut node = node.arguments(&["run"]);
        for (name, value) in self.cluster_settings(address) {
            node.set_variable(&name, &value);
        }
        node.launch()?;
        Ok(node)
    }
}

/// Lines for a running node with the zones `east` and `west`, each with its exit status and some of its output.
const ON_RUNNING_NODE: &[(&str, i32, &str)] = &[
    (
        "config check",
        0,
        "The running server has the same settings",
    ),
    ("run", 1, "/run/own/"),
    ("health", 0, "healthy"),
    ("status", 0, "east"),
    ("zone list", 0, "east"),
    ("zone show east", 0, "east"),
    ("zone release", 0, ""),
    ("events", 0, "east"),
    ("doctor accept nothing", 1, "nothing"),
    ("doctor revoke nothing", 1, "nothing"),
    ("trace east west", 1, "east"),
    ("ping west", 2, "No zone has a gateway"),
    ("report", 0, "/run/own/log/ovsdb-server-ic-nb.log"),
    ("zone remove west --force", 0, "west"),
    ("guard suggest", 0, "east"),
    ("guard zone east --from 10.0.0.1", 0, "east"),
    ("guard rename east north --force", 0, "north"),
    ("guard operator --from 10.0.0.2", 0, "10.0.0.2"),
    ("guard reader --from 10.0.0.3", 0, "10.0.0.3"),
    ("guard export >/run/own/rules", 0, ""),
    ("guard remove north", 0, "north"),
    ("guard apply /run/own/rules", 0, "north"),
    ("guard report", 0, ""),
    ("guard off", 0, ""),
    ("guard enforce --force", 0, ""),
    ("guard", 0, "north"),
    ("backup /run/own/backup", 0, "unix:/run/own/run/"),
    ("restore /run/own/backup", 0, "OVN_IC_Northbound"),
    ("compact", 0, "OVN_IC_Northbound"),
    ("check /run/own/db", 0, "ovn_ic_nb_db.db"),
    (
        "repair /run/own/backup/ovn_ic_nb_db.db",
        0,
        "ovn_ic_nb_db.db",
    ),
    ("cluster members", 0, "Quorum: 3 of 3"),
    ("cluster add 127.0.0.4", 0, "127.0.0.4 may join"),
    ("cluster remove 127.0.0.4", 0, "127.0.0.4"),
    ("cluster transfer-leader 127.0.0.2", 0, "127.0.0.2"),
    ("cluster ok-to-stop", 0, ""),
    (
        "cluster keep-this --timeout=1",
        1,
        "not waiting for a decision",
    ),
    (
        "cluster join-other --timeout=1",
        1,
        "not waiting for a decision",
    ),
    ("cluster recover --yes", 1, "/run/own/db/"),
    ("pki /run/own/pki", 0, ""),
    ("version", 0, "ovn-ic-db"),
    ("completions bash", 0, "ovn-ic-db"),
    ("man /run/own/man", 0, ""),
    ("ovsdb-server --version", 0, "ovsdb-server"),
];

/// Lines for the same node after it has stopped, while the others serve and their guard enforces.
const ON_STOPPED_NODE: &[(&str, i32, &str)] = &[
    ("status", 0, "No server runs on this node"),
    ("events", 0, "east"),
    ("cluster members", 0, "Quorum: 2 of 3"),
    ("guard", 0, "north"),
    ("guard off", 1, "may not update"),
    ("report", 0, "settings at startup"),
    ("health", 1, "unhealthy"),
    ("cluster ok-to-stop", 2, "no server here"),
    ("backup /run/own/other", 1, "no server reachable"),
    ("cluster recover --yes", 1, "still serves with a quorum"),
];

/// Checks that each command of the reference starts one of the lines.
fn check_all_commands_are_in(lines: &[&str]) -> Result<()> {
    let page = test_harness::repository().join("docs/user/reference/commands.md");
    let page = fs::read_to_string(page)?;
    let table = page.split("| Exit status |").nth(1).context("no table")?;
    for row in table.lines().skip(2).take_while(|it| !it.is_empty()) {
        let usage = row.split('`').nth(1).context("no command")?.split(' ');
        let name = Vec::from_iter(usage.take_while(|it| it.starts_with(char::is_lowercase)));
        let is_run = |line: &&str| Vec::from_iter(line.split(' ')).starts_with(&name);
        ensure!(lines.iter().any(is_run), "{name:?} is not run");
    }
    Ok(())
}

#[test]
fn every_command_finds_the_ports_directories_and_keys_of_its_node() -> Result<()> {
    check_all_commands_are_in(&Vec::from_iter(ON_RUNNING_NODE.iter().map(|it| it.0)))?;
    let host = Host::new()?;
    let shell = host.shell();
    let settings = host.write_first_node("OVN_RUNDIR=/run/own/run\n")?;
    let server = host.serve()?;
    let others = [
        host.launch_member("127.0.0.2")?,
        host.launch_member("127.0.0.3")?,
    ];
    shell.wait("cluster members", 0, "Quorum: 3 of 3")?;
    for name in ["east", "west"] {
        others[0].insert("sb", "Availability_Zone", &json!({"name": name}))?;
    }
    shell.wait_shown("doctor", "west")?;
    for (line, status, words) in ON_RUNNING_NODE {
        let said = shell.wait(line, *status, words)?;
        ensure!(!said.contains(ONLY_HERE), "{line}: {said}");
    }

    server.terminate()?;
    shell.wait_shown("doctor", "No server runs on this node")?;
    let file = host.namespace.path("/run/own/db/ovn_ic_nb_db.db");
    let before = fs::read(&file)?;
    for (line, status, words) in ON_STOPPED_NODE {
        shell.wait(line, *status, words)?;
    }
    others[0].cli().wait("guard report", 0, "")?;
    shell.wait("guard reader --from 10.0.0.4", 0, "10.0.0.4")?;
    // A mistake elsewhere in the file does not keep a recovery from asking.
    host.write(&format!("{settings}TS_NUM=three"))?;
    shell.wait("cluster recover --yes", 1, "still serves with a quorum")?;
    ensure!(fs::read(&file)? == before);

    // Neither a second server's commands nor those of other tests reach the node's cluster.
    host.write(&settings)?;
    shell.expect("status --run-dir /run/own/run", 1, "No server here")?;
    let second = shell.set("OVN_RUNDIR", "/run/own/second");
    for cli in [second, Cli::new().within(&host.namespace.enter())] {
        cli.expect("status", 1, "No server here")?;
    }
    Ok(())
}

#[test]
fn file_for_the_next_start_fails_no_command() -> Result<()> {
    let host = Host::new()?;
    let shell = host.shell();
    host.write("OVN_DBDIR=/run/own/db\n")?;
    let server = host.serve()?;
    shell.wait("status", 0, "")?;

    let next = host.write_first_node("")?;
    for (line, warning) in [
        ("OVN_IC_DB_PRIVATE_KEY=/run/own/next", "/run/own/next"),
        ("ENABLE_SSL=maybe", "ENABLE_SSL=maybe"),
        ("NODE_IPS=127.0.1", "NODE_IPS=127.0.1"),
        ("OVN_IC_DB_NB_PORT=nb", "OVN_IC_DB_NB_PORT=nb"),
        ("OVN_RUNDIR=/run/own/\u{202e}", "invisible characters"),
        ("TS_NUM: 3", "not an assignment"),
    ] {
        host.write(&format!("{next}{line}"))?;
        let said = shell.wait("status", 0, warning)?;
        ensure!(said.contains(ONLY_HERE), "{line}: {said}");
        shell.expect("guard reader --from 10.0.0.1", 0, warning)?;
        shell.expect("health", 0, "healthy")?;
        shell.expect("cluster ok-to-stop", 3, "standalone")?;
        // The file would turn TLS on, which this server lacks.
        for line in ["status --host 127.0.0.1", "version"] {
            let said = shell.wait(line, 0, "")?;
            ensure!(!said.contains("warning"), "{line}: {said}");
        }
    }

    host.write("OVN_RUNDIR=/run/own/run\nOVN_LOGDIR=/run/own/log\nMISSPELLED=1\n")?;
    let is_healthy_without_warning = || {
        let outcome = shell.output("health", &[])?;
        ensure!(
            outcome.status == 0 && outcome.stderr.is_empty(),
            "{outcome:?}"
        );
        Ok(())
    };
    eventually(is_healthy_without_warning)?;
    fs::create_dir(host.namespace.path("/run/own/run"))?;
    let stale = host.namespace.path("/run/own/run/ovn_ic_sb_db.sock");
    drop(UnixListener::bind(stale)?);
    eventually(is_healthy_without_warning)?;
    // A named file is taken at its word, as it may be that of a second server.
    let named = host.shell().set("OVN_IC_DB_CONFIG", FILE);
    named.expect("health", 1, "unhealthy")?;

    // Not even root can read a directory.
    let file = host.namespace.path(FILE);
    fs::remove_file(&file)?;
    fs::create_dir(&file)?;
    eventually(is_healthy_without_warning)?;
    fs::remove_dir(&file)?;

    host.write("OVN_LOGDIR=/run/own/log\n")?;
    server.terminate()?;
    shell.expect("report", 0, "settings at startup").map(drop)
}

#[test]
fn server_on_the_nodes_databases_reads_its_file_whatever_else_is_given() -> Result<()> {
    let host = Host::new()?;
    // The line is invalid, so that the server shows that it reads the file, but does not listen.
    host.write("OVN_DBDIR=/run/own/db\nTS_NUM=three\n")?;
    let links = "mkdir /run/own/db && ln -s db /run/own/link";
    ensure!(host.shell().shell(links)?.0 == 0);
    let unrelated = host.shell().set("OVN_IC_DB_PROBE_INTERVAL", "30");
    for command in ["run", "config check"] {
        for flags in ["", "--db-dir /run/own/db/", "--db-dir /run/own/link"] {
            unrelated.expect(&format!("{command} {flags}"), 2, "line 2: TS_NUM=three")?;
        }
    }
    let second = "config check --db-dir /run/own/second";
    unrelated.expect(second, 0, "Settings file: none")?;

    // Not even root can read a directory.
    let file = host.namespace.path(FILE);
    fs::remove_file(&file)?;
    fs::create_dir(&file)?;
    unrelated.expect("run", 2, "cannot be read")?;
    unrelated.expect(second, 0, "Settings file: none")?;

    fs::remove_dir(&file)?;
    let service = host.shell().set("OVN_IC_DB_CONFIG", FILE);
    service.expect("run", 2, "does not exist").map(drop)
}
