//! `make dist` refuses a version that disagrees with that of `Cargo.toml`.

use std::fs;
use std::path::Path;
use std::process::{Command, Output};

use anyhow::{Context, Result, ensure};
use tempfile::TempDir;

const ROOT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../..");
const VERSION: &str = env!("CARGO_PKG_VERSION");
const PROGRAM: &str = env!("CARGO_BIN_EXE_ovn-ic-db");

/// A version that no release has.
const OTHER: &str = "0.0.9";

const PUBLISHER: &str = "docker/kubernetes/ovn-ic-db-publisher.yaml";

/// The scripts and the files that they read. Without the other files, a `make-dist.sh` that fails to refuse cannot
/// build anything.
const FILES: [&str; 20] = [
    "Cargo.lock",
    "Cargo.toml",
    "Dockerfile",
    "Makefile",
    "README.md",
    "UPGRADING.md",
    "compose.yaml",
    "crates/ovn-ic-db/Cargo.toml",
    "docker/compose.yaml",
    PUBLISHER,
    "docker/kubernetes/ovn-ic-db.yaml",
    "docs/user/install.md",
    "docs/user/kubernetes.md",
    "docs/user/upgrade.md",
    "fuzz/Cargo.lock",
    "packaging/chart/Chart.yaml",
    "packaging/chart/values.yaml",
    "packaging/check-version.sh",
    "packaging/deb/control",
    "packaging/make-dist.sh",
];

/// Returns a directory with links to [`FILES`].
fn linked_tree() -> Result<TempDir> {
    let tree = tempfile::tempdir()?;
    for file in FILES {
        let link = tree.path().join(file);
        fs::create_dir_all(link.parent().context(file)?)?;
        std::os::unix::fs::symlink(Path::new(ROOT).join(file), link)?;
    }
    Ok(tree)
}

/// Returns a tree in which the first `old` of one file is `new`.
fn edited_tree(file: &str, old: &str, new: &str) -> Result<TempDir> {
    let tree = linked_tree()?;
    let path = tree.path().join(file);
    let text = fs::read_to_string(&path)?;
    ensure!(text.contains(old), "{file} lacks {old}");
    // Writing through the link would change the repository.
    fs::remove_file(&path)?;
    fs::write(&path, text.replacen(old, new, 1))?;
    Ok(tree)
}

fn run(tree: &Path, script: &str, variables: &[(&str, &str)]) -> Result<Output> {
    let mut command = Command::new(tree.join("packaging").join(script));
    for name in ["IMAGE", "MAINTAINER", "PROGRAM", "RELEASE_TAG", "VERSION"] {
        command.env_remove(name);
    }
    Ok(command.envs(variables.iter().copied()).output()?)
}

/// Runs `make-dist.sh`, which must refuse before it builds. Returns the lines that name a disagreement.
fn disagreements(tree: &TempDir, variables: &[(&str, &str)]) -> Result<Vec<String>> {
    let output = run(tree.path(), "make-dist.sh", variables)?;
    let error = String::from_utf8(output.stderr)?;
    let mut lines: Vec<_> = error.lines().map(str::to_owned).collect();
    let last = lines.pop().unwrap_or_default();
    ensure!(last.contains("the versions disagree"), "{error}");
    ensure!(!output.status.success() && !tree.path().join("dist").exists());
    Ok(lines)
}

#[test]
fn repository_has_one_version() -> Result<()> {
    let (tag, revision) = (format!("v{VERSION}"), format!("{VERSION}-1"));
    let agreeing = [
        ("IMAGE", "registry.example:5000/ovn-ic-db"),
        ("PROGRAM", PROGRAM),
        ("RELEASE_TAG", &tag),
        ("VERSION", &revision),
    ];
    for variables in [&[][..], &agreeing] {
        let output = run(Path::new(ROOT), "check-version.sh", variables)?;
        let error = String::from_utf8(output.stderr)?;
        ensure!(output.status.success() && error.is_empty(), "{error}");
        ensure!(String::from_utf8(output.stdout)?.trim() == VERSION);
    }
    Ok(())
}

