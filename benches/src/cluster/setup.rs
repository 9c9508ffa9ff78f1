//! The files and the command line of each member.

use std::fs::File;
use std::io::{BufWriter, Write};
use std::net::Ipv4Addr;
use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result, ensure};
use serde_json::Value;

use super::{Cluster, DATABASE, SOUTHBOUND, switch_name};
use crate::dataset::{self, BULK, write_record};

const NORTHBOUND: &str = include_str!("../../../schemas/ovn-ic-nb.ovsschema");

/// Variables for a member's ports: northbound clients, southbound clients, northbound peers, southbound peers.
const PORTS: [&str; 4] = [
    "OVN_IC_DB_NB_PORT",
    "OVN_IC_DB_SB_PORT",
    "OVN_IC_DB_NB_RAFT_PORT",
    "OVN_IC_DB_SB_RAFT_PORT",
];

impl Cluster {
    fn raft_address(&self, member: usize, port: u16) -> String {
        format!("tcp:{}:{port}", self.addresses[member])
    }

    /// Creates a member's files with `ovsdb-tool create-cluster` or `join-cluster`, or standalone ones.
    pub(super) fn make_files(&self, member: usize, rows: usize) -> Result<()> {
        let member_dir = self.member_dir(member);
        std::fs::create_dir(&member_dir)?;
        let [northbound, southbound] = self.raft_ports();
        for (stem, name, port) in [
            ("ovn_ic_nb_db", "OVN_IC_Northbound", northbound),
            ("ovn_ic_sb_db", DATABASE, southbound),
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
                tool.args(["--election-timer=5000", "create-cluster"]);
                tool.args([&file, &source]).arg(own);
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

    pub(super) fn ovsdb_server_command(&self, member: usize, program: &Path) -> Command {
        let at = |name: &str| self.member_dir(member).join(name);
        let mut command = self.command(member, program);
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
        // A migrated member needs a cluster for each database.
        if self.unmigrated > 0 {
            command.arg(at("ovn_ic_nb_db.db"));
        }
        command
    }

    pub(super) fn ovn_ic_db(&self, member: usize, program: &Path) -> Command {
        let addresses: Vec<String> = self.addresses.iter().map(Ipv4Addr::to_string).collect();
        let mut command = self.command(member, program);
        if self.is_standalone() {
            command.env("OVN_IC_DB_LISTEN", &addresses[member]);
        } else {
            command
                .env("LOCAL_IP", &addresses[member])
                .env("NODE_IPS", addresses.join(","))
                .env("ENABLE_BIND_LOCAL_IP", "true");
        }
        if self.has_http {
            command.env("OVN_IC_DB_HTTP", self.http(member).to_string());
        }
        command
            .arg("run")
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

    fn command(&self, member: usize, program: &Path) -> Command {
        let Some([enter, arguments @ ..]) = self.within.get(member).map(Vec::as_slice) else {
            return Command::new(program);
        };
        let mut command = Command::new(enter);
        command.args(arguments).arg(program);
        command
    }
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
