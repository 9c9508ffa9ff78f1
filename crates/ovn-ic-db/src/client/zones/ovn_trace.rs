//! Runs `ovn-trace` on the southbound databases of zones.

use std::collections::HashMap;
use std::ffi::OsString;
use std::io;
use std::process::Stdio;
use std::time::Duration;

use ic_view::text::{Text, text};
use ic_zones::Packet;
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
    /// The arguments that name each zone's database. A zone is removed after a failure.
    zones: HashMap<String, Vec<OsString>>,
    /// Whether `ovn-trace` lacks [`ANY_MEMBER`], as that of OVN 22.03 does.
    needs_leader: bool,
    /// A sentence for each failure.
    pub notes: Vec<Text>,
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

    /// Returns the output for a packet. `None` if there is none, with the reason among the notes.
    pub fn trace(&mut self, zone: &str, packet: &Packet) -> Option<String> {
        let mut command = Command::new("ovn-trace");
        command
            .args((!self.needs_leader).then_some(ANY_MEMBER))
            .args(self.zones.get(zone)?)
            .args(packet.arguments());
        let unseen = "so NAT, policies and ACLs were not looked at";
        let outcome =
            program::block_on(async { tokio::time::timeout(TIMEOUT, run(command)).await });
        match outcome.and_then(|it| it?) {
            Ok(output) => return Some(output),
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                self.zones.clear();
                self.notes.push(text!("`ovn-trace` is not installed, {}. The full image and Debian's ovn-common have it.", unseen));
            }
            Err(error) if !self.needs_leader && error.to_string().contains(ANY_MEMBER) => {
                self.needs_leader = true;
                return self.trace(zone, packet);
            }
            Err(error) => {
                self.zones.remove(zone);
                self.notes.push(text!(
                    "`ovn-trace` has failed for {:name}, {} there: {}.",
                    zone,
                    unseen,
                    error.to_string()
                ));
            }
        }
        None
    }
}

async fn run(mut command: Command) -> io::Result<String> {
    command
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped());
    let mut child = command.kill_on_drop(true).spawn()?;
    let (output, errors) = tokio::try_join!(read(child.stdout.take()), read(child.stderr.take()))?;
    // It exits with 0 also if it does not know the port.
    if !child.wait().await?.success() || !output.starts_with("# ") {
        let why = output
            .lines()
            .next()
            .or(errors.lines().last())
            .unwrap_or("no output");
        return Err(io::Error::other(format!("{why:.300}")));
    }
    // An older `ovn-trace` skips the flows that it cannot read, and then shows drops that do not happen.
    if errors.contains("parsing actions failed") || errors.contains("parsing expression failed") {
        return Err(io::Error::other(
            "it cannot read all logical flows; use that of the zone's release of OVN",
        ));
    }
    Ok(output)
}

async fn read(pipe: Option<impl AsyncRead + Unpin>) -> io::Result<String> {
    let mut bytes = Vec::new();
    if let Some(pipe) = pipe {
        pipe.take(MAX_OUTPUT).read_to_end(&mut bytes).await?;
    }
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}
