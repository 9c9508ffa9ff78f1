//! A file in the run directory that lists the paths of the keys in the `SSL` row, for as long as the port requires
//! those keys.
//!
//! Commands need the keys to reach the other nodes, but have no setting that names them. The file is kept when the
//! server exits, because only the other nodes can answer then.

use std::fs;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use ic_schemas::IcDatabase;
use ovsdb_net::tls::Files;

use crate::directories::Directories;

/// Returns the absolute paths of the key, the certificate and the CA certificate, in a line each.
pub fn text(files: &Files) -> String {
    let paths = [&files.key, &files.certificate, &files.authorities].into_iter();
    let paths = paths.filter_map(|path| std::path::absolute(path).ok());
    paths.map(|it| it.display().to_string() + "\n").collect()
}

/// Returns the files that the server with this run directory has listed, or `None` if it has listed none. Blocks.
pub fn read(run_directory: &Path, database: IcDatabase) -> Option<Files> {
    let path = run_directory.join(Directories::key_list_name(database));
    let text = fs::read_to_string(path).ok()?;
    let mut paths = text.lines().map(PathBuf::from);
    Some(Files {
        key: paths.next()?,
        certificate: paths.next()?,
        authorities: paths.next()?,
        peer_authorities: None,
        bootstrap: false,
    })
}

/// Replaces the list, or removes it for `None`. Blocks.
pub fn write(path: &Path, files: Option<&Files>) -> io::Result<()> {
    // Other programs share the directory, so a link of this name must not be followed.
    match fs::remove_file(path) {
        Err(error) if error.kind() != ErrorKind::NotFound => return Err(error),
        _ => {}
    }
    let Some(files) = files else {
        return Ok(());
    };
    io::Write::write_all(&mut fs::File::create_new(path)?, text(files).as_bytes())
}
