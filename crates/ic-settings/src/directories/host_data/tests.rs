use std::fs;
use std::process::Command;
use std::time::Duration;

use super::*;

/// Returns a host for words such as `lib/nb@5`, which is a file with its date, and `chosen`, `cluster` or `served`.
fn host(words: &str) -> Host {
    let file = |word: &str| {
        let ((directory, name), date) = word
            .split_once('@')
            .and_then(|(path, date)| Some((path.split_once('/')?, date.parse().ok()?)))?;
        let directory = match directory {
            "etc" => DEFAULT_DIRECTORY,
            "lib" => OTHER_DIRECTORIES[0],
            "local" => OTHER_DIRECTORIES[1],
            _ => "/srv",
        };
        let name = match name {
            "nb" => "ovn_ic_nb_db.db",
            "sb" => "ovn_ic_sb_db.db",
            "zones" => "ovn_ic_zones.json",
            other => other,
        };
        Some(HostFile {
            path: Path::new(directory).join(name),
            modified: SystemTime::UNIX_EPOCH + Duration::from_secs(date),
            id: (0, 0),
        })
    };
    let chosen = words.split(' ').find_map(|it| it.strip_prefix("chosen="));
    let directory = Path::new(chosen.unwrap_or(DEFAULT_DIRECTORY));
    Host {
        files: HostFiles::new(directory, words.split(' ').filter_map(file).collect()),
        is_chosen: chosen.is_some(),
        is_cluster: words.contains("cluster"),
        is_served: words.contains("served"),
    }
}

fn conflict(words: &str) -> Conflict {
    host(words).conflict().expect(words)
}

#[test]
fn files_decide_who_may_start_the_server() {
    // The columns are for the server, `ovn-ic-db-node` and an installer.
    const START: &str = "start start start";
    const REFUSE: &str = "refuse refuse refuse";
    const ONLY_SERVER: &str = "warn refuse refuse";
    const NO_INSTALLER: &str = "start warn refuse";
    for (words, expected) in [
        // The directory was never used.
        ("", START),
        ("etc/ovn-ic-db.env@1 lib/ovnnb_db.db@1", START),
        ("lib/ovn_ic_nb_db.db.backup1@1 lib/zones@1", START),
        ("lib/nb@0", REFUSE),
        ("local/sb@1", REFUSE),
        ("etc/ovn_ic_nb.db@1", REFUSE),
        ("lib/ovn-ic-sb.db@1", REFUSE),
        ("local/ovn_ic.db@1", REFUSE),
        ("etc/ovn_ic_nb_db.db.backup1@9 lib/nb@1", REFUSE),
        ("etc/ovn_ic_zones.json.new@9 lib/nb@1", REFUSE),
        ("lib/nb@1 served", REFUSE),
        // The directory has only auxiliary files.
        ("etc/zones@5 lib/nb@4 lib/sb@5", START),
        ("etc/zones@5 lib/nb@4 lib/sb@6", REFUSE),
        ("etc/zones@5 etc/aside-1@7 local/nb@6", START),
        ("etc/ovn_ic_events.jsonl@5 local/nb@6", REFUSE),
        ("etc/zones@5 etc/ovn_ic_nb.db@9", START),
        // The directory has databases.
        ("etc/nb@3 etc/sb@5 lib/nb@4 lib/sb@5", START),
        ("etc/nb@3 etc/sb@5 lib/nb@6", ONLY_SERVER),
        ("etc/nb@3 etc/sb@5 etc/zones@9 local/sb@6", ONLY_SERVER),
        ("etc/nb@3 etc/sb@5 lib/nb@6 served", START),
        ("etc/nb@3 etc/sb@5 lib/ovn_ic_nb.db@6", START),
        ("etc/nb@5 lib/nb@1 lib/sb@1", START),
        ("etc/sb@5 lib/nb@1 lib/sb@5", ONLY_SERVER),
        ("etc/sb@5 etc/zones@5 lib/nb@1", START),
        // A setting names the directory.
        ("chosen=/etc/ovn", START),
        ("chosen=/etc/ovn lib/nb@1", REFUSE),
        ("chosen=/etc//ovn/. local/sb@1", REFUSE),
        ("chosen=/etc/ovn etc/ovn_ic_nb.db@1", REFUSE),
        ("chosen=/etc/ovn etc/zones@1 lib/nb@2", REFUSE),
        ("chosen=/etc/ovn etc/aside-1@3 lib/nb@2", START),
        ("chosen=/etc/ovn/ etc/nb@1 lib/nb@2", NO_INSTALLER),
        ("chosen=/srv lib/nb@1", NO_INSTALLER),
        ("chosen=/srv srv/zones@1 lib/nb@2", START),
        ("chosen=/srv srv/nb@1 lib/nb@2", START),
        ("chosen=/var/lib/ovn lib/nb@1 local/nb@2", START),
        // The files that a migration has left behind never replace those that the server has used since.
        ("chosen=/var/lib/ovn lib/nb@1 etc/nb@2 etc/zones@1", REFUSE),
        ("chosen=/var/lib/ovn lib/nb@2 etc/nb@2 etc/zones@3", START),
        ("chosen=/var/lib/ovn lib/nb@1 etc/nb@2", START),
        (
            "chosen=/var/lib/ovn lib/nb@1 lib/zones@1 etc/nb@2 etc/zones@2",
            START,
        ),
        ("chosen=/var/lib/ovn etc/nb@2 etc/zones@2", START),
    ] {
        let decide = |starter| match host(words).decide(starter) {
            Decision::Start => "start",
            Decision::Warn(_) => "warn",
            Decision::Refuse(_) => "refuse",
        };
        let actual = [Starter::Server, Starter::Operator, Starter::Installer].map(decide);
        assert_eq!(actual.join(" "), expected, "{words}");
    }
}

