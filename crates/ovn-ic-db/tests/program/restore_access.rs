//! Tests of what `ovn-ic-db restore` does to the rows `SSL` and `Connection`, and to a guard without rules.

use anyhow::{Result, ensure};
use serde_json::json;
use test_harness::fixtures::guard::{stored, visible_routes, with_withheld_route};
use test_harness::fixtures::tls_rows::with_tls_rows;
use test_harness::node::Node;
use test_harness::wait::eventually;

const DATABASES: [(&str, &str); 2] = [("nb", "IC_NB_Global"), ("sb", "IC_SB_Global")];

/// Replaces the rows of both databases by those of a host, or by none.
fn set_rows(node: &Node, host: Option<&str>) -> Result<()> {
    DATABASES.into_iter().try_for_each(|(db, global)| {
        let update = |row| json!({"op": "update", "table": global, "where": [], "row": row});
        let operations = match host {
            None => vec![update(json!({"connections": ["set", []], "ssl": ["set", []]}))],
            Some(host) => vec![
                json!({"op": "insert", "table": "Connection", "uuid-name": "c",
                    "row": {"target": format!("punix:{host}-{db}")}}),
                json!({"op": "insert", "table": "SSL", "uuid-name": "s", "row": {"private_key": host}}),
                update(json!({"connections": ["named-uuid", "c"], "ssl": ["named-uuid", "s"]})),
            ],
        };
        node.transact(db, &operations).map(drop)
    })
}

fn expect_rows(node: &Node, host: Option<&str>) -> Result<()> {
    for (db, _) in DATABASES {
        let target = host.map(|it| format!("punix:{it}-{db}"));
        assert_eq!(
            node.list(db, "Connection", "target")?,
            target.unwrap_or_default()
        );
        assert_eq!(
            node.list(db, "SSL", "private_key")?,
            host.unwrap_or_default()
        );
    }
    Ok(())
}

#[test]
fn only_a_server_that_started_empty_takes_the_rows_of_a_backup() -> Result<()> {
    let mut node = Node::started()?;
    node.cli().expect("backup without", 0, "")?;
    node.insert("sb", "IC_SB_Global", &json!({}))?;
    set_rows(&node, Some("old"))?;
    node.cli().expect("backup with", 0, "")?;
    for (live, backup) in [
        (Some("new"), "with"),
        (None, "with"),
        (Some("new"), "without"),
    ] {
        set_rows(&node, live)?;
        node.cli()
            .expect(&format!("restore {backup}"), 0, "SSL and Connection rows")?;
        expect_rows(&node, live)?;
    }

    let command = "ovn-ic-sbctl --no-leader-only set-connection punix:old-sb";
    node.cli().expect("restore --to files with", 0, command)?;
    for is_released in [false, true] {
        node.stop()?;
        node.lose_disk()?;
        node.start()?;
        if is_released {
            node.cli().wait("zone release", 0, "All zones are served")?;
        }
        let said = node.cli().expect("restore with", 0, "")?;
        assert_eq!(said.contains(command), !is_released, "{said}");
        expect_rows(&node, Some("old").filter(|_| !is_released))?;
    }
    Ok(())
}

#[test]
fn server_that_never_had_rules_takes_those_of_the_backup() -> Result<()> {
    let lost = with_withheld_route()?;
    lost.cli().expect("backup saved", 0, "")?;
    let restore = format!("restore {}", lost.path("saved").display());
    // Under these rules, the caller at the ports is a zone, which cannot restore a second database.
    for servers in ["", "$TCP"] {
        let empty = Node::started()?;
        let line = format!("{restore} {servers}");
        let said =
            empty
                .cli_with_ports()?
                .expect(&line, 0, "The guard has the rules of the backup")?;
        ensure!(!said.contains("publishes"), "{said}");
        assert_eq!(visible_routes(&empty)?, 2);
        eventually(|| {
            for (db, _) in DATABASES {
                ensure!(stored(&empty, db)? == stored(&lost, "sb")?);
            }
            Ok(())
        })?;

        empty.cli().expect("guard off", 0, "")?;
        empty
            .cli()
            .expect(&restore, 0, "The guard keeps its rules")?;
        assert_eq!(visible_routes(&empty)?, 3);
    }
    Ok(())
}

#[test]
fn restore_says_that_tls_rows_close_the_port_of_a_server_without_keys() -> Result<()> {
    let (old, nb, sb) = with_tls_rows(r#"{"target":"pssl:PORT"}"#)?;
    let mut old = old.set("OVN_IC_DB_PLAINTEXT", "allow");
    old.start()?;
    old.cli().expect("backup saved", 0, "")?;
    old.stop()?;
    let restore = format!("restore {}", old.path("saved").display());
    let ports = [format!("--nb-port={nb}"), format!("--sb-port={sb}")];
    let closes = format!("port {nb} closes");
    for (servers, plaintext, is_closed) in
        [("", "allow", false), ("", "", true), ("$TCP", "", true)]
    {
        let mut empty = Node::new()?
            .arguments(&["run", &ports[0], &ports[1]])
            .set("OVN_IC_DB_PLAINTEXT", plaintext);
        empty.start()?;
        let cli = empty.cli_with_ports()?;
        for flag in ["--dry-run", "--yes"] {
            let said = cli.expect(&format!("{restore} {servers} {flag}"), 0, "")?;
            let has_way_out = said.contains(&format!("set-connection ptcp:{nb}"));
            ensure!(
                [said.contains(&closes), has_way_out] == [is_closed; 2],
                "{said}"
            );
        }
        empty.cli().wait("health", is_closed.into(), "")?;
        empty.stop()?;
    }
    Ok(())
}
