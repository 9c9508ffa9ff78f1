//! The installed programs that a world needs.

use std::fmt;
use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, bail, ensure};

use crate::programs::{require, unpacked};
use crate::world::newer_ovn;

/// Programs with their Debian packages.
const TOOLS: [(&str, &str); 5] = [
    ("pkill", "procps"),
    ("arping", "iputils-arping"),
    ("ip", "iproute2"),
    ("ping", "iputils-ping"),
    ("mount", "mount"),
];
const DAEMONS: [(&str, &str); 5] = [
    ("ovsdb-server", "openvswitch-common"),
    ("ovs-vswitchd", "openvswitch-switch"),
    ("ovn-northd", "ovn-central"),
    ("ovn-controller", "ovn-host"),
    ("ovn-ic", "ovn-ic"),
];

/// The release of the zones' programs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Ovn {
    /// The machine's own: OVN 23.03 on Debian 12.
    #[default]
    Installed,
    /// OVN 25.03, which `tests/kit/setup/unpack-newer-ovsdb.sh` unpacks.
    Newer,
    /// OVN 26.03, which `tests/kit/setup/unpack-current-ovn.sh` unpacks. `make test` must not use it.
    V26_03,
    /// OVN 26.09, which the same script unpacks. `make test` must not use it either.
    V26_09,
}

impl fmt::Display for Ovn {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Installed => "23.03",
            Self::Newer => "25.03",
            Self::V26_03 => "26.03",
            Self::V26_09 => "26.09",
        })
    }
}

impl Ovn {
    /// Returns the release with this number.
    ///
    /// # Errors
    /// If the tests have no such release.
    pub fn parse(release: &str) -> Result<Self> {
        match release {
            "23.03" => Ok(Self::Installed),
            "25.03" => Ok(Self::Newer),
            "26.03" => Ok(Self::V26_03),
            "26.09" => Ok(Self::V26_09),
            _ => bail!("the release of OVN must be 23.03, 25.03, 26.03 or 26.09, not {release:?}"),
        }
    }

    /// Returns the path of one of the release's programs, which is in this Debian package.
    ///
    /// # Errors
    /// If it is missing. The error says how to get it.
    pub fn program(self, name: &str, package: &str) -> Result<PathBuf> {
        match self {
            Self::Installed => require(name, package),
            Self::Newer => newer_ovn::path(name),
            Self::V26_03 | Self::V26_09 => {
                unpacked(&format!("ovn-{self}/{name}"), "unpack-current-ovn.sh")
            }
        }
    }

    /// Returns the directory that has the schemas in `ovn` and `openvswitch`.
    ///
    /// # Errors
    /// If the release is missing. The error says how to get it.
    pub fn shared_files(self) -> Result<PathBuf> {
        if self == Self::Installed {
            return Ok(PathBuf::from("/usr/share"));
        }
        let daemon: PathBuf = self.program("ovn-ic", "ovn-ic")?;
        Ok(daemon.with_file_name("root/usr/share"))
    }

    /// Returns the variables `PATH` and `SCHEMAS` of a world's shells.
    ///
    /// # Errors
    /// If a program is missing. The error says how to get it.
    pub(super) fn variables(self) -> Result<[(&'static str, String); 2]> {
        ensure!(
            Path::new("/dev/net/tun").exists(),
            "/dev/net/tun is missing: Open vSwitch needs it for its bridges"
        );
        let mut programs = Vec::new();
        for (program, package) in DAEMONS {
            programs.push(self.program(program, package)?);
        }
        for (program, package) in TOOLS {
            programs.push(require(program, package)?);
        }
        let folders = programs.iter().filter_map(|path| path.parent()?.to_str());
        let mut path = vec!["/run/world/bin"];
        path.extend(folders.chain(["/usr/bin", "/usr/sbin", "/bin", "/sbin"]));
        path.dedup();
        let schemas = self.shared_files()?.display().to_string();
        Ok([("PATH", path.join(":")), ("SCHEMAS", schemas)])
    }
}

/// Returns the path of `libfaketime`, which depends on the architecture.
///
/// # Errors
/// If it is missing. The error names the package.
pub fn libfaketime() -> Result<PathBuf> {
    let folders = fs::read_dir("/usr/lib")?.flatten();
    let mut files = folders.map(|folder| folder.path().join("faketime/libfaketimeMT.so.1"));
    let missing = "libfaketime is missing: apt-get install faketime";
    files.find(|file| file.exists()).context(missing)
}
