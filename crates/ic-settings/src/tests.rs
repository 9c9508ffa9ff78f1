use std::ffi::OsString;

use super::*;
use crate::switches::Families;
use crate::variables::VARIABLES;

fn resolve(variables: &[(&str, &str)]) -> Result<Settings, String> {
    resolve_with(&RunFlags::default(), variables)
}

fn resolve_with(flags: &RunFlags, variables: &[(&str, &str)]) -> Result<Settings, String> {
    let environment = |name: &str| {
        let found = variables.iter().find(|(known, _)| *known == name);
        found.map(|(_, value)| OsString::from(value))
    };
    Settings::resolve(flags, &Environment::new(&environment)).map_err(|error| error.to_string())
}

fn one(name: &str, subnet: &str, explicit: bool) -> DesiredSwitches {
    DesiredSwitches::One {
        name: name.into(),
        subnet: subnet.into(),
        explicit,
    }
}

#[test]
fn empty_environment_selects_defaults() {
    let settings = resolve(&[]).expect("settings");
    assert_eq!((settings.nb_port, settings.sb_port), (6645, 6646));
    assert!(settings.listen.is_empty() && settings.warnings.is_empty());
    assert_eq!(settings.durability, SyncPolicy::Always);
    assert_eq!(settings.probe_interval, Some(Duration::from_secs(60)));
    assert_eq!(settings.http, None);
    assert_eq!(settings.log_level, LevelFilter::INFO);
    assert_eq!(settings.log_shape, Shape::Text);
    assert_eq!(settings.directories, DirectorySettings::default());
    let wanted = one("ts", "169.254.100.0/24", false);
    assert_eq!(settings.transit_switches, wanted);
    // Empty variables count as unset, except for TS_NAME.
    let empty: Vec<(&str, &str)> = VARIABLES
        .iter()
        .filter(|variable| variable.name != "TS_NAME")
        .map(|variable| (variable.name, ""))
        .collect();
    assert_eq!(resolve(&empty), Ok(settings));
}

#[test]
fn flags_take_precedence_over_variables() {
    let flags = RunFlags {
        nb_port: Some("0".into()),
        db_dir: Some("/flag".into()),
        listen: Some("127.0.0.1, [::1],fd00::1".into()),
        ..RunFlags::default()
    };
    let variables = [
        ("OVN_IC_DB_NB_PORT", "7000"),
        ("OVN_IC_DB_SB_PORT", "7001"),
        ("OVN_DBDIR", "/usual"),
        ("OVN_RUNDIR", "/usual"),
        ("OVN_IC_DB_RUN_DIR", "/own"),
        ("OVN_LOGDIR", "/usual"),
        ("OVN_IC_DB_PROBE_INTERVAL", "0"),
    ];
    let settings = resolve_with(&flags, &variables).expect("settings");
    assert_eq!((settings.nb_port, settings.sb_port), (0, 7001));
    assert_eq!(settings.directories.databases, Some("/flag".into()));
    assert_eq!(settings.directories.run, Some("/own".into()));
    assert_eq!(settings.directories.logs, Some("/usual".into()));
    assert_eq!(settings.listen.len(), 3);
    assert_eq!(settings.probe_interval, None);
}

#[test]
fn http_names_are_a_list() {
    let names =
        |value| resolve(&[("OVN_IC_DB_HTTP_NAMES", value)]).map(|settings| settings.http_names);
    assert_eq!(names(""), Ok(vec![]));
    let two = ["ic.example.org".to_owned(), "ic".to_owned()];
    assert_eq!(names("ic.example.org, ic"), Ok(two.to_vec()));
    assert!(names("http://ic").is_err() && names("ic:6649").is_err());
}

#[test]
fn http_address_is_parsed_and_off_by_default() {
    for (value, place) in [
        ("127.0.0.1:6649", Some(([127, 0, 0, 1], 6649).into())),
        (" [::1]:0 ", Some((std::net::Ipv6Addr::LOCALHOST, 0).into())),
        (
            "::1:6649",
            Some((std::net::Ipv6Addr::LOCALHOST, 6649).into()),
        ),
        ("", None),
    ] {
        let settings = resolve(&[("OVN_IC_DB_HTTP", value)]).expect("settings");
        assert_eq!(settings.http, place, "{value}");
    }
    let flags = RunFlags {
        http: Some(String::new()),
        ..RunFlags::default()
    };
    let settings = resolve_with(&flags, &[("OVN_IC_DB_HTTP", "127.0.0.1:6649")]);
    assert_eq!(
        settings.expect("settings").http,
        None,
        "an empty flag disables it"
    );
}