#[test]
fn first_start_refuses_beside_a_missing_database_under_another_name() {
    for (words, is_refused) in [
        ("etc/north.db@1 etc/south.db@1", true),
        ("chosen=/srv srv/north.db@1", true),
        ("chosen=/srv srv/north.db@1 served cluster", true),
        ("chosen=/srv srv/nb@2 srv/south.db@1", true),
        ("chosen=/srv srv/nb@1 srv/north.db@2", false),
        ("chosen=/srv srv/nb@1 srv/sb@1 srv/south.db@2", false),
        // A zone has these, whatever their names are.
        ("chosen=/srv srv/zone.db@1", false),
        ("etc/ovn-ic-zone.db@1", false),
        ("chosen=/srv srv/north.db.backup1.0.0-1@1", false),
        ("chosen=/srv srv/north.db@2 srv/zones@1", false),
        ("chosen=/srv srv/north.db@2 srv/aside-1@1", false),
        ("chosen=/srv lib/north.db@1", false),
    ] {
        let mut host = host(words);
        host.files.schema_name = |path| {
            let name = match path.to_str()? {
                it if it.contains("north") => "OVN_IC_Northbound",
                it if it.contains("south") => "OVN_IC_Southbound",
                _ => "OVN_Northbound",
            };
            Some(name.to_owned())
        };
        for starter in [Starter::Server, Starter::Operator, Starter::Installer] {
            match host.decide(starter) {
                Decision::Refuse(it) if is_refused => {
                    assert!(it.to_string().contains("`mv --no-clobber "), "{it}");
                }
                Decision::Start if !is_refused => {}
                other => panic!("{words}: {other:?}"),
            }
        }
    }
}

#[test]
fn only_the_plain_databases_of_a_package_are_served_in_place() {
    for (words, expected) in [
        ("lib/nb@1 lib/sb@1", true),
        ("lib/nb@2 lib/ovn_ic_nb_copy.db@3 local/nb@1", true),
        ("lib/nb@1 local/nb@2", false),
        ("lib/ovn_ic_nb.db@1", false),
        ("lib/ovn_ic.db@1", false),
        ("chosen=/srv lib/nb@1", false),
        ("chosen=/etc/ovn lib/nb@1", false),
        ("lib/nb@2 etc/zones@1", false),
    ] {
        let text = conflict(words).to_string();
        assert_eq!(text.contains("serves /var/lib/ovn"), expected, "{words}");
        assert!(!expected || !text.contains("`cp"), "{text}");
    }
}

