//! `ovn-ic-db compact`: compacts the files of this machine's server, through its control sockets.

use std::path::Path;
use std::process::ExitCode;
use std::time::Duration;

use ic_schemas::IcDatabase;
use ic_settings::directories::Directories;
use ic_settings::{Environment, SettingError, Settings};
use ovsdb_daemon::program;
use ovsdb_net::address::Address;
use ovsdb_net::client::{CallError, Client, quoted};
use ovsdb_server::report::{self, DatabaseStatus};

use crate::command_line::{CompactFlags, DatabaseFilter};
use crate::progress::Progress;

/// Timeout of the query for the size of a file.
const REPORT_TIMEOUT: Duration = Duration::from_secs(5);

/// Runs the command. Returns exit status 0 if all files were compacted.
pub fn main(flags: &CompactFlags) -> ExitCode {
    let environment = Environment::of_process();
    let run_dir = match Settings::run_folder(&flags.run_dir, &environment) {
        Ok(run_dir) => run_dir,
        Err(error) => {
            let status = ExitCode::from(SettingError::EXIT_STATUS);
            return program::fail(&error.to_string(), status);
        }
    };
    let directory = Directories::look_for_run(run_dir, &environment);
    program::warn_of(&environment);
    let limit = Duration::from_secs(flags.timeout);
    let databases = DatabaseFilter::databases(flags.only);
    let outcome = program::block_on(async move {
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
        status
    });
    match outcome {
        Ok(status) => status,
        Err(error) => program::fail(&error.to_string(), ExitCode::FAILURE),
    }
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
    let reply = tokio::time::timeout(limit, call).await;
    progress.clear();
    reply
        .map_err(|_| {
            format!(
                "{}: no answer within {} s",
                socket.display(),
                limit.as_secs()
            )
        })?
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
    let socket = directory.join(Directories::socket_name(database));
    let remote = Address::Unix(socket.to_string_lossy().into_owned());
    let query = async {
        let mut client = Client::connect(&remote).await.ok()?;
        let params = format!("[{}]", quoted(database.database()));
        client.call(report::METHOD, &params).await.ok()
    };
    let reply = tokio::time::timeout(REPORT_TIMEOUT, query).await;
    let report: DatabaseStatus = serde_json::from_slice(&reply.ok()??).ok()?;
    Some(report.file?.size)
}
