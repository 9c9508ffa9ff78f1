//! Keys and certificates, created as operators do it: with `ovs-pki` and OpenSSL, or with `ovn-ic-db pki`.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Result, ensure};

use crate::cli::Cli;
use crate::node::Node;
use crate::process;
use crate::programs::require;

/// A certificate authority of `ovs-pki`, with its certificates, in a directory.
#[derive(Debug)]
pub struct Authority {
    dir: PathBuf,
}

/// The three files that a TLS client or server needs.
#[derive(Clone, Debug)]
pub struct Keys {
    /// The private key.
    pub key: PathBuf,
    /// The certificate.
    pub certificate: PathBuf,
    /// The certificate of the trusted authority.
    pub authority: PathBuf,
}

impl Authority {
    /// Creates an authority in a new directory.
    ///
    /// # Errors
    /// If a program is missing or fails.
    pub fn new(dir: &Path) -> Result<Self> {
        fs::create_dir_all(dir)?;
        let authority = Self {
            dir: dir.to_owned(),
        };
        authority.pki(&["init"])?;
        Ok(authority)
    }

    /// Returns the authority that was created in a directory.
    #[must_use]
    pub fn at(dir: &Path) -> Self {
        Self {
            dir: dir.to_owned(),
        }
    }

    /// Creates a key and a certificate. `ovs-pki` adds a number to the common name.
    ///
    /// # Errors
    /// If a program fails.
    pub fn issue(&self, name: &str) -> Result<Keys> {
        self.pki(&["--batch", "req+sign", name, "switch"])?;
        Ok(self.keys(name))
    }

    /// Creates a key and a certificate with exactly this common name.
    ///
    /// # Errors
    /// If a program fails.
    pub fn issue_exactly(&self, name: &str) -> Result<Keys> {
        self.pki(&["--batch", "--unique", "req+sign", name, "switch"])?;
        Ok(self.keys(name))
    }

    /// Creates a key and a certificate that was valid from 2020 to 2021 only.
    ///
    /// # Errors
    /// If a program fails.
    pub fn issue_expired(&self, name: &str) -> Result<Keys> {
        self.pki(&["req", name])?;
        let request = self.dir.join(format!("{name}-req.pem"));
        let out = self.keys(name).certificate;
        let openssl = require("openssl", "openssl")?;
        let mut command = Command::new(openssl);
        command
            .args(["ca", "-config", "ca.cnf", "-batch", "-notext"])
            .args(["-startdate", "20200101000000Z"])
            .args(["-enddate", "20210101000000Z", "-in"])
            .arg(request)
            .arg("-out")
            .arg(out)
            .current_dir(self.dir.join("pki/switchca"));
        process::output_of(&mut command)?;
        Ok(self.keys(name))
    }

    /// Returns the files of a certificate that was issued.
    #[must_use]
    pub fn keys(&self, name: &str) -> Keys {
        Keys {
            key: self.dir.join(format!("{name}-privkey.pem")),
            certificate: self.dir.join(format!("{name}-cert.pem")),
            authority: self.dir.join("pki/switchca/cacert.pem"),
        }
    }

    fn pki(&self, arguments: &[&str]) -> Result<()> {
        let mut command = Command::new(require("ovs-pki", "openvswitch-common")?);
        command
            .arg("--dir")
            .arg(self.dir.join("pki"))
            .arg("--log")
            .arg(self.dir.join("pki.log"))
            .args(arguments)
            .current_dir(&self.dir);
        process::output_of(&mut command).map(drop)
    }
}

impl Keys {
    /// Returns the TLS options for Open vSwitch's programs and for ovn-ic-db.
    #[must_use]
    pub fn options(&self) -> [String; 3] {
        [
            format!("--private-key={}", self.key.display()),
            format!("--certificate={}", self.certificate.display()),
            format!("--ca-cert={}", self.authority.display()),
        ]
    }

    /// Copies the files to `key`, `cert` and `cacert` in a directory. Existing files are replaced.
    ///
    /// # Errors
    /// If the files cannot be written.
    pub fn put(&self, dir: &Path) -> Result<()> {
        fs::create_dir_all(dir)?;
        for (from, to) in [
            (&self.key, "key"),
            (&self.certificate, "cert"),
            (&self.authority, "cacert"),
        ] {
            // The rename replaces the file in one step, so that no program reads half a file.
            let new = dir.join(format!("{to}.new"));
            fs::copy(from, &new)?;
            fs::rename(new, dir.join(to))?;
        }
        Ok(())
    }
}

/// Creates a CA, a key and a certificate in a directory.
pub fn create_pki(directory: &Path) -> Result<()> {
    Cli::new()
        .set("DIRECTORY", directory)
        .expect("pki \"$DIRECTORY\"", 0, "")
        .map(drop)
}

/// Turns TLS on, with the files of a directory.
pub fn with_tls(program: Node, directory: &Path) -> Node {
    tls_variables(directory)
        .iter()
        .fold(program, |program, (name, value)| program.set(name, value))
}

/// Returns the Base64 text between the first and the last line of a PEM file.
pub fn pem_body(pem: &str) -> String {
    pem.lines().filter(|line| !line.contains("-----")).collect()
}

/// Checks that an output contains no part of a key, neither as text nor as a list of bytes.
pub fn holds_nothing_of(said: &str, body: &str) -> Result<()> {
    let parts = (0..body.len() - 12).map(|start| &body[start..start + 12]);
    for part in parts {
        let bytes: Vec<String> = part.bytes().map(|byte| byte.to_string()).collect();
        let bytes = bytes.join(", ");
        ensure!(!said.contains(part) && !said.contains(&bytes), "{said}");
    }
    Ok(())
}

/// Returns the variables that turn TLS on, with the files of a directory.
pub fn tls_variables(directory: &Path) -> Vec<(String, String)> {
    let at = |name: &str| directory.join(name).display().to_string();
    let variables = [
        ("ENABLE_SSL", "true".to_owned()),
        ("OVN_IC_DB_PRIVATE_KEY", at("key")),
        ("OVN_IC_DB_CERTIFICATE", at("cert")),
        ("OVN_IC_DB_CA_CERT", at("cacert")),
    ];
    variables
        .map(|(name, value)| (name.to_owned(), value))
        .to_vec()
}