#[test]
fn file_with_another_version_is_refused_by_name() -> Result<()> {
    let locked = "name = \"ovsdb\"\nversion = \"";
    let label = "LABEL org.opencontainers.image.version=";
    let debian = VERSION.replace('-', "~");
    // Each case has a file, the text before its version, and that version.
    let replaced = [
        ("Cargo.lock", locked, VERSION),
        ("fuzz/Cargo.lock", locked, VERSION),
        ("packaging/chart/Chart.yaml", "\nversion: ", VERSION),
        ("packaging/chart/Chart.yaml", "\nappVersion: ", VERSION),
        ("packaging/chart/values.yaml", "ovn-ic-db:", "latest"),
        ("docker/kubernetes/ovn-ic-db.yaml", "ovn-ic-db:", "latest"),
        ("docker/kubernetes/ovn-ic-db.yaml", "release: \"", VERSION),
        (PUBLISHER, "image: ovn-ic-db:", VERSION),
        ("UPGRADING.md", "", VERSION),
        ("docs/user/install.md", "ovn-ic-db-server_", &debian),
        ("docs/user/install.md", "tar -xf ovn-ic-db-", VERSION),
        ("docs/user/kubernetes.md", "image=ovn-ic-db:", VERSION),
        ("docs/user/upgrade.md", "ovn-ic-db:", VERSION),
        ("compose.yaml", "IMAGE:-ovn-ic-db:", "latest"),
        ("docker/compose.yaml", "IMAGE:-ovn-ic-db:", "latest"),
        ("Makefile", "IMAGE ?= ovn-ic-db:", "latest"),
        ("packaging/deb/control", "Version: ", "@VERSION@"),
    ]
    .map(|(file, before, old)| (file, format!("{before}{old}"), format!("{before}{OTHER}")));
    let added = [
        ("Dockerfile", "EXPOSE", format!("{label}{OTHER}\nEXPOSE")),
        (
            "crates/ovn-ic-db/Cargo.toml",
            "version.workspace = true",
            format!("version = \"{OTHER}\""),
        ),
    ]
    .map(|(file, old, new)| (file, old.to_owned(), new));
    for (file, old, new) in replaced.into_iter().chain(added) {
        let lines = disagreements(&edited_tree(file, &old, &new)?, &[]).context(file)?;
        let is_named = |line: &str| line.starts_with(file) && line.contains(OTHER);
        ensure!(matches!(&lines[..], [line] if is_named(line)), "{lines:?}");
    }
    Ok(())
}

#[test]
fn variable_with_another_version_is_refused_by_name() -> Result<()> {
    for (name, value) in [
        ("IMAGE", format!("ovn-ic-db:{OTHER}")),
        ("RELEASE_TAG", format!("v{OTHER}")),
        ("VERSION", OTHER.to_owned()),
        ("VERSION", format!("{VERSION}1")),
    ] {
        let lines = disagreements(&linked_tree()?, &[(name, &value)]).context(name)?;
        let start = format!("{name} is {value},");
        ensure!(
            matches!(&lines[..], [line] if line.starts_with(&start)),
            "{lines:?}"
        );
    }
    Ok(())
}

#[test]
fn new_version_in_cargo_toml_names_all_that_is_left_to_change() -> Result<()> {
    let line = |version| format!("\nversion = \"{version}\"");
    let tree = edited_tree("Cargo.toml", &line(VERSION), &line(OTHER))?;
    let lines = disagreements(&tree, &[("PROGRAM", PROGRAM)])?;
    for place in [
        "Cargo.lock: ovn-ic-db",
        "fuzz/Cargo.lock: ovsdb",
        "packaging/chart/Chart.yaml: version",
        "packaging/chart/Chart.yaml: appVersion",
        &format!("PROGRAM={PROGRAM}: the program's version"),
    ] {
        let line = format!("{place} is {VERSION}, but Cargo.toml has version {OTHER}");
        ensure!(lines.contains(&line), "{line} is not in {lines:?}");
    }
    Ok(())
}

#[test]
fn release_without_a_maintainer_is_refused() -> Result<()> {
    let (tree, tag) = (linked_tree()?, format!("v{VERSION}"));
    // The workflow passes an empty value if the repository lacks the variable.
    let variables = [("RELEASE_TAG", tag.as_str()), ("MAINTAINER", "")];
    let output = run(tree.path(), "make-dist.sh", &variables)?;
    let error = String::from_utf8(output.stderr)?;
    ensure!(error.contains("set MAINTAINER"), "{error}");
    ensure!(!output.status.success() && !tree.path().join("dist").exists());
    Ok(())
}

#[test]
fn mention_of_a_past_release_is_no_disagreement() -> Result<()> {
    let heading = format!("Since {OTHER}, this works.\n\n## ");
    for file in ["UPGRADING.md", "docs/user/upgrade.md"] {
        let tree = edited_tree(file, "## ", &heading)?;
        let output = run(tree.path(), "check-version.sh", &[])?;
        ensure!(output.status.success(), "{output:?}");
    }
    Ok(())
}

#[test]
fn debian_version_of_a_release_candidate_has_a_tilde() -> Result<()> {
    let line = |version| format!("\nversion = \"{version}\"");
    let tree = edited_tree("Cargo.toml", &line(VERSION), &line("1.0.0-rc.1"))?;
    for (value, is_refused) in [
        ("1.0.0~rc.1", false),
        ("1.0.0~rc.1-2", false),
        ("1.0.0-rc.1", true),
    ] {
        let lines = disagreements(&tree, &[("VERSION", value)])?;
        let names = |place| lines.iter().any(|it| it.starts_with(place));
        ensure!(names("VERSION") == is_refused, "{value}: {lines:?}");
        ensure!(!names("packaging/deb/control"), "{lines:?}");
    }
    Ok(())
}

#[test]
fn version_that_cannot_be_found_is_refused() -> Result<()> {
    for (file, key) in [
        ("packaging/chart/Chart.yaml", "\nappVersion:"),
        ("packaging/chart/values.yaml", "\nimage:"),
    ] {
        let lines = disagreements(&edited_tree(file, key, "\nrenamed:")?, &[])?;
        ensure!(
            matches!(&lines[..], [line] if line.starts_with(file) && line.contains("is missing")),
            "{lines:?}"
        );
    }
    Ok(())
}