#[test]
fn message_has_the_dates_and_first_warns_a_member() {
    let text = conflict("etc/nb@1 lib/nb@0 lib/sb@60 local/sb@1 cluster").to_string();
    let mut rest = &text[..];
    for part in [
        "\n  /var/lib/ovn/ovn_ic_sb_db.db (1970-01-01 00:01:00 UTC)\n",
        "\n  /etc/ovn/ovn_ic_nb_db.db (1970",
        "does not prove later data",
        "\n  `ovn-ic-db check /var/lib/ovn/ovn_ic_nb_db.db /var/lib/ovn/ovn_ic_sb_db.db /etc/ovn/ovn_ic_nb_db.db`\n",
        "Do not copy",
        "`cp --backup=numbered -p /var/lib/ovn/ovn_ic_nb_db.db /var/lib/ovn/ovn_ic_sb_db.db /etc/ovn/`",
        "mv --backup=numbered",
    ] {
        rest = rest.split_once(part).expect(&text).1;
    }
    assert!(!text.contains("/usr/local"), "{text}");
    assert!(!conflict("lib/nb@1").to_string().contains("quorum"));
    assert!(!conflict("lib/ovn_ic.db@1").to_string().contains("`cp"));
}

/// Returns a host with the files below `root`, listed as `ovn-ic-db-node` does.
fn listed(root: &Path) -> Host {
    let mut find = Command::new("find");
    let directories = ["/etc/ovn", OTHER_DIRECTORIES[0], OTHER_DIRECTORIES[1]];
    find.args(directories.map(|it| root.join(&it[1..])));
    find.args(["-mindepth", "1", "-printf", r"%D %i %T@ %p\0"]);
    let mut files = HostFiles::new(&root.join("etc/ovn"), Vec::new());
    files.has_directory = files.directory.exists();
    let listing = find.output().expect("find").stdout;
    files.add_listing(&listing).expect("a listing");
    Host { files, ..host("") }
}

#[test]
fn each_printed_command_ends_the_refusal() {
    for words in [
        "lib/nb@1 lib/sb@2 local/nb@3 local/sb@1",
        "etc/ovn_ic_nb.db@1 etc/ovn-ic'$x'south.db@2 etc/ovn_ic.db@3",
        "etc/zones@1 lib/nb@2 local/nb@3",
        "etc/nb@2 etc/sb@2 lib/nb@1 lib/sb@3 local/nb@4",
        "etc/sb@5 lib/nb@1 lib/sb@5",
    ] {
        for verb in ["cp ", "mv "] {
            let root = tempfile::Builder::new().prefix("a b").tempdir();
            let root = root.expect("a directory");
            let all = host(words).files;
            for file in all.possible_databases().chain(all.auxiliary_files()) {
                let path = root.path().join(file.path.strip_prefix("/").expect("root"));
                fs::create_dir_all(path.parent().expect("a parent")).expect("made");
                let created = fs::File::create(path).expect("a file");
                let fraction = Duration::from_nanos(123_456_789);
                created.set_modified(file.modified + fraction).expect("set");
            }
            let before = listed(root.path());
            let text = before.conflict().expect(words).to_string();
            let command = text.split('`').find(|it| it.contains(verb)).expect(&text);
            let mut bash = Command::new("bash");
            bash.args(["-ec", &command.replace("/var/backups", "backups")]);
            assert!(bash.current_dir(&root).status().expect("bash").success());
            let after = listed(root.path());
            assert!(after.conflict().is_none(), "{command}: {after:?}");
            let has_northbound = after.files.directory.join("ovn_ic_nb_db.db").exists();
            assert!(has_northbound || verb == "mv ", "{command}");
        }
    }
}

#[test]
fn listed_file_equals_the_one_that_is_read() {
    let root = tempfile::tempdir().expect("a directory");
    let path = root.path().join("etc/ovn/ovn_ic_nb_db.db");
    fs::create_dir_all(root.path().join("etc/ovn")).expect("made");
    fs::write(&path, "").expect("written");
    let mut files = HostFiles::read(&root.path().join("etc/ovn"));
    let read = files.get(&path).expect("the file");
    assert_eq!(listed(root.path()).files.get(&path), Some(read));
    assert!(files.add_listing(b"1 2 soon /a\0").is_err());
}
