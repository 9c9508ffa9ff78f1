//! The secret with the servers' keys.

use anyhow::{Result, ensure};
use serde_json::json;
use test_harness::keys::create_pki;

use super::release::{KEYS, Release, nodes, with_masters};

/// Names of files in a secret, each with the file of `pki` that it contains.
type Names = [(&'static str, &'static str)];

pub const KUBE_OVN_NAMES: [(&str, &str); 3] =
    [("key", "key"), ("cert", "cert"), ("cacert", "cacert")];
const CERT_MANAGER_NAMES: [(&str, &str); 3] = [
    ("tls.key", "key"),
    ("tls.crt", "cert"),
    ("ca.crt", "cacert"),
];

/// Creates a secret from the release's keys, and those too if they are missing.
pub fn create_secret(release: &Release, name: &str, files: &Names) -> Result<()> {
    let directory = release.plane.path(KEYS);
    if !directory.exists() {
        create_pki(&directory)?;
    }
    let flags = files
        .iter()
        .map(|(name, file)| format!("--from-file={name}={KEYS}/{file}"));
    let flags = Vec::from_iter(flags);
    let mut line = vec!["kubectl", "create", "secret", "generic", name];
    line.extend(flags.iter().map(String::as_str));
    release.plane.run(&line).map(drop)
}

#[test]
#[ignore = "needs a control plane: make kubernetes-test"]
fn server_uses_any_secret_with_either_names_and_upgrades_keep_it() -> Result<()> {
    with_masters(1, |release| {
        let one = nodes(&[0]);
        let check_served_with = |name: &str| {
            let template = release.pod_template()?;
            let mut volumes = template["spec"]["volumes"].as_array().into_iter().flatten();
            ensure!(
                volumes.any(|volume| volume["secret"]["secretName"] == json!(name)),
                "{template}"
            );
            release.wait_for_rollout(&[0])?;
            release.check_row(&[0])
        };

        // The secret is issued only after the installation.
        let notes = release.upgrade(&[&one, "--set=tls=true,tlsSecret=issued"])?;
        ensure!(notes.contains("The secret issued was not found"), "{notes}");
        create_secret(release, "issued", &CERT_MANAGER_NAMES)?;
        release.wait_for_rollout(&[0])?;
        release.write_row(&[0])?;
        release.upgrade(&[&one, "--reset-values"])?;
        check_served_with("issued")?;
        release
            .plane
            .run(&["kubectl", "delete", "deployment", "ovn-ic-server"])?;
        release.upgrade(&[&one, "--reset-values"])?;
        check_served_with("issued")?;

        create_secret(release, "no-ca", &CERT_MANAGER_NAMES[..2])?;
        release.check_rejected(
            &[&one, "--set=tlsSecret=no-ca"],
            "has neither cacert nor ca.crt",
        )?;

        // A server that took this ca.crt would not start.
        let mixed = [
            ("tls.key", "key"),
            ("tls.crt", "cert"),
            ("ca.crt", "key"),
            ("cacert", "cacert"),
        ];
        for (name, files) in [("mixed", &mixed[..]), ("plain", &KUBE_OVN_NAMES)] {
            create_secret(release, name, files)?;
            release.upgrade(&[&one, &format!("--set=tlsSecret={name}")])?;
            check_served_with(name)?;
        }
        Ok(())
    })
}
