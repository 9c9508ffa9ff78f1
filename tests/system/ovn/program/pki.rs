//! Tests of `ovn-ic-db pki` on a directory that has a CA. OpenSSL judges the results.

use std::fs;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::Path;
use std::process::Command;

use anyhow::{Result, ensure};
use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair};
use test_harness::cli::Cli;
use test_harness::keys::with_tls;
use test_harness::node::Node;
use test_harness::process;
use test_harness::programs::require;
use time::{Duration, OffsetDateTime};

/// Runs `pki` on a directory, and checks its exit status and a part of its output.
fn pki(directory: &Path, flags: &str, status: i32, words: &str) -> Result<String> {
    Cli::new()
        .at(directory)
        .expect(&format!("pki . {flags}"), status, words)
}

/// Runs OpenSSL in a directory. Returns its output.
pub fn openssl(directory: &Path, line: &str) -> Result<String> {
    process::output_of(
        Command::new(require("openssl", "openssl")?)
            .args(line.split(' '))
            .current_dir(directory),
    )
}

/// Returns whether a certificate is still valid in so many days.
fn lasts(directory: &Path, file: &str, days: u32) -> bool {
    let line = format!("x509 -in {file} -noout -checkend {}", days * 86_400);
    openssl(directory, &line).is_ok()
}

/// Writes a CA and a server's certificate that expire together, as version 0.1.0 made them.
fn short_lived_ca(directory: &Path, days: i64) -> Result<()> {
    let params = |name: &str| {
        let mut params = CertificateParams::new(vec!["db.example".to_owned()])?;
        params.distinguished_name.push(DnType::CommonName, name);
        params.not_after = OffsetDateTime::now_utc() + Duration::days(days);
        anyhow::Ok(params)
    };
    let (ca_key, key) = (KeyPair::generate()?, KeyPair::generate()?);
    let mut ca = params("ovn-ic-db test authority 1")?;
    ca.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    let certificate = params("ovn-ic-db")?.signed_by(&key, &Issuer::from_params(&ca, &ca_key))?;
    fs::write(directory.join("cacert"), ca.self_signed(&ca_key)?.pem())?;
    fs::write(directory.join("cakey"), ca_key.serialize_pem())?;
    Ok(fs::write(directory.join("cert"), certificate.pem())?)
}

#[test]
fn later_zone_gets_a_certificate_of_the_first_ca() -> Result<()> {
    let directory = tempfile::tempdir()?;
    let at = directory.path();
    let first = pki(at, "--name zone1", 0, "Keep it off the nodes and zones")?;
    ensure!(!first.contains("warning"), "{first}");
    ensure!(lasts(at, "cacert", 3650) && lasts(at, "cert", 364) && !lasts(at, "cert", 366));
    let files = || ["cacert", "cakey", "key", "zone1.key"].map(|it| fs::read(at.join(it)).ok());
    let before = files();
    pki(at, "--name zone2", 0, "zone2.key")?;
    openssl(at, "verify -x509_strict -CAfile cacert zone2.cert cert")?;
    ensure!(fs::metadata(at.join("zone2.key"))?.mode() & 0o777 == 0o600);
    pki(at, "--name zone3 --name zone1", 1, "--renew")?;
    pki(at, "", 1, "--client with a new name adds a zone")?;
    ensure!(files() == before && !at.join("zone3.key").exists());

    fs::rename(at.join("cakey"), at.join("moved"))?;
    pki(at, "--name zone3", 1, "copy the CA's private key back")?;
    fs::copy(at.join("key"), at.join("cakey"))?;
    pki(at, "--renew", 1, "cakey is not the key of a certificate")?;
    Ok(())
}

#[test]
fn client_certificate_is_not_valid_for_a_server_even_after_a_renewal() -> Result<()> {
    let directory = tempfile::tempdir()?;
    let at = directory.path();
    pki(at, "--client ../a", 1, "--client=../a")?;
    pki(at, "--client a --name a", 1, "both --client and --name")?;
    pki(at, "--client first --name both", 0, "first.key")?;
    let verify = |rest: &str| {
        openssl(
            at,
            &format!("verify -x509_strict -CAfile cacert -purpose {rest}"),
        )
    };
    for flags in [
        "--client later",
        "--renew --name first --client both",
        "--renew-ca",
    ] {
        pki(at, flags, 0, "")?;
        verify("sslclient cert both.cert first.cert later.cert")?;
        verify("sslserver cert both.cert")?;
        ensure!(verify("sslserver first.cert").is_err(), "{flags}");
        ensure!(verify("sslserver later.cert").is_err(), "{flags}");
    }
    Ok(())
}

