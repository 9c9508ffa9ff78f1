//! A shell that stays in a container. One `docker exec` for each command would cost more than most commands do.

use std::io::{BufRead, BufReader, Write};
use std::process::{ChildStdin, ChildStdout, Stdio};

use anyhow::{Context, Result, ensure};

use super::docker::Container;
use crate::process::{self, Process};
use crate::programs::require;

/// Reads commands, and prints the output and the exit status of each. A null byte ends each of the three.
const SERVER: &str = r#"while IFS= read -r -d '' line; do
    (eval "$line") </dev/null 2>&1
    printf '\0%s\0' $?
done"#;

#[derive(Debug)]
pub(super) struct Shell {
    input: ChildStdin,
    output: BufReader<ChildStdout>,
    _client: Process,
}

impl Shell {
    pub(super) fn open(container: &Container) -> Result<Self> {
        let mut command = process::command(&[], require("docker", "docker.io")?);
        command.args(["exec", "-i", &container.name, "bash", "-c", SERVER]);
        command.stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut client = Process::spawn(command)?;
        Ok(Self {
            input: client.child.stdin.take().context("no input")?,
            output: BufReader::new(client.child.stdout.take().context("no output")?),
            _client: client,
        })
    }

    /// Runs a line that must succeed, and returns its output with the errors.
    pub(super) fn run(&mut self, line: &str) -> Result<String> {
        self.input.write_all(format!("{line}\0").as_bytes())?;
        let (output, status) = (self.read_field()?, self.read_field()?);
        ensure!(status == "0", "{line}: exit status {status}: {output}");
        Ok(output)
    }

    fn read_field(&mut self) -> Result<String> {
        let mut field = Vec::new();
        self.output.read_until(0, &mut field)?;
        ensure!(field.pop() == Some(0), "the container's shell has exited");
        Ok(String::from_utf8_lossy(&field).into_owned())
    }
}
