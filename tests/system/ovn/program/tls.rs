//! Tests of TLS with files and clients of OpenSSL.

use std::fs;
use std::process::Command;

use anyhow::{Context, Result, ensure};
use test_harness::http::get;
use test_harness::keys::{create_pki, holds_nothing_of, pem_body, with_tls};
use test_harness::node::Node;
use test_harness::programs::{require, tool};

use super::pki::openssl;

#[test]
fn tls_of_the_address_needs_no_client_certificate() -> Result<()> {
    let keys = tempfile::tempdir()?;
    create_pki(keys.path())?;
    let mut program = with_tls(Node::new()?, keys.path())
        .set("OVN_IC_DB_HTTP", "127.0.0.1:0")
        .set("OVN_IC_DB_HTTP_TLS", "true");
    program.start()?;
    let address = program.http_address()?;
    ensure!(get(address, "/healthz").is_err(), "plain HTTP is served");
    let request = keys.path().join("request");
    std::fs::write(&request, "GET /healthz HTTP/1.0\r\n\r\n")?;
    let output = Command::new(require("openssl", "openssl")?)
        .args(["s_client", "-quiet", "-verify_return_error", "-CAfile"])
        .arg(keys.path().join("cacert"))
        .args(["-connect", &address.to_string()])
        .stdin(std::fs::File::open(request)?)
        .output()?;
    ensure!(output.stdout.starts_with(b"HTTP/1.0 200"), "{output:?}");
    program.stop()
}

#[test]
fn key_in_unsupported_format_is_not_printed() -> Result<()> {
    let directory = tempfile::tempdir()?;
    let keys = directory.path().join("pki");
    create_pki(&keys)?;
    let pem = fs::read_to_string(keys.join("key"))?;
    let secret = pem_body(&pem);
    let file = |name: &str, text: &str| fs::write(keys.join(name), text);
    file("one-line", &pem.replace('\n', ""))?;
    file("spaces", &pem.replace('\n', " "))?;
    file("letters", &pem.replace('\n', "\\n"))?;
    file("without-end", &pem[..pem.len() - 30])?;
    file("body", &secret)?;
    openssl(&keys, "pkey -in key -outform DER -out der")?;
    openssl(
        &keys,
        "pkcs12 -export -inkey key -in cert -passout pass:x -out p12",
    )?;
    openssl(&keys, "pkcs8 -topk8 -in key -passout pass:x -out encrypted")?;
    openssl(
        &keys,
        "ec -in key -aes128 -passout pass:x -out old-encrypted",
    )?;
    for (name, words) in [
        ("one-line", "all of it stands on one line"),
        ("spaces", "all of it stands on one line"),
        ("letters", "\\n as two letters"),
        ("without-end", "the file was cut off"),
        ("body", "its first and last line are missing"),
        ("der", "in DER form"),
        ("p12", "a PKCS#12 file"),
        ("encrypted", "it is encrypted"),
        ("old-encrypted", "it is encrypted"),
        (
            "cert",
            "it contains a certificate; check whether the key and the certificate are swapped",
        ),
    ] {
        let path = keys.join(name).display().to_string();
        for variable in [
            "OVN_IC_DB_PRIVATE_KEY",
            "OVN_IC_DB_CERTIFICATE",
            "OVN_IC_DB_CA_CERT",
        ] {
            if name == "cert" && variable != "OVN_IC_DB_PRIVATE_KEY" {
                continue;
            }
            let mut program = with_tls(Node::new()?, &keys).set(variable, &path);
            let (status, said) = program.run_to_end()?;
            ensure!(status == 1 && said.contains(&format!("{path}: ")), "{said}");
            ensure!(
                said.contains(words) || variable != "OVN_IC_DB_PRIVATE_KEY",
                "{words}: {said}"
            );
            holds_nothing_of(&said, &secret)?;
        }
    }
    let swapped = keys.join("key").display().to_string();
    let mut program = with_tls(Node::new()?, &keys).set("OVN_IC_DB_CERTIFICATE", &swapped);
    let (_, said) = program.run_to_end()?;
    ensure!(
        said.contains("it contains a private key; check whether"),
        "{said}"
    );
    Ok(())
}

#[test]
fn ca_bundles_are_read_completely() -> Result<()> {
    let directory = tempfile::tempdir()?;
    let [keys, other] = ["pki", "other"].map(|name| directory.path().join(name));
    create_pki(&keys)?;
    create_pki(&other)?;
    let own = fs::read_to_string(keys.join("cacert"))?;
    let second = fs::read_to_string(other.join("cacert"))?;
    for bundle in [
        format!("\u{feff}{second}{own}"),
        format!("{second}\u{feff}{own}"),
        format!("{}{own}", second.trim_end()),
    ] {
        fs::write(keys.join("cacert"), bundle)?;
        let mut program = with_tls(Node::new()?, &keys);
        program.start()?;
        let said = program.wait_for_output("TLS is on")?;
        let line = said
            .lines()
            .find(|line| line.contains("TLS is on"))
            .context("a line")?;
        ensure!(
            line.contains("; 2 CAs, \"") && line.matches(" until ").count() == 3,
            "{line}"
        );
        // Certificates of both CAs are accepted.
        let remote = format!("ssl:127.0.0.1:{}", program.port("nb")?);
        for keys in [&keys, &other] {
            let at = |name: &str| keys.join(name).display().to_string();
            let [key, certificate] = ["key", "cert"].map(at);
            let authority = directory.path().join("trusted");
            fs::write(&authority, &own)?;
            let authority = authority.display().to_string();
            let names = tool(
                "ovsdb-client",
                [
                    "-p",
                    &key,
                    "-c",
                    &certificate,
                    "-C",
                    &authority,
                    "list-dbs",
                    &remote,
                ],
            )?;
            ensure!(names.contains("OVN_IC_Northbound"), "{names}");
        }
        program.stop()?;
    }
    Ok(())
}
