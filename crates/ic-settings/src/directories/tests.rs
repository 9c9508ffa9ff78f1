use super::*;

fn empty_environment() -> Environment<'static> {
    Environment::new(&|_: &str| None)
}

#[test]
fn directory_with_suspicious_name_is_not_created() {
    let root = tempfile::tempdir().expect("a directory");
    for (name, words) in [("db # the databases", "a comment"), ("$HOME", "by a shell")] {
        let directory = root.path().join(name);
        let named = DirectorySettings {
            databases: Some(directory.clone()),
            run: Some(root.path().join("r")),
            logs: Some(root.path().join("l")),
        };
        let error = Directories::find(&named, &empty_environment())
            .expect_err(name)
            .to_string();
        assert!(error.contains(words) && !directory.exists(), "{error}");
        // An existing directory may have any name.
        fs::create_dir(&directory).expect("made");
        assert!(Directories::find(&named, &empty_environment()).is_ok());
    }
}

#[test]
fn default_directories_are_created() {
    let root = tempfile::tempdir().expect("a directory");
    let found = Directories::find_under(
        root.path(),
        &DirectorySettings::default(),
        &empty_environment(),
    )
    .expect("found");
    assert_eq!(found.databases, root.path().join("etc/ovn"));
    assert_eq!(
        found.socket(IcDatabase::Northbound),
        root.path().join("var/run/ovn/ovn_ic_nb_db.sock")
    );
    assert_eq!(
        found.log(IcDatabase::Southbound),
        root.path().join("var/log/ovn/ovsdb-server-ic-sb.log")
    );
    assert!(found.notes.is_empty());
}

#[test]
fn configured_directories_are_created() {
    let root = tempfile::tempdir().expect("a directory");
    let named = DirectorySettings {
        databases: Some(root.path().join("a/b")),
        run: Some(root.path().join("r")),
        logs: Some(root.path().join("l")),
    };
    let found = Directories::find(&named, &empty_environment()).expect("found");
    assert_eq!(
        found.database(IcDatabase::Northbound),
        root.path().join("a/b/ovn_ic_nb_db.db")
    );
    assert!(root.path().join("a/b").is_dir());
}

#[test]
fn xdg_directories_replace_unavailable_defaults() {
    let home = tempfile::tempdir().expect("a directory");
    // Not even root can create directories there.
    let root = Path::new("/proc/self");
    let base = home.path().as_os_str().to_owned();
    let environment = |name: &str| name.starts_with("XDG_").then(|| base.clone());
    let environment = Environment::new(&environment);
    let found =
        Directories::find_under(root, &DirectorySettings::default(), &environment).expect("found");
    assert_eq!(found.databases, home.path().join("ovn-ic-db"));
    assert_eq!(found.notes.len(), 3);
    assert!(found.notes[0].contains("etc/ovn"), "{:?}", found.notes);
}

#[test]
fn unusable_default_is_an_error() {
    let root = tempfile::tempdir().expect("a directory");
    let base = root.path().join("own").into_os_string();
    let environment = |name: &str| name.starts_with("XDG_").then(|| base.clone());
    let refused = |words: &str| {
        let environment = Environment::new(&environment);
        let found =
            Directories::find_under(root.path(), &DirectorySettings::default(), &environment);
        let text = found.expect_err("refused").to_string();
        assert!(text.contains(words) && text.contains("OVN_DBDIR"), "{text}");
        assert!(!Path::new(&base).exists());
    };
    fs::create_dir(root.path().join("etc")).expect("made");
    let default = root.path().join("etc/ovn");
    std::os::unix::fs::symlink("/nowhere/disk", &default).expect("a link");
    refused("it is a link to /nowhere/disk, which does not exist");
    fs::remove_file(&default).expect("removed");
    fs::write(&default, "").expect("written");
    refused("File exists");
    // A path that cannot be accessed.
    fs::remove_dir_all(root.path().join("etc")).expect("removed");
    fs::write(root.path().join("etc"), "").expect("written");
    refused("Not a directory");
}

#[test]
fn error_for_read_only_directory_names_settings() {
    // Read-only even for root.
    let named = DirectorySettings {
        databases: Some("/proc/self".into()),
        ..DirectorySettings::default()
    };
    let error = Directories::find(&named, &empty_environment()).expect_err("refused");
    let text = error.to_string();
    assert!(
        text.contains("/proc/self") && text.contains("--db-dir") && text.contains("OVN_DBDIR"),
        "{text}"
    );
}

#[test]
fn commands_use_the_fallback_only_if_it_alone_exists() {
    let root = tempfile::tempdir().expect("a directory");
    let [default, fallback] = ["default", "fallback"].map(|name| root.path().join(name));
    let used = || used_directory(default.clone(), fallback.clone());
    assert_eq!(used(), default);
    for directory in [&fallback, &default] {
        fs::create_dir(directory).expect("made");
        assert_eq!(used(), *directory);
    }
}
