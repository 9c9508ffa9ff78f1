//! The command line of `ovsdb-server` and its commands about databases and remotes. ovn-ic-db must give the same
//! replies.

mod configuration;
mod databases;
mod remotes;
pub mod tls;

use std::path::{Path, PathBuf};

use anyhow::Result;
use test_harness::programs::Program;
use test_harness::server::{Options, Server, Source, create_database};

/// Returns a schema with this name and one table of numbers.
fn schema(name: &str) -> String {
    format!(
        r#"{{"name":"{name}","version":"1.0.0","tables":{{"T":{{"columns":{{"n":{{"type":"integer"}}}},"isRoot":true}}}}}}"#
    )
}

/// Creates a database in a directory. Returns its file.
pub fn create(folder: &Path, name: &str) -> Result<PathBuf> {
    let (schema_file, file) = (
        folder.join(format!("{name}.ovsschema")),
        folder.join(format!("{name}.db")),
    );
    std::fs::write(&schema_file, schema(name))?;
    create_database(&file, &schema_file)?;
    Ok(file)
}

/// Starts a server with a new database of this schema.
fn start(program: Program, text: &str, arguments: &[&str]) -> Result<Server> {
    let options = Options {
        arguments: arguments.iter().map(Into::into).collect(),
        ..Options::default()
    };
    Server::start(program, &Source::SchemaText(text.to_owned()), &options)
}

/// Returns the reply to a command, or the text of the error.
fn reply(server: &Server, command: &str, arguments: &[&str]) -> String {
    match server.control(command, arguments) {
        Ok(text) => text,
        Err(error) => format!("{error:#}"),
    }
}
