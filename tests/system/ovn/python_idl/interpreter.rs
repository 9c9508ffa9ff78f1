//! Python interpreters with the package `ovs`. The first `python3` on `PATH` may lack it.

use std::path::PathBuf;
use std::process::{Command, Stdio};

use anyhow::{Context, Result, ensure};
use test_harness::programs::python_environment;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Python {
    /// Debian's Python with the package python3-openvswitch.
    Debian,
    /// The virtual environment with the package from PyPI, or the interpreter in `OVN_IC_DB_PYTHON`.
    PyPi,
}

impl Python {
    pub const BOTH: [Self; 2] = [Self::Debian, Self::PyPi];

    pub fn name(self) -> &'static str {
        match self {
            Self::Debian => "debian",
            Self::PyPi => "pypi",
        }
    }

    pub fn executable(self) -> Result<PathBuf> {
        let (python, remedy) = match self {
            Self::Debian => (
                "/usr/bin/python3".into(),
                "apt-get install python3-openvswitch",
            ),
            Self::PyPi => (python_environment()?, "make packages"),
        };
        let output = Command::new(&python)
            .args(["-c", "import ovs.db.idl"])
            .stdin(Stdio::null())
            .output()
            .with_context(|| format!("{} does not start: {remedy}", python.display()))?;
        ensure!(
            output.status.success(),
            "{} has no ovs: {remedy}",
            python.display()
        );
        Ok(python)
    }
}
