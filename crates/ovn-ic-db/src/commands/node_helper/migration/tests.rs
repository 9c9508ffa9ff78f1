use std::net::IpAddr;

use ic_schemas::IcDatabase;
use ic_settings::file::Values;
use ovsdb_net::address::Host;

use super::access::{Keys, Machine, OldServer};
use super::kube_ovn::{self, OldContainer};
use super::options::{Options, name_for};
use super::refusal;
use super::settings::{ENABLE_SSL, LISTEN, Migration, PLAINTEXT};
use super::sockets::{Reply, Socket};
use crate::commands::node_helper::edit;

/// A host with all addresses outside 10.9.0.0/16.
pub struct TestMachine;

impl Machine for TestMachine {
    fn resolve(&self, host: &Host) -> Option<IpAddr> {
        match host.to_string().as_str() {
            "here.test" => Some([10, 0, 0, 1].into()),
            "there.test" => Some([10, 9, 0, 2].into()),
            _ => host.ip(),
        }
    }

    fn has_address(&self, address: IpAddr) -> bool {
        !address.to_string().starts_with("10.9.")
    }

    fn is_same_file(&self, a: &str, b: &str) -> bool {
        a == b
    }

    fn can_load(&self, keys: &Keys) -> bool {
        keys.key != "/missing"
    }
}

fn values(text: &str) -> Values {
    let pairs = text.split(' ').filter_map(|it| it.split_once('='));
    pairs
        .map(|(name, value)| (name.to_owned(), value.to_owned()))
        .collect()
}

/// Returns a server with the words of a case that concern it.
pub fn server(database: IcDatabase, case: &str) -> OldServer {
    let case = name_for(database, case).replace("PORT", &database.default_port().to_string());
    let own = format!("{}/", database.short());
    let words = || case.split(' ').map(|it| it.trim_start_matches(&own));
    let members = words().filter_map(|it| it.strip_prefix("member:"));
    OldServer {
        database,
        has_rows: !words().any(|it| it == "damaged"),
        targets: words()
            .filter(|it| it.starts_with('p'))
            .map(str::to_owned)
            .collect(),
        ssl_row: words()
            .find_map(|it| it.strip_prefix("row:"))
            .map(|ca| Keys {
                key: "/k".to_owned(),
                certificate: "/c".to_owned(),
                ca: ca.to_owned(),
            }),
        is_plain_ovn: words().any(|it| it == "no-kube-ovn"),
        members: members
            .map(|it| format!("tcp:{it}:{}", database.default_port() + 2))
            .collect(),
    }
}

/// Returns a container of Kube-OVN with the words of a case that concern it.
fn container(case: &str) -> OldContainer {
    let value = |prefix: &str| {
        case.split(' ')
            .find_map(|it| it.strip_prefix(prefix))
            .map(str::to_owned)
    };
    let sockets = IcDatabase::BOTH.map(|database| {
        let own = format!("{}/", database.short());
        let socket = |word: &str| {
            let (reply, address) = word.trim_start_matches(&own).split_once('@')?;
            let reply = match reply {
                "answers" => Reply::Answer,
                "rejects" => Reply::Rejection,
                "silent" => Reply::Silence,
                _ => return None,
            };
            Some(Socket {
                address: address.parse().ok()?,
                reply,
            })
        };
        case.split(' ').filter_map(socket).collect()
    });
    OldContainer {
        variables: values(case),
        sockets,
        mount: value("mount:"),
        recorded: value("derived:"),
    }
}

/// Returns the added settings, or the refusal. Checks that each printed command leads to valid settings.
fn outcome(case: &str) -> String {
    let (case, present) = case.split_once(" with ").unwrap_or((case, ""));
    let case = case
        .replace("INSECURE", "--db-ic-DB-create-insecure-remote=yes")
        .replace(
            "KEYS",
            "--ovn-ic-DB-db-ssl-key=/k --ovn-ic-DB-db-ssl-cert=/c --ovn-ic-DB-db-ssl-ca-cert=/a",
        );
    let words = case.split(' ').filter(|it| it.starts_with('-'));
    let mut words =
        Vec::from_iter(words.flat_map(|word| IcDatabase::BOTH.map(|it| name_for(it, word))));
    words.dedup();
    let servers = IcDatabase::BOTH.map(|it| server(it, &case));
    let container = case.strip_prefix("SCRIPT").map(container);
    let options_with = |present: &Values| match &container {
        Some(container) => kube_ovn::options(container, &servers, present, &TestMachine),
        None => Options::parse(&format!("OVN_CTL_OPTS=\"{}\"", words.join(" "))),
    };
    let adopted = container.iter().flat_map(|it| it.variables.clone());
    let present = Values::from_iter(adopted.chain(values(present)));
    let options = options_with(&present);
    let migration = Migration::of(&servers, &options, &present, &TestMachine);
    if !migration.is_refused() {
        let added = migration
            .values
            .iter()
            .map(|(name, value)| format!("{name}={value}"));
        let warnings = match migration.warnings.join("; ") {
            none if none.is_empty() => "No warning".to_owned(),
            some => some,
        };
        return format!("starts: {}. {warnings}", Vec::from_iter(added).join(" "));
    }
    assert!(
        [LISTEN, PLAINTEXT, ENABLE_SSL]
            .iter()
            .all(|it| !migration.values.contains_key(*it))
    );
    let mut choices = Vec::new();
    let text = refusal::text(&migration);
    for command in text.split('`').skip(1).step_by(2) {
        let mut decided = present.clone();
        decided.extend(values(command));
        let options = options_with(&decided);
        let again = Migration::of(&servers, &options, &decided, &TestMachine);
        assert!(!again.is_refused(), "{case}: {command}");
        let all = Values::from_iter(again.values.into_iter().chain(decided.clone()));
        assert_eq!(edit::resolve(&all).err(), None, "{case}: {command}");
        choices.push(
            Vec::from_iter(
                [LISTEN, PLAINTEXT]
                    .iter()
                    .filter_map(|it| all.get(*it).cloned()),
            )
            .join(" "),
        );
    }
    format!("offers: {}. {text}", choices.join(" or "))
}

