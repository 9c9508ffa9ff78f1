//! Runs `ovn-trace` on the southbound databases of zones.

use std::collections::HashMap;
use std::ffi::OsString;
use std::io;
use std::process::Stdio;
use std::time::Duration;

use ic_zones::{Packet, TraceOutput};
use ovsdb_daemon::program;
use ovsdb_net::address::Address;
use ovsdb_net::tls::Files;
use tokio::io::{AsyncRead, AsyncReadExt};
use tokio::process::Command;

/// Time after which `ovn-trace` is ended. Each run reads the whole southbound database.
const TIMEOUT: Duration = Duration::from_secs(120);
/// Maximum number of bytes that are read of each output. A trace with more has failed.
const MAX_OUTPUT: u64 = 16 << 20;
/// The flag with which `ovn-trace` reads from a follower.
const ANY_MEMBER: &str = "--no-leader-only";

/// The zones that can be traced.
#[derive(Default)]
pub struct OvnTrace {
    /// The arguments that name each zone's database.
    zones: HashMap<String, Vec<OsString>>,
    /// Whether `ovn-trace` lacks [`ANY_MEMBER`], as that of OVN 22.03 does.
    needs_leader: bool,
}

impl OvnTrace {
    pub(super) fn add_zone(&mut self, zone: &str, server: &Address, keys: Option<&Files>) {
        let mut arguments = vec![OsString::from(format!("--db={server}"))];
        for files in keys.iter() {
            let flags = [
                ("-p", &files.key),
                ("-c", &files.certificate),
                ("-C", &files.authorities),
            ];
            arguments.extend(
                flags
                    .into_iter()
                    .flat_map(|(flag, file)| [flag.into(), file.into()]),
            );
        }
        self.zones.insert(zone.to_owned(), arguments);
    }

    /// Returns the output for a packet.
    ///
    /// # Errors
    /// If `ovn-trace` cannot be started, fails, or takes too long.
    pub fn trace(&mut self, zone: &str, packet: &Packet) -> io::Result<TraceOutput> {
        let mut command = Command::new("ovn-trace");
        command
            .args((!self.needs_leader).then_some(ANY_MEMBER))
            .args(self.zones.get(zone).ok_or(io::ErrorKind::NotConnected)?)
            .args(packet.arguments());
        let outcome =
            program::block_on(async { tokio::time::timeout(TIMEOUT, run(command)).await });
        match outcome.and_then(|it| it?) {
            Err(error) if !self.needs_leader && error.to_string().contains(ANY_MEMBER) => {
                self.needs_leader = true;
                self.trace(zone, packet)
            }
            outcome => outcome,
        }
    }
}

async fn run(mut command: Command) -> io::Result<TraceOutput> {
    command
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped());
    let mut child = command.kill_on_drop(true).spawn()?;
    let (output, errors) = tokio::try_join!(read(child.stdout.take()), read(child.stderr.take()))?;
    let status = child.wait().await?;
    if !status.success() {
        let why = errors
            .lines()
            .last()
            .map_or(status.to_string(), |it| format!("{it:.300}"));
        return Err(io::Error::other(why));
    }
    Ok(TraceOutput { output, errors })
}

async fn read(pipe: Option<impl AsyncRead + Unpin>) -> io::Result<String> {
    let mut bytes = Vec::new();
    if let Some(pipe) = pipe {
        pipe.take(MAX_OUTPUT).read_to_end(&mut bytes).await?;
    }
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}
