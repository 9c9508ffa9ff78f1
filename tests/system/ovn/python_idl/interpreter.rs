//! Python interpreters with the package `ovs`. The first `python3` on `PATH` may lack it.

use std::path::{Path, PathBuf};

use anyhow::{Result, ensure};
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
        if self == Self::PyPi {
            return python_environment();
        }
        let package = Path::new("/usr/lib/python3/dist-packages/ovs");
        ensure!(
            package.is_dir(),
            "Python has no ovs: apt-get install python3-openvswitch"
        );
        Ok("/usr/bin/python3".into())
    }
}
