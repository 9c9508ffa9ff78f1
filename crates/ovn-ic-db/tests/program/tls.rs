//! Tests of TLS at the program's start, and of `ovn-ic-db pki`.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};

use anyhow::{Result, ensure};
use test_harness::keys::Authority;
use test_harness::ports::free_port;

use test_harness::node::{Node, OLD_SCHEMAS};
use test_harness::programs::tool;

fn pki(arguments: &[&str]) -> Result<Output> {
    let mut command = Command::new(env!("CARGO_BIN_EXE_ovn-ic-db"));
    Ok(command.arg("pki").args(arguments).output()?)
}

/// Creates a CA, a key and a certificate in a directory.
pub fn create_pki(directory: &Path) -> Result<()> {
    let output = pki(&[&directory.display().to_string()])?;
    ensure!(output.status.success(), "{output:?}");
    Ok(())
}

/// Turns TLS on, with the files of a directory.
pub fn with_tls(program: Node, directory: &Path) -> Node {
    let at = |name: &str| directory.join(name).display().to_string();
    program
        .set("ENABLE_SSL", "true")
        .set("OVN_IC_DB_PRIVATE_KEY", &at("key"))
        .set("OVN_IC_DB_CERTIFICATE", &at("cert"))
        .set("OVN_IC_DB_CA_CERT", &at("cacert"))
}

#[test]
fn pki_never_replaces_files() -> Result<()> {
    let directory = tempfile::tempdir()?;
    let at = directory.path().join("a/b");
    let text = at.display().to_string();
    let output = pki(&[&text, "--name", "zone1", "--name=zone2"])?;
    ensure!(output.status.success(), "{output:?}");
    let mut names = Vec::new();
    for entry in fs::read_dir(&at)? {
        let entry = entry?;
        let name = entry.file_name().to_string_lossy().into_owned();
        let mode = entry.metadata()?.permissions().mode() & 0o777;
        let right = match name.as_str() {
            "key" => 0o640,
            name if name.contains("key") => 0o600,
            _ => 0o644,
        };
        ensure!(mode == right, "{name}: {mode:o}");
        names.push(name);
    }
    names.sort();
    let all = [
        "cacert",
        "cakey",
        "cert",
        "key",
        "zone1.cert",
        "zone1.key",
        "zone2.cert",
        "zone2.key",
    ];
    ensure!(names == all, "{names:?}");
    let purpose = "-purpose sslclient -CAfile cacert zone1.cert cert";
    let verified = Command::new("openssl")
        .arg("verify")
        .args(purpose.split(' '))
        .current_dir(&at)
        .output()?;
    ensure!(verified.status.success(), "{verified:?}");

    // If one of the files exists, no file is created or replaced.
    let before = fs::read(at.join("key"))?;
    let again = pki(&[&text])?;
    ensure!(again.status.code() == Some(1), "{again:?}");
    ensure!(String::from_utf8_lossy(&again.stderr).contains("exists already"));
    ensure!(fs::read(at.join("key"))? == before);
    let other = directory.path().join("other");
    fs::create_dir(&other)?;
    std::os::unix::fs::symlink("nowhere", other.join("cert"))?;
    let refused = pki(&[&other.display().to_string()])?;
    ensure!(refused.status.code() == Some(1), "{refused:?}");
    ensure!(fs::read_dir(&other)?.count() == 1);
    for name in ["../x", "", ".x", "a b"] {
        let refused = pki(&[&text, "--name", name])?;
        ensure!(!refused.status.success(), "{name}");
    }
    Ok(())
}

#[test]
fn own_certificate_of_another_ca_is_a_warning() -> Result<()> {
    let directory = tempfile::tempdir()?;
    let (own, other) = (directory.path().join("own"), directory.path().join("other"));
    create_pki(&own)?;
    Authority::new(&other)?.issue("other")?.put(&other)?;
    fs::copy(other.join("cacert"), own.join("cacert"))?;
    let mut program = with_tls(Node::new()?, &own);
    program.start()?;
    program.wait_for_output("reject this program's certificate")?;
    program.stop()
}

