//! Database files that a node finds at its start.

use std::ffi::OsStr;
use std::fmt::Write as _;
use std::fs;
use std::io::Write as _;
use std::path::Path;

use anyhow::{Result, ensure};
use sha1::{Digest, Sha1};

use super::Node;
use crate::programs::tool;

/// The directory of OVN's schemas in Debian, which are older than those of this project.
pub const OLD_SCHEMAS: &str = "/usr/share/ovn";

impl Node {
    /// Creates a northbound file of the newest schema with many transit switches, all in one record.
    pub fn large_file(&self, rows: usize) -> Result<()> {
        let schema = crate::repository().join("schemas/ovn-ic-nb.ovsschema");
        let path = self.database("nb")?;
        tool(
            "ovsdb-tool",
            [
                "create",
                &path.display().to_string(),
                &schema.display().to_string(),
            ],
        )?;
        let mut record = String::from("{\"Transit_Switch\":{");
        for row in 0..rows {
            let comma = if row == 0 { "" } else { "," };
            write!(
                record,
                r#"{comma}"{row:08x}-0000-4000-8000-000000000000":{{"name":"s{row}"}}"#
            )?;
        }
        record.push_str("}}\n");
        let hash: String = Sha1::digest(&record)
            .iter()
            .fold(String::new(), |mut hash, byte| {
                let _ = write!(hash, "{byte:02x}");
                hash
            });
        let mut file = fs::File::options().append(true).open(path)?;
        write!(file, "OVSDB JSON {} {hash}\n{record}", record.len())?;
        Ok(())
    }
}

/// Creates a database with Debian's schema by `ovsdb-tool`, and executes operations on it.
pub fn old_database(file: &Path, db: &str, operations: &str) -> Result<()> {
    let schema = format!("{OLD_SCHEMAS}/ovn-ic-{db}.ovsschema");
    tool(
        "ovsdb-tool",
        [OsStr::new("create"), file.as_os_str(), OsStr::new(&schema)],
    )?;
    let name = match db {
        "nb" => "OVN_IC_Northbound",
        _ => "OVN_IC_Southbound",
    };
    let transaction = format!("[\"{name}\",{operations}]");
    let arguments = [
        OsStr::new("transact"),
        file.as_os_str(),
        OsStr::new(&transaction),
    ];
    let reply = tool("ovsdb-tool", arguments)?;
    ensure!(!reply.contains("\"error\""), "{reply}");
    Ok(())
}
