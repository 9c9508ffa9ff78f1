//! Operator mistakes with `ovn-ic-db-node`. Each must have the same outcome with Docker and with the package.

use anyhow::{Result, ensure};
use test_harness::container::debian_host::DebianHost;
use test_harness::manual::Site;

/// Sets a value that passes the check, but makes the server exit.
pub const SET_FATAL_VALUE: &str =
    "mkdir -p /run/ovn/bad/ovn_ic_nb_db.pid; ovn-ic-db-node set OVN_RUNDIR=/var/run/ovn/bad";

/// Functions for the scripts of tests. `$file` has the settings, and `instance` changes with each start of the server.
const FUNCTIONS: &str = r#"
exits() { local s=0; "${@:3}" >/var/backups/said 2>&1 || s=$?; cat /var/backups/said; [ $s = $1 ] && grep -q -- "$2" /var/backups/said; }
serves() { for _ in $(seq 600); do ovn-ic-db health && return; sleep 0.2; done; false; }
runs_with() { serves && ovn-ic-db report --timeout=120 | grep "^ *$1 *variable *$2$"; }
instance() { grep -c 'starts as process' /var/log/ovn/ovsdb-server-ic-nb.log; }
"#;

/// A host with `ovn-ic-db-node`.
pub trait NodeHost {
    /// Runs a script of `bash -e` with [`FUNCTIONS`], and `restart`, which bypasses `ovn-ic-db-node`.
    fn script(&self, script: &str) -> Result<String>;
}

fn command(definitions: &str, script: &str) -> String {
    let script =
        format!("{FUNCTIONS}{definitions}\ntrap 'echo \"failed: $BASH_COMMAND\"' ERR\n{script}");
    format!(
        "bash -ec '{}' 2>&1 </dev/null",
        script.replace('\'', r"'\''")
    )
}

impl NodeHost for Site {
    fn script(&self, script: &str) -> Result<String> {
        let definitions = "file=/etc/ovn/ovn-ic-db.env; restart() { docker restart ovn-ic-db; }";
        let (status, said) = self.run('A', &command(definitions, script))?;
        ensure!(status == Some(0), "{script}\n{said}");
        Ok(said)
    }
}

impl NodeHost for DebianHost {
    fn script(&self, script: &str) -> Result<String> {
        self.run(&command(
            "file=/etc/default/ovn-ic-db; restart() { systemctl restart ovn-ic-db; }",
            script,
        ))
    }
}

/// Makes mistakes on a standalone server that runs. It has its data and `TS_NUM=2` afterwards.
pub fn cost_nothing(host: &impl NodeHost) -> Result<()> {
    host.script(
        r#"before=$(instance)
        exits 1 NODE_IPS=VALUE ovn-ic-db-node set node_ips=x
        exits 1 'must be a number' ovn-ic-db-node set TS_NUM=many
        exits 1 'is named ENABLE_SSL' ovn-ic-db-node set ENABLE_TLS=true
        exits 0 'is named TS_NUM' ovn-ic-db-node set TS_NUMM=1
        exits 0 ^unchanged ovn-ic-db-node start --if-changed
        echo ENABLE_TLS=true >>$file
        exits 1 'is named ENABLE_SSL' ovn-ic-db-node start
        ovn-ic-db-node unset ENABLE_TLS TS_NUMM
        exits 1 'is not set' ovn-ic-db-node unset ENABLE_TLS
        exits 0 ^unchanged ovn-ic-db-node unset --if-exists ENABLE_TLS
        exits 2 Usage ovn-ic-db-node unset --if-exists
        exits 1 incomplete ovn-ic-db-node receive 192.168.65.3
        exits 1 LOCAL_IP ovn-ic-db-node copy-to 192.168.65.4
        mv $file $file.lost
        exits 1 'is missing' ovn-ic-db-node start
        mv $file.lost $file
        echo TS_NUM=many >>$file
        exits 1 'line [0-9]*: TS_NUM=many' ovn-ic-db-node start
        [ $(instance) = $before ]"#,
    )?;
    host.script(
        r#"ovn-ic-db-node set TS_NUM=2
        printf ' export OVN_IC_DB_HTTP="127.0.0.1:7000" # page\r\n' >>$file
        restart
        runs_with OVN_IC_DB_HTTP 127.0.0.1:7000"#,
    )?;
    host.script(SET_FATAL_VALUE)?;
    host.script(
        "exits 1 'previous settings apply again' ovn-ic-db-node start
        grep OVN_RUNDIR $file.rejected
        runs_with TS_NUM 2",
    )?;
    // The line is invalid, so that the server shows which file it reads, but does not listen.
    host.script(
        r#"undo=$(ovn-ic-db-node set-aside | tail -n 1)
        exits 0 'no databases' ovn-ic-db-node set-aside
        exits 0 ^healthy sh -c "$undo"
        sh -c "$undo" || serves
        echo PROTOCOL:dual >>$file
        exits 2 PROTOCOL=VALUE ovn-ic-db
        ovn-ic-db-node unset PROTOCOL"#,
    )
    .map(drop)
}

/// Tries to stop the only member of a cluster.
pub fn quorum_is_protected(host: &impl NodeHost) -> Result<()> {
    host.script(
        r#"for command in stop start set-aside; do
            echo n | exits 1 'anyway?' script -qec "ovn-ic-db-node $command" /dev/null
        done
        serves
        exits 0 'warning:.*quorum' ovn-ic-db-node stop"#,
    )
    .map(drop)
}