#[test]
fn old_access_is_reproduced_or_needs_a_decision() {
    let lines = include_str!("cases.txt").lines();
    let lines = Vec::from_iter(lines.filter(|it| !it.is_empty() && !it.starts_with('#')));
    let wrong = lines.chunks(2).filter_map(|pair| {
        let found = outcome(pair[0]).replace("OVN_IC_DB_", "");
        let is_right = pair[1].trim().split(" ... ").all(|it| found.contains(it));
        (!is_right).then(|| format!("{}\n    {found}\n", pair[0]))
    });
    let wrong = String::from_iter(wrong);
    assert!(wrong.is_empty(), "{wrong}");
}

#[test]
fn overrides_of_the_units_are_named() -> anyhow::Result<()> {
    let (server, service) = (
        "ovn-ovsdb-server-ic-nb.service.d/a.conf",
        "ovn-ic-db.service.d/a.conf",
    );
    let rpm = "Environment=OVN_RUNDIR=%t/ovn\nEnvironmentFile=-/etc/sysconfig/ovn\nExecStartPre=-/bin/chown -R ${A} ${B}\n\
        ExecStart=/scripts/ovn-ctl \\\n --ovn-user=${OVN_USER_ID} start_ic_ovsdb $OVN_IC_DB_OPTS";
    for (path, settings, expected) in [
        ("ovn-ic-db.service", rpm, ""),
        (
            "ovn-ic-db.service",
            "ExecStart=/usr/bin/ovn-ic-db run\nSlice=a",
            "",
        ),
        (service, "EnvironmentFile=/etc/ours", ""),
        (server, "LimitNOFILE=9\nEnvironment=TZ=UTC", ""),
        (server, "ConfigurationDirectory=ovn\nLogsDirectory=ovn", ""),
        (
            server,
            "ExecStart=\nExecStart=/scripts/ovn-ctl run_ic_nb_ovsdb $OVN_CTL_OPTS",
            "",
        ),
        (
            server,
            "ExecStart=/scripts/ovn-ctl run_ic_nb_ovsdb",
            "ExecStart",
        ),
        (
            server,
            "ExecStart = /scripts/ovn-ctl $OVN_CTL_OPTS \\\r\n --db-ic-nb-addr=::1",
            "ExecStart",
        ),
        (
            server,
            "ExecStart=/scripts/ovn-ctl $OVN_CTL_OPTS $MORE",
            "ExecStart",
        ),
        (server, "ExecStart=/bin/ovn-ctl $OVN_CTL_OPTS", "ExecStart"),
        (
            "mine.service",
            "ExecStart=/scripts/ovn-ctl start_ic_ovsdb $OVN_CTL_OPTS",
            "EnvironmentFile",
        ),
        (server, "ExecStartPost=/ovs-appctl", "ExecStartPost"),
        (server, "EnvironmentFile=", "EnvironmentFile"),
        (server, "EnvironmentFile=-/etc/site", "EnvironmentFile"),
        (server, "IPAddressDeny=any", "IPAddressDeny"),
        (
            "ovn-ovsdb-server-ic-sb.service",
            "ExecStart=/scripts/ovn-ctl $OVN_CTL_OPTS",
            "EnvironmentFile",
        ),
        (
            "ovn-ic-db.service.d/a.conf.old",
            "ExecStart=/mine",
            "ExecStart",
        ),
        (
            "mine.service",
            "ExecStart=/scripts/ovn-ctl start_ic_ovsdb",
            "ExecStart",
        ),
        (
            "ovn-db@ic_nb.service.d/a.conf",
            "Environment=ovn_ic_nb_opts=--db-ic-nb-port=1",
            "ovn_ic_nb_opts",
        ),
    ] {
        let root = tempfile::tempdir()?;
        let path = format!("etc/systemd/system/{path}");
        for (path, text) in [
            (
                path.as_str(),
                format!("[Unit]\nAfter=a\n[Service]\n{settings}"),
            ),
            (
                "etc/default/ovn-ic",
                "OVN_CTL_OPTS=--db-ic-nb-create-insecure-remote".to_owned(),
            ),
        ] {
            let path = root.path().join(path);
            std::fs::create_dir_all(ovsdb_file::parent_dir(&path))?;
            std::fs::write(path, text)?;
        }
        let mut script = std::process::Command::new("sh");
        let output = script
            .args(["-c", super::OLD_SETTINGS_SCRIPT, "sh"])
            .arg(root.path())
            .output()?;
        assert!(output.status.success(), "{output:?}");
        let found = String::from_iter(Options::parse(&String::from_utf8(output.stdout)?).unknown);
        let is_named = found.contains(&format!("{expected} in /{path}"));
        assert!(
            if expected.is_empty() {
                found.is_empty()
            } else {
                is_named
            },
            "{settings}: {found}"
        );
    }
    Ok(())
}
