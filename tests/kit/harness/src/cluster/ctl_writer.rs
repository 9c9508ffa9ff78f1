//! A client that writes as a script does: it runs one `ovn-ic-nbctl` for each transit switch.

use std::ffi::OsString;
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result};

use super::check::NAME_PREFIX;
use super::history::{Action, Contents, Outcome, Rows};
use super::recorder::Recorder;
use crate::programs::require;

/// Writes to the northbound database with Debian's `ovn-ic-nbctl`.
#[derive(Debug)]
pub struct CtlWriter {
    /// The client's name, in the history and in the names that it writes.
    pub name: String,
    /// The start of the command line, which selects the place to run at.
    pub at: Vec<OsString>,
    /// The members, in the format of `--db`.
    pub remotes: String,
    /// The pause after each command.
    pub rest: Duration,
}

/// Timeouts in seconds, by the number of commands that have failed in a row. A short one leaves a frozen member soon, but
/// a busy machine may need a long one.
const TIMEOUTS: [u8; 6] = [2, 2, 2, 4, 8, 16];

impl CtlWriter {
    /// Writes until the history is closed.
    ///
    /// # Errors
    /// If the program cannot be started.
    pub fn write(self, recorder: &Recorder) -> Result<()> {
        let mut line = self.at.clone();
        line.push(require("ovn-ic-nbctl", "ovn-ic")?.into());
        let program = require(&line.remove(0).to_string_lossy(), "util-linux")?;
        line.push(format!("--db={}", self.remotes).into());
        let (mut number, mut failures) = (0, 0);
        while recorder.is_open() {
            number += 1;
            let name = format!("{NAME_PREFIX}{}-{number}", self.name);
            let sent = recorder.now();
            let output = Command::new(&program)
                .args(&line)
                .arg(format!("--timeout={}", TIMEOUTS[failures]))
                .args(["ts-add", &name])
                .output()
                .with_context(|| format!("cannot start {}", program.display()))?;
            let outcome = if output.status.success() {
                failures = 0;
                Outcome::Done
            } else {
                failures = (TIMEOUTS.len() - 1).min(failures + 1);
                // The command may have written before it failed.
                let said = String::from_utf8_lossy(&output.stderr);
                Outcome::Unknown(format!("{}: {said}", output.status))
            };
            recorder.note(&self.name, Action::Insert(name), sent, outcome);
            std::thread::sleep(self.rest);
        }
        Ok(())
    }
}

/// Returns the data of a northbound database that the checker needs.
#[must_use]
pub fn contents(rows: &Rows) -> Contents {
    let mut contents = Contents::default();
    for ((table, _), row) in rows {
        if table == "Transit_Switch"
            && let Some(name) = row.get("name").and_then(|name| name.as_str())
        {
            *contents.names.entry(name.to_owned()).or_default() += 1;
        }
    }
    contents
}
