//! `ovn-ic-db compact`: compacts the files of this machine's server, through its control sockets.

use std::path::Path;
use std::process::ExitCode;
use std::time::Duration;

use ic_client::{database_status, exit, local_socket, within};
use ic_schemas::IcDatabase;
use ic_settings::directories::Directories;
use ovsdb_daemon::program;
use ovsdb_net::address::Address;
use ovsdb_net::client::{CallError, Client, quoted};

use super::run_directory;
use crate::command_line::{CompactFlags, DatabaseFilter};
use crate::progress::Progress;

/// Timeout of the query for the size of a file.
const REPORT_TIMEOUT: Duration = Duration::from_secs(5);

/// Runs the command. Returns exit status 0 if all files were compacted.
pub fn main(flags: &CompactFlags) -> Result<ExitCode, ExitCode> {
    let directory = run_directory(&flags.run_dir)?;
    let limit = Duration::from_secs(flags.timeout);
    let databases = DatabaseFilter::databases(flags.only);
    exit::block_on(async move {
        let mut status = ExitCode::SUCCESS;
        for database in databases {
            match compact(&directory, database, limit).await {
                Ok(line) => program::print(&line),
                Err(error) => {
                    status = ExitCode::FAILURE;
                    program::fail(&format!("{}: {error}", database.database()), status)
                }
            };
        }
        Ok(status)
    })
}

async fn compact(
    directory: &Path,
    database: IcDatabase,
    limit: Duration,
) -> Result<String, String> {
    let socket = directory.join(Directories::control_name(database));
    let with_socket = |error: CallError| format!("{}: {error}", socket.display());
    let before = file_size(directory, database).await;
    let control = Address::Unix(socket.to_string_lossy().into_owned());
    let mut client = Client::connect(&control)
        .await
        .map_err(|error| with_socket(error.into()))?;
    let params = format!("[{}]", quoted(database.database()));
    let progress = Progress::wait(format!("compacting {}", database.database()));
    let call = client.call("ovsdb-server/compact", &params);
    let reply = within(limit, call).await;
    progress.clear();
    reply
        .map_err(|late| with_socket(late.into()))?
        .map_err(with_socket)?;
    let sizes = match (before, file_size(directory, database).await) {
        (Some(before), Some(after)) => format!("from {before} to {after} bytes"),
        // Only ovn-ic-db servers report the size.
        _ => "done".to_owned(),
    };
    Ok(format!("{}: {sizes}\n", database.database()))
}

/// Returns the size of the database's file, or `None` if the server does not report it.
async fn file_size(directory: &Path, database: IcDatabase) -> Option<u64> {
    let socket = local_socket(directory, database);
    let report = database_status(&socket, database, REPORT_TIMEOUT).await?;
    Some(report.file?.size)
}
