//! Creates certificates with the program `openssl`, which can give them any shape.

use std::fs;
use std::process::Command;

use rcgen::KeyPair;
use test_harness::process::output_of;

pub const CA: &str = "basicConstraints=critical,CA:TRUE";
pub const PEER: &str = "basicConstraints=CA:FALSE";
/// No extensions, which gives a certificate of version 1.
pub const VERSION_1: &str = "";

/// A certificate and its private key, in PEM form.
#[derive(Clone)]
pub struct Issued {
    pub pem: String,
    pub key: String,
}

/// The description of a certificate. By default it is valid, and has a new key of P-256.
#[derive(Clone)]
pub struct Request {
    subject: String,
    extensions: String,
    key: Option<String>,
    days: i32,
    options: String,
}

/// Describes a certificate. `subject` is a common name, or a whole name that begins with "/".
/// `extensions` are lines of x509v3_config(5).
pub fn request(subject: &str, extensions: &[&str]) -> Request {
    let lines = extensions.iter().filter(|line| !line.is_empty());
    Request {
        subject: if subject.starts_with('/') {
            subject.to_owned()
        } else {
            format!("/CN={subject}")
        },
        extensions: lines.map(|line| format!("{line}\n")).collect(),
        key: None,
        days: 30,
        options: String::new(),
    }
}

/// Joins certificates to the text of a file.
pub fn bundle(all: &[&Issued]) -> String {
    all.iter().map(|one| one.pem.as_str()).collect()
}

/// Returns a key with options of `openssl genpkey`. Long RSA keys are stored, as it takes seconds to generate one.
pub fn private_key(options: &str) -> String {
    match options.split_once("rsa_keygen_bits:") {
        Some((_, "2048")) => include_str!("rsa-2048.pem").to_owned(),
        Some((_, "4352")) => include_str!("rsa-4352.pem").to_owned(),
        _ => output_of(
            Command::new("openssl")
                .arg("genpkey")
                .args(options.split(' ')),
        )
        .unwrap(),
    }
}

impl Request {
    pub fn expired(self) -> Request {
        Request { days: -1, ..self }
    }

    pub fn key(self, key: &str) -> Request {
        let key = Some(key.to_owned());
        Request { key, ..self }
    }

    /// Adds options of `openssl x509`.
    pub fn options(self, options: &str) -> Request {
        let options = options.to_owned();
        Request { options, ..self }
    }

    pub fn self_signed(self) -> Issued {
        self.issue(None)
    }

    pub fn by(self, issuer: &Issued) -> Issued {
        self.issue(Some(issuer))
    }

    fn issue(self, issuer: Option<&Issued>) -> Issued {
        let dir = tempfile::tempdir().expect("a directory");
        let write = |name, text: &str| fs::write(dir.path().join(name), text).expect("written");
        let generate = || KeyPair::generate().expect("a key").serialize_pem();
        let key = self.key.unwrap_or_else(generate);
        write("key", &key);
        let mut command = Command::new("openssl");
        command.current_dir(dir.path());
        command.args(["x509", "-new", "-subj", &self.subject]);
        command.args(["-days", &self.days.to_string()]);
        command.args(self.options.split_whitespace());
        if let Some(issuer) = issuer {
            write("issuer", &(issuer.pem.clone() + &issuer.key));
            let pair = KeyPair::from_pem(&key).expect("a supported key");
            write("public", &pair.public_key_pem());
            command.args(["-force_pubkey", "public", "-CA", "issuer"]);
        } else {
            command.args(["-key", "key"]);
        }
        if !self.extensions.is_empty() {
            write("extensions", &self.extensions);
            command.args(["-extfile", "extensions"]);
        }
        let pem = output_of(&mut command).expect(&self.extensions);
        Issued { pem, key }
    }
}
