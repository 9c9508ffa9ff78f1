//! The commands on the control sockets of this machine's server.

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::bail;
use ic_client::waiting::reply_of;
use ic_client::{ServerAddresses, call_once};
use ic_protocol::control::{JOIN_OTHER, NOTHING_TO_UNDO, OTHER_SERVERS, UNDO_RECOVERY};
use ic_schemas::IcDatabase;
use ic_settings::directories::Directories;
use ic_settings::{Environment, KeyFlags};
use ovsdb_net::address::Address;
use ovsdb_net::client::CallError;

/// Time that the server takes to look for the other cluster, and to wait for its own members. It is added to the timeout.
const DECISION_TIME: Duration = Duration::from_secs(10);

/// The error of a server that does not offer a control command.
#[derive(Debug, thiserror::Error)]
#[error("{0}: this server is not waiting for a decision")]
pub struct NotWaiting(&'static str);

/// A database whose server waits for a decision.
pub struct UndecidedDatabase {
    pub database: IcDatabase,
    /// The file with the data of this server.
    pub file: PathBuf,
    /// The client addresses of the other cluster's servers. Empty if none is known.
    pub servers: Vec<Address>,
    /// The TLS files of this server, as the shell may not have its variables.
    keys: KeyFlags,
}

impl UndecidedDatabase {
    /// Loads the keys for the other cluster, and returns its addresses.
    pub fn addresses(&self) -> anyhow::Result<ServerAddresses> {
        let environment = Environment::of_process();
        Ok(ServerAddresses::from_addresses(
            self.servers.clone(),
            &self.keys,
            &environment,
        )?)
    }
}

/// This machine's server.
pub struct LocalServer {
    pub run_directory: PathBuf,
    /// The timeout of a reply.
    pub limit: Duration,
}

impl LocalServer {
    /// Returns the decision that a database waits for. Fails if it waits for none.
    pub async fn undecided(&self, database: IcDatabase) -> anyhow::Result<UndecidedDatabase> {
        let reply =
            run_control_command(&self.run_directory, database, OTHER_SERVERS, self.limit).await?;
        parse_reply(database, &reply)
    }

    /// Brings back a replaced cluster whose successor is gone. Returns the server's report, or `None` if that does not
    /// apply.
    pub async fn undo_recovery(
        &self,
        database: IcDatabase,
        is_waiting: bool,
    ) -> anyhow::Result<Option<String>> {
        let limit = self.limit
            + if is_waiting {
                DECISION_TIME
            } else {
                Duration::ZERO
            };
        match run_control_command(&self.run_directory, database, UNDO_RECOVERY, limit).await {
            Ok(report) => Ok(Some(report).filter(|it| it.trim() != NOTHING_TO_UNDO)),
            Err(error) if is_waiting => Err(error),
            Err(_) => Ok(None),
        }
    }

    /// Makes the server join the other cluster. Returns the path that its file was renamed to.
    pub async fn join_other(&self, database: IcDatabase) -> anyhow::Result<PathBuf> {
        let limit = self.limit + DECISION_TIME;
        let reply = run_control_command(&self.run_directory, database, JOIN_OTHER, limit).await?;
        // Replies on the control socket end with a newline.
        Ok(reply.trim_end_matches('\n').into())
    }
}

/// Parses the reply to [`OTHER_SERVERS`].
fn parse_reply(database: IcDatabase, reply: &str) -> anyhow::Result<UndecidedDatabase> {
    let mut lines = reply.lines();
    let (Some(file), Some(servers)) = (lines.next(), lines.next()) else {
        bail!("{}: incomplete reply of the server", database.database());
    };
    let servers = servers.split_terminator(',').map(str::parse);
    Ok(UndecidedDatabase {
        database,
        file: file.into(),
        servers: servers.collect::<Result<_, _>>()?,
        keys: KeyFlags {
            private_key: lines.next().map(Into::into),
            certificate: lines.next().map(Into::into),
            ca_cert: lines.next().map(Into::into),
        },
    })
}

/// Runs a command about a database on the control socket of this machine's server. Returns the reply.
async fn run_control_command(
    directory: &Path,
    database: IcDatabase,
    command: &str,
    limit: Duration,
) -> anyhow::Result<String> {
    let socket = directory.join(Directories::control_name(database));
    let remote = Address::Unix(socket.to_string_lossy().into_owned());
    let name = [database.database()];
    let call = call_once(&remote, command, &name);
    let reply = match reply_of(socket.display(), limit, call).await {
        Ok(Ok(reply)) => reply,
        Ok(Err(CallError::Rejected(why))) if why.contains("is not a valid command") => {
            return Err(NotWaiting(database.database()).into());
        }
        Ok(Err(error)) => bail!("{}: {error}", socket.display()),
        Err(late) => bail!("{}: {late}", socket.display()),
    };
    Ok(serde_json::from_slice(&reply)?)
}