#[test]
fn running_server_takes_a_renewed_certificate() -> Result<()> {
    let directory = tempfile::tempdir()?;
    let at = directory.path();
    pki(at, "--days 30 --name zone1 --name zone2", 0, "")?;
    let mut program = with_tls(Node::new()?, at);
    program.start()?;
    // A zone's key need not be there.
    fs::remove_file(at.join("zone1.key"))?;
    fs::set_permissions(at.join("zone1.cert"), fs::Permissions::from_mode(0o640))?;
    let show = |what: &str| openssl(at, &format!("x509 -in zone1.cert -noout {what}"));
    let (identity, serial) = (show("-subject -issuer -pubkey")?, show("-serial")?);
    pki(at, "--renew --name zone1", 0, "zone1.cert: renewed")?;
    ensure!(show("-subject -issuer -pubkey")? == identity && show("-serial")? != serial);
    ensure!(fs::metadata(at.join("zone1.cert"))?.mode() & 0o777 == 0o640);
    ensure!(lasts(at, "zone1.cert", 364) && !lasts(at, "zone2.cert", 31) && !lasts(at, "cert", 31));
    pki(
        at,
        "--renew --name ovn-ic-db --days 60",
        0,
        "/cert: renewed",
    )?;
    pki(at, "--renew", 0, "zone2.cert: renewed")?;
    ensure!(lasts(at, "zone2.cert", 364) && lasts(at, "cert", 364));
    openssl(at, "verify -CAfile cacert zone1.cert zone2.cert cert")?;
    let log = program.wait_for_output("certificates reloaded")?;
    ensure!(!log.contains("cannot load"), "{log}");
    program.stop()
}

#[test]
fn certificate_of_another_ca_stops_the_renewal() -> Result<()> {
    let directories = [tempfile::tempdir()?, tempfile::tempdir()?];
    let [at, other] = directories.each_ref().map(|it| it.path());
    pki(at, "--days 30", 0, "")?;
    pki(other, "", 0, "")?;
    fs::copy(other.join("cert"), at.join("foreign.cert"))?;
    pki(at, "--renew", 1, "foreign.cert: cannot be renewed")?;
    pki(at, "--renew --name zone9", 1, "without --renew adds a zone")?;
    ensure!(!lasts(at, "cert", 31));
    // During a change of the CA, the file has both.
    let both = fs::read_to_string(other.join("cacert"))? + &fs::read_to_string(at.join("cacert"))?;
    fs::write(at.join("cacert"), both)?;
    pki(at, "--renew-ca --name ovn-ic-db", 0, "cacert: renewed")?;
    let now = fs::read_to_string(at.join("cacert"))?;
    ensure!(now.contains(&fs::read_to_string(other.join("cacert"))?));
    ensure!(now.matches("BEGIN").count() == 2 && lasts(at, "cert", 364));
    Ok(())
}

#[test]
fn ca_near_its_end_limits_certificates_until_it_is_extended() -> Result<()> {
    let directory = tempfile::tempdir()?;
    let at = directory.path();
    short_lived_ca(at, 20)?;
    for flags in ["--name zone1", "--renew"] {
        let said = pki(at, flags, 0, "warning: the CA expires on")?;
        ensure!(said.contains("ovn-ic-db pki . --renew-ca"), "{said}");
        ensure!(lasts(at, "zone1.cert", 19) && !lasts(at, "zone1.cert", 21));
    }
    fs::copy(at.join("cacert"), at.join("old-ca"))?;
    fs::copy(at.join("zone1.cert"), at.join("old-zone1"))?;
    let said = pki(at, "--renew-ca", 0, "cacert: renewed")?;
    ensure!(!said.contains("warning") && lasts(at, "zone1.cert", 364) && lasts(at, "cacert", 3650));
    // The files can reach the peers in any order.
    for ca in ["cacert", "old-ca"] {
        openssl(
            at,
            &format!("verify -CAfile {ca} cert zone1.cert old-zone1"),
        )?;
    }
    let names = openssl(at, "x509 -in cert -noout -ext subjectAltName")?;
    ensure!(names.contains("DNS:db.example"), "{names}");
    Ok(())
}

#[test]
fn expired_ca_issues_nothing_until_it_is_extended() -> Result<()> {
    let directory = tempfile::tempdir()?;
    let at = directory.path();
    pki(at, "--renew", 1, "cacert: does not exist")?;
    short_lived_ca(at, -2)?;
    pki(at, "--name zone1", 1, "--renew-ca")?;
    pki(at, "--renew", 1, "the CA expired on")?;
    pki(at, "--renew-ca", 0, "")?;
    openssl(at, "verify -CAfile cacert cert").map(drop)
}

#[test]
fn pki_never_replaces_files() -> Result<()> {
    let directory = tempfile::tempdir()?;
    let at = directory.path().join("a/b");
    let text = at.display().to_string();
    let output = Cli::new().output("pki", &[&text, "--name", "zone1", "--name=zone2"])?;
    ensure!(output.status == 0, "{output:?}");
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
    openssl(&at, &format!("verify {purpose}"))?;

    // If one of the files exists, no file is created or replaced.
    let before = fs::read(at.join("key"))?;
    let again = Cli::new().output("pki", &[&text])?;
    ensure!(again.status == 1, "{again:?}");
    ensure!(again.stderr.contains("exists already"));
    ensure!(fs::read(at.join("key"))? == before);
    let other = directory.path().join("other");
    fs::create_dir(&other)?;
    std::os::unix::fs::symlink("nowhere", other.join("cert"))?;
    let refused = Cli::new().output("pki", &[&other.display().to_string()])?;
    ensure!(refused.status == 1, "{refused:?}");
    ensure!(fs::read_dir(&other)?.count() == 1);
    for name in ["../x", "", ".x", "a b"] {
        let refused = Cli::new().output("pki", &[&text, "--name", name])?;
        ensure!(refused.status != 0, "{name}");
    }
    Ok(())
}
