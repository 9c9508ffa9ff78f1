use super::*;

fn values(text: &str) -> Values {
    let text = text
        .replace("PLAINTEXT", PLAINTEXT)
        .replace("LISTEN", LISTEN);
    let pairs = text.split(' ').filter_map(|it| it.split_once('='));
    Values::from_iter(pairs.map(|(name, value)| (name.to_owned(), value.to_owned())))
}

/// Returns the rows of both databases. A target with the prefix `nb/` is only in the northbound one.
fn rows(words: &str) -> [PortRows; 2] {
    IcDatabase::BOTH.map(|database| {
        let words = words.replace("PORT", &database.default_port().to_string());
        let own = format!("{}/", database.short());
        let targets = words.split(' ').map(|it| it.trim_start_matches(&own));
        PortRows {
            database,
            targets: targets.map(str::to_owned).collect(),
            has_ssl_row: !words.contains("no-row"),
            member_address: Host::parse("10.0.0.9").filter(|_| words.contains("member")),
        }
    })
}

/// Applies the commands of a choice.
fn run(commands: &[String], values: &mut Values) {
    for command in commands {
        match Vec::from_iter(command.split(' '))[1..] {
            ["unset", name] => drop(values.remove(name)),
            ["set", assignment] => {
                let (name, value) = assignment.split_once('=').expect("an assignment");
                values.insert(name.to_owned(), value.to_owned());
            }
            _ => panic!("{command}"),
        }
    }
}

#[test]
fn each_loss_has_two_choices_that_end_the_refusal() {
    let (allow, both) = ("PLAINTEXT=allow", "PLAINTEXT=allow LISTEN=::");
    for (settings, targets, keeping, following) in [
        ("ENABLE_SSL=false", "pssl:PORT", allow, "unset ENABLE_SSL"),
        (
            "ENABLE_SSL=true",
            "pssl:1PORT no-row",
            allow,
            "set PLAINTEXT=refuse",
        ),
        ("ENABLE_SSL=true", "nb/pssl:PORT", allow, ""),
        ("ENABLE_SSL=true", "pssl:PORT ptcp:PORT:10.0.0.1", allow, ""),
        (
            "",
            "ptcp:PORT:10.0.0.1",
            "LISTEN=::",
            "set LISTEN=127.0.0.1",
        ),
        (
            "",
            "ptcp:PORT:db1 member",
            "LISTEN=::",
            "set LISTEN=127.0.0.1,10.0.0.9",
        ),
        ("", "nb/ptcp:PORT:10.0.0.1", "LISTEN=::", ""),
        (
            "",
            "pssl:1PORT ptcp:PORT:db1",
            "LISTEN=::",
            "set LISTEN=127.0.0.1",
        ),
        (allow, "pssl:PORT:10.0.0.1", "LISTEN=::", ""),
        (
            "ENABLE_SSL=true PLAINTEXT=refuse",
            "pssl:PORT:10.0.0.1",
            "LISTEN=::",
            "set LISTEN=127.0.0.1",
        ),
        (
            "ENABLE_SSL=false",
            "pssl:PORT:10.0.0.1",
            both,
            "unset ENABLE_SSL set LISTEN=127.0.0.1",
        ),
    ] {
        let (before, rows) = (values(settings), rows(targets));
        let found = Narrowing::of(&before, &before, &rows).expect(targets);
        let short = |text: String| {
            text.replace("OVN_IC_DB_", "")
                .replace("ovn-ic-db-node ", "")
        };
        assert_eq!(short(found.assignments()), keeping, "{targets}");
        let commands = found.following.unwrap_or_default();
        assert_eq!(short(commands.join(" ")), following, "{targets}");

        let mut after = before.clone();
        after.extend(values(keeping));
        assert!(Narrowing::of(&before, &after, &rows).is_none(), "{targets}");
        let mut after = before.clone();
        run(&commands, &mut after);
        let remains = Narrowing::of(&before, &after, &rows).is_some();
        assert!(
            Rules::of(&after).is_some() && remains == commands.is_empty(),
            "{targets}"
        );
    }
}

#[test]
fn upgrade_that_admits_the_same_clients_is_not_stopped() {
    let (off, on) = ("ENABLE_SSL=false", "ENABLE_SSL=true");
    let bound = "NODE_IPS=10.0.0.9 POD_IP=10.0.0.9";
    for (before, after, targets) in [
        (off, off, ""),
        (off, off, "pssl:PORT no-row"),
        (on, on, "pssl:PORT ptcp:PORT"),
        ("", "", "ptcp:PORT:[::] ptcp:1PORT:10.0.0.1"),
        ("", "", "pssl:PORT"),
        ("", "", "pssl:PORT:10.0.0.1 ptcp:PORT:127.0.0.1"),
        ("", on, "pssl:PORT:10.0.0.1"),
        ("ENABLE_SSL=true PLAINTEXT=refuse", on, "pssl:PORT"),
        ("LISTEN=10.0.0.1", "", "ptcp:PORT:10.0.0.1"),
        (bound, bound, "ptcp:PORT:10.0.0.1"),
    ] {
        let found = Narrowing::of(&values(before), &values(after), &rows(targets));
        assert!(found.is_none(), "{before} {targets}: {found:?}");
    }
}

#[test]
fn only_versions_before_0_11_have_the_earlier_defaults() {
    for version in ["0.10.0", "0.9.1-1", "ovn-ic-db 0.10.0 (93af6f2c)\n"] {
        assert!(has_earlier_defaults(version), "{version}");
    }
    for version in [
        "",
        "0.11.0~rc1",
        "ovn-ic-db 0.11.0",
        "1.2.0",
        "ovsdb-server 0.1.0",
    ] {
        assert!(!has_earlier_defaults(version), "{version}");
    }
}