#[test]
fn transit_switches_follow_variables() {
    let number = |count, families| DesiredSwitches::Number { count, families };
    type Case<'a> = (&'a [(&'a str, &'a str)], DesiredSwitches);
    let cases: &[Case<'_>] = &[
        (&[("TS_NAME", "")], DesiredSwitches::Nothing),
        (&[("TS_NAME", "x")], one("x", "169.254.100.0/24", false)),
        (
            &[("PROTOCOL", "ipv6")],
            one("ts", "fe80:a9fe:64::/112", false),
        ),
        (
            &[("PROTOCOL", "dual")],
            one("ts", "169.254.100.0/24,fe80:a9fe:64::/112", false),
        ),
        (
            &[("TS_CIDR", "10.0.0.0/24")],
            one("ts", "10.0.0.0/24", true),
        ),
        (
            &[("TS_CIDR", "10.0.0.0/24 , fd00::/64 "), ("TS_NAME", "a\n")],
            one("a", "10.0.0.0/24,fd00::/64", true),
        ),
        (&[("TS_NUM", "3")], number(3, Families::V4)),
        (
            &[("TS_NUM", "3"), ("POD_IPS", "fd00::1")],
            number(3, Families::V6),
        ),
        (
            &[("TS_NUM", "0"), ("POD_IPS", "10.0.0.1,fd00::1")],
            number(0, Families::Dual),
        ),
        (
            &[("TS_NUM", "3"), ("ENABLE_OVN_LEADER_CHECK", "false")],
            one("ts", "169.254.100.0/24", false),
        ),
    ];
    for (variables, wanted) in cases {
        let settings = resolve(variables).expect("settings");
        assert_eq!(&settings.transit_switches, wanted, "{variables:?}");
    }
}

#[test]
fn booleans_have_many_spellings() {
    for (value, on) in [
        ("true", true),
        ("Yes", true),
        ("ON", true),
        ("1", true),
        ("False", false),
        ("no", false),
        ("Off\r", false),
        ("0", false),
    ] {
        let settings = resolve(&[("ENABLE_SSL", value)]).expect("settings");
        assert_eq!(settings.tls.is_some(), on, "{value}");
    }
}

#[test]
fn localhost_is_the_loopback_address() {
    let http = |value| resolve(&[("OVN_IC_DB_HTTP", value)]).map(|it| it.http);
    assert_eq!(http("LocalHost:6649"), Ok("127.0.0.1:6649".parse().ok()));
    let listen = |value| resolve(&[("OVN_IC_DB_LISTEN", value)]).expect(value).listen;
    assert_eq!(listen("localhost"), listen("127.0.0.1"));
}

#[test]
fn false_counts_as_off() {
    for value in ["off", "false", "False", " \"FALSE\"\r"] {
        let variables = [("OVN_IC_DB_HTTP", value), ("OVN_IC_DB_LOG_LEVEL", value)];
        let settings = resolve(&variables).expect(value);
        assert_eq!(
            (settings.http, settings.log_level),
            (None, LevelFilter::OFF)
        );
    }
}

#[test]
fn errors_name_variable_and_value() {
    for (name, value) in [
        ("OVN_IC_DB_NB_PORT", "65536"),
        ("OVN_IC_DB_NB_PORT", "6646"),
        ("OVN_IC_DB_SB_PORT", "-1"),
        ("OVN_IC_DB_LISTEN", "host:6645"),
        ("OVN_IC_DB_LISTEN", "10.0.0.256"),
        ("OVN_IC_DB_LISTEN", "rows,10.0.0.1"),
        ("OVN_IC_DB_DURABLE", "never"),
        ("OVN_IC_DB_LOG_LEVEL", "loud"),
        ("OVN_IC_DB_LOG_LEVEL", "true"),
        ("OVN_IC_DB_HTTP", "true"),
        ("OVN_IC_DB_HTTP", "6649"),
        ("OVN_IC_DB_HTTP", "fd00::1"),
        ("OVN_IC_DB_HTTP", "db1:6649"),
        ("OVN_IC_DB_HTTP", "127.0.0.1:65536"),
        ("OVN_IC_DB_LOG_FORMAT", "xml"),
        ("OVN_IC_DB_PROBE_INTERVAL", "5s"),
        ("OVN_LEADER_PROBE_INTERVAL", "0"),
        ("TS_NUM", "157"),
        ("TS_CIDR", "10.0.0.0/33"),
        ("TS_CIDR", "10.0.0.0/8,10.1.0.0/16"),
        ("PROTOCOL", "ipx"),
        ("ENABLE_SSL", "perhaps"),
        ("ENABLE_BIND_LOCAL_IP", "2"),
        ("TS_NAME", "a\u{9b}b"),
        ("TS_NAME", "ts # the first"),
    ] {
        let error = resolve(&[(name, value)]).expect_err(name);
        let value = value.replace('\u{9b}', "\\u{9b}");
        let names_it = error.starts_with(&format!("{name}={value}: "));
        assert!(names_it || value == "6646", "{error}");
    }
}

#[test]
fn rows_leave_the_server_no_address_of_its_own() {
    let member = [("NODE_IPS", "10.0.0.1"), ("POD_IP", "10.0.0.1")];
    for value in ["rows", "Rows", " 'ROWS'\r", "rows,"] {
        let settings = resolve(&[("OVN_IC_DB_LISTEN", value), member[0], member[1]]).expect(value);
        assert!(settings.listens_by_rows, "{value}");
        assert!(settings.listen.is_empty() && settings.listen_hosts.is_empty());
        let plan = settings.port_plan(IcDatabase::Northbound);
        assert!(plan.addresses.is_empty() && !settings.is_listen_set());
    }
    let named = resolve(&[("OVN_IC_DB_LISTEN", "rows.test")]).expect("a name");
    assert!(!named.listens_by_rows && named.is_listen_set());
}