#[test]
fn unusable_tls_files_fail_start_with_advice() -> Result<()> {
    let directory = tempfile::tempdir()?;
    let (good, other) = (
        directory.path().join("good"),
        directory.path().join("other"),
    );
    create_pki(&good)?;
    create_pki(&other)?;
    let authority = Authority::new(&directory.path().join("made"))?;
    let expired = authority.issue_expired("old")?;
    let broken = directory.path().join("broken");
    let encrypted = directory.path().join("encrypted");
    fs::write(
        &broken,
        "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n",
    )?;
    fs::write(
        &encrypted,
        "-----BEGIN ENCRYPTED PRIVATE KEY-----\nAAAA\n-----END ENCRYPTED PRIVATE KEY-----\n",
    )?;
    let missing = directory.path().join("missing");
    let (key, certificate, authorities) =
        (good.join("key"), good.join("cert"), good.join("cacert"));
    let cases: [([&PathBuf; 3], &str); 8] = [
        (
            [&missing, &certificate, &authorities],
            "the private key cannot be read: No such file",
        ),
        (
            [&key, &missing, &authorities],
            "the certificate cannot be read: No such file",
        ),
        (
            [&key, &certificate, &missing],
            "the CA certificate cannot be read",
        ),
        (
            [&other.join("key"), &certificate, &authorities],
            "is not the key of the certificate in",
        ),
        (
            [&certificate, &certificate, &authorities],
            "is not the private key in PEM form",
        ),
        ([&encrypted, &certificate, &authorities], "it is encrypted"),
        (
            [&key, &broken, &authorities],
            "is not the certificate in PEM form",
        ),
        (
            [&expired.key, &expired.certificate, &authorities],
            "expired on Jan  1",
        ),
    ];
    for ([key, certificate, authorities], words) in cases {
        let mut program = Node::new()?
            .set("ENABLE_SSL", "true")
            .set("OVN_IC_DB_PRIVATE_KEY", &key.display().to_string())
            .set("OVN_IC_DB_CERTIFICATE", &certificate.display().to_string())
            .set("OVN_IC_DB_CA_CERT", &authorities.display().to_string());
        let (status, said) = program.run_to_end()?;
        ensure!(status == 1 && said.contains(words), "{words}: {said}");
        ensure!(
            said.contains("--private-key, --certificate and --ca-cert"),
            "{said}"
        );
        ensure!(!program.path("db").exists() && !program.path("run").exists());
    }
    // The default paths.
    let (status, said) = Node::new()?.set("ENABLE_SSL", "true").run_to_end()?;
    ensure!(status == 1 && said.contains("/var/run/tls/key: "), "{said}");
    Ok(())
}

/// Creates the file of a cluster's first member with Debian's schema.
fn cluster_file(program: &Node, db: &str, scheme: &str) -> Result<()> {
    let file = program.database(db)?.display().to_string();
    let schema = format!("{OLD_SCHEMAS}/ovn-ic-{db}.ovsschema");
    let address = format!("{scheme}:127.0.0.1:{}", free_port()?);
    tool("ovsdb-tool", ["create-cluster", &file, &schema, &address])?;
    Ok(())
}

#[test]
fn clusters_keep_the_scheme_of_their_addresses() -> Result<()> {
    let keys = tempfile::tempdir()?;
    let keys = keys.path().join("pki");
    create_pki(&keys)?;
    for scheme in ["tcp", "ssl"] {
        let mut program = with_tls(Node::new()?, &keys);
        cluster_file(&program, "nb", scheme)?;
        cluster_file(&program, "sb", scheme)?;
        program.start()?;
        let status = program.wait("a leader", |program| {
            let status = program.control("nb", &["cluster/status", "OVN_IC_Northbound"])?;
            Ok(status.contains("Role: leader").then_some(status))
        })?;
        let address = format!("Address: {scheme}:127.0.0.1:");
        ensure!(status.contains(&address), "{status}");
        let said = program.said();
        ensure!(
            said.contains("NOT encrypted") == (scheme == "tcp"),
            "{said}"
        );
        program.stop()?;
    }
    let mut program = Node::new()?;
    cluster_file(&program, "nb", "ssl")?;
    let before = fs::read(program.database("nb")?)?;
    let (status, said) = program.run_to_end()?;
    ensure!(
        status == 1 && said.contains("set ENABLE_SSL=true"),
        "{said}"
    );
    ensure!(fs::read(program.database("nb")?)? == before);
    Ok(())
}
