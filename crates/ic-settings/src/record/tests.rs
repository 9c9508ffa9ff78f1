use super::*;

/// Returns the settings of a node. In both texts, a space separates the lines, and `#` begins a note.
fn config(file: &str, record: &str) -> Config {
    let parse =
        |text: &str| SettingsFile::parse(text.replace(' ', "\n").replace('#', "# ").as_bytes());
    Config {
        path: PACKAGE_FILE.into(),
        file: parse(file),
        record: SettingsRecord::parsed(parse(record)),
    }
}

fn words(values: &Values) -> String {
    Vec::from_iter(values.iter().map(|(name, value)| format!("{name}={value}"))).join(" ")
}

/// Returns the values that apply after a template without settings.
fn after_template(config: &Config) -> String {
    let file = SettingsFile::default();
    words(
        &Config {
            file,
            ..config.clone()
        }
        .values(),
    )
}

#[test]
fn record_supplies_only_what_the_file_has_lost() {
    const ADDRESS: &str = "OVN_IC_DB_LISTEN=::1";
    const NODE: &str = "NODE_IPS=::1 LOCAL_IP=::1";
    const TLS: &str = "ENABLE_SSL=true OVN_IC_DB_CA_CERT=/a OVN_IC_DB_PLAINTEXT=refuse";
    for (file, record, expected) in [
        ("", ADDRESS, ADDRESS),
        ("OVN_IC_DB_LISTEN=", ADDRESS, ADDRESS),
        ("OVN_IC_DB_LISTEN=::", ADDRESS, ""),
        ("#derived-listen=::1", ADDRESS, ""),
        ("#derived-listen=", ADDRESS, ""),
        ("#derived-nb-port=1", ADDRESS, ADDRESS),
        ("", "OVN_IC_DB_HTTP=0.0.0.0:1 LD_PRELOAD=/a", ""),
        ("OVN_IC_DB_DB_DIR=/a", "OVN_DBDIR=/b", ""),
        ("", "TS_NAME=", "TS_NAME="),
        ("TS_CIDR=10.0.0.0/24", "TS_NAME=", ""),
        ("ENABLE_SSL=", TLS, TLS),
        ("ENABLE_SSL=false", TLS, ""),
        ("ENABLE_SSL=false", "OVN_IC_DB_RAFT_TLS=true", ""),
        ("", "OVN_IC_DB_RAFT_TLS=false", "OVN_IC_DB_RAFT_TLS=false"),
        ("NODE_IPS=::1", "POD_IP=::1", "POD_IP=::1"),
        ("NODE_IPS=::1,::2", NODE, "LOCAL_IP=::1"),
        ("LOCAL_IP=::1", NODE, "NODE_IPS=::1"),
        ("POD_IP=::1", NODE, "NODE_IPS=::1"),
        ("", NODE, ""),
        ("", "POD_IP=::1", ADDRESS),
        ("OVN_IC_DB_LISTEN=::", "POD_IP=::1", ""),
        ("ENABLE_BIND_LOCAL_IP=false", "POD_IP=::1", ""),
        ("ENABLE_BIND_LOCAL_IP=true", "LOCAL_IP=::1", ADDRESS),
    ] {
        assert_eq!(
            words(&config(file, record).recorded()),
            expected,
            "{file} | {record}"
        );
    }
}

#[test]
fn set_and_unset_change_the_record_and_a_deleted_line_stays_deleted() {
    let mut node = config("", "OVN_DBDIR=/a OVN_IC_DB_LISTEN=::1");
    node.set("OVN_IC_DB_DB_DIR", "/b");
    node.set("ENABLE_SSL", "true");
    node.set("TS_NUM", "2");
    node.unset("OVN_IC_DB_LISTEN");
    assert_eq!(after_template(&node), "ENABLE_SSL=true OVN_DBDIR=/b");
    node.file.unset("ENABLE_SSL");
    assert_eq!(words(&node.values()), "OVN_IC_DB_DB_DIR=/b TS_NUM=2");
}

#[test]
fn address_that_stands_for_that_of_the_node_can_be_unset() {
    let mut node = config("", "NODE_IPS=::1 POD_IP=::1");
    assert_eq!(after_template(&node), "OVN_IC_DB_LISTEN=::1");
    node.unset(LISTEN);
    assert_eq!(after_template(&node), "ENABLE_BIND_LOCAL_IP=false");
}

#[test]
fn older_file_follows_the_record_only_if_that_has_followed_the_other_file() {
    for (changed, expected) in [(PACKAGE_FILE, "::1"), (DOCKER_FILE, "::")] {
        let older = config(
            "OVN_IC_DB_LISTEN=::1 #derived-listen=::1",
            "OVN_IC_DB_LISTEN=::1",
        );
        let mut newer = Config {
            path: changed.into(),
            ..older.clone()
        };
        newer.change(|it| it.set(LISTEN, "::"));
        let mut node = Config {
            record: newer.record,
            ..older
        };
        node.catch_up();
        assert_eq!(node.values()[LISTEN], expected, "{changed}");
    }
}

#[test]
fn start_updates_only_what_the_record_has() {
    let file = "OVN_IC_DB_LISTEN=::2 OVN_IC_DB_NB_PORT=1 #derived-sb-port=2 #derived-dbdir=/a";
    let mut node = config(
        file,
        "OVN_IC_DB_LISTEN=::1 OVN_IC_DB_SB_PORT=2 OVN_DBDIR=/a",
    );
    let before = node.file.clone();
    node.refresh_record();
    assert_eq!(after_template(&node), "OVN_IC_DB_LISTEN=::2");
    assert_eq!(node.file, before);
}

#[test]
fn start_forgets_a_deleted_line_until_it_is_written_again() {
    for (name, key) in notes() {
        let line = format!("{name}=1");
        for (file, is_recorded) in [(String::new(), true), (format!("#{key}="), false)] {
            let mut node = config(&file, &line);
            node.refresh_record();
            assert_eq!(node.has_recorded(name), is_recorded, "{name}: {file}");
            node.file.set(name, "2");
            node.refresh_record();
            assert_eq!(set_values(node.record.file().expect("a record"))[name], "2");
        }
    }
}

#[test]
fn rejected_settings_leave_the_record() {
    let mut node = config("", "OVN_IC_DB_LISTEN=::1");
    let before = node.values();
    node.set("OVN_IC_DB_LISTEN", "::");
    node.set("ENABLE_SSL", "true");
    node.set_all(&before);
    assert_eq!(after_template(&node), "OVN_IC_DB_LISTEN=::1");
}

#[test]
fn damaged_record_stops_only_a_node_that_may_need_it() {
    let error = config("TS_NUM=1", "nonsense")
        .check_syntax()
        .expect_err("a refusal");
    assert!(
        error
            .to_string()
            .starts_with(&format!("{RECORD_FILE}, line 1: ")),
        "{error}"
    );
    assert!(
        config("#derived-listen=::1", "nonsense")
            .check_syntax()
            .is_ok()
    );
}

#[test]
fn other_settings_file_has_no_record() {
    assert_eq!(
        SettingsRecord::of(Path::new("/etc/default/other")),
        SettingsRecord::NotApplicable
    );
}
