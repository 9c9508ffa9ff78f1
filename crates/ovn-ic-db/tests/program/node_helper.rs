//! What the helper of `ovn-ic-db-node` finds out about a server and its files.

use anyhow::{Result, ensure};
use serde_json::{Value, json};
use test_harness::node::Node;
use test_harness::wait::eventually;

use crate::cluster_commands::{LONG_TIMER, start_three};

const ROLL_BACK: &str =
    "node-helper file roll-back 'can-unblock=operators installed=package' '' </dev/null";

fn helper(node: &Node, words: &str) -> Result<String> {
    std::fs::write(node.path("file"), "OVN_DBDIR=db\nOVN_RUNDIR=run\n")?;
    let line = format!("ovn-ic-db node-helper file {words} </dev/null");
    let (status, said) = node.cli().shell(&line)?;
    ensure!(status == 0, "{said}");
    Ok(said)
}

/// After a failed upgrade of the package, the script compares the output of two versions.
#[test]
fn output_of_formats_never_changes() -> Result<()> {
    let mut node = Node::new()?.set("OVN_IC_DB_SCHEMA", "22.09");
    let expected = "OVN_IC_Northbound standalone 1.0.0 \"45589876 3383\"\n\
        OVN_IC_Southbound standalone 1.1.0 \"2309827842 6784\"\n";
    node.start()?;
    assert_eq!(helper(&node, "formats")?, expected);
    node.stop()?;
    let mut node = node.single_member()?;
    node.start()?;
    node.cli().wait("health", 0, "leader")?;
    assert_eq!(
        helper(&node, "formats")?,
        expected.replace("standalone", "clustered")
    );
    Ok(())
}

#[test]
fn script_that_lacks_a_step_gets_no_plan() -> Result<()> {
    let node = Node::new()?;
    for facts in ["installed=package", "'can-unblock installed=package'"] {
        let line = format!("node-helper file roll-back {facts} '' </dev/null");
        node.cli().expect(&line, 1, "different versions")?;
    }
    Ok(())
}

/// Asks for the steps back to a service, and checks the exit status and a part of the output.
fn roll_back(node: &Node, status: i32, part: &str) -> Result<()> {
    std::fs::write(node.path("file"), "OVN_DBDIR=db\nOVN_RUNDIR=run\n")?;
    node.cli().expect(ROLL_BACK, status, part).map(drop)
}

/// Adds a zone's port on a switch that the northbound database lacks.
fn add_port(node: &Node, switch: &str, key: u16, has_datapath: bool) -> Result<()> {
    let port = json!({"logical_port": switch, "transit_switch": switch, "tunnel_key": 1,
        "availability_zone": ["named-uuid", "z"]});
    let datapath = json!({"transit_switch": switch, "tunnel_key": key});
    let rows = [
        json!({"op": "insert", "table": "Availability_Zone", "uuid-name": "z", "row": {"name": switch}}),
        json!({"op": "insert", "table": "Port_Binding", "row": port}),
        json!({"op": "insert", "table": "Datapath_Binding", "row": datapath}),
    ];
    let rows = &rows[..2 + usize::from(has_datapath)];
    node.client("sb")?.transact("OVN_IC_Southbound", rows)?;
    Ok(())
}

#[test]
fn rollback_is_refused_while_a_loss_is_known() -> Result<()> {
    // The key of a backup leads to no refusal, whichever databases this machine has in /var/lib/ovn.
    let mut node = Node::started()?;
    node.cli().expect("backup saved", 0, "")?;
    node.stop()?;
    node.lose_disk()?;
    node.cli().expect("restore --to db saved", 0, "")?;
    node.start()?;
    add_port(&node, "departed", 1, false)?;
    roll_back(&node, 0, "confirm")?;
    node.stop()?;
    roll_back(&node, 0, "confirm")?;

    node.start()?;
    add_port(&node, "blue", 2, true)?;
    eventually(|| roll_back(&node, 1, "ts-add blue"))?;
    node.stop()?;
    roll_back(&node, 1, "lacks the transit switch blue,")?;
    roll_back(&node, 1, "If no server can run")?;
    node.start()?;
    node.cli()
        .wait("zone release --yes", 0, "All zones are served")?;
    eventually(|| roll_back(&node, 0, "confirm"))?;

    // With an incomplete last record, or without the file, the next start would hold the zones.
    node.stop()?;
    let torn = std::fs::read_to_string(node.file("nb"))? + "OVSDB JS";
    std::fs::write(node.file("nb"), torn)?;
    roll_back(&node, 1, "ts-add blue")?;
    std::fs::remove_file(node.file("nb"))?;
    roll_back(&node, 1, "ts-add blue")
}

#[test]
fn stopped_member_asks_the_others_before_a_rollback() -> Result<()> {
    let mut cluster = start_three(LONG_TIMER)?;
    let port = cluster.node(2).port("sb")?;
    cluster.node_mut(2).stop()?;
    let stopped = cluster.node(2);
    let settings = format!("OVN_DBDIR=db\nOVN_RUNDIR=run\nOVN_IC_DB_SB_PORT={port}\n");
    std::fs::write(stopped.path("file"), settings)?;
    add_port(cluster.node(0), "blue", 1, true)?;
    let refusal = "lacks the transit switch blue,";
    eventually(|| stopped.cli().expect(ROLL_BACK, 1, refusal))?;
    cluster.node(0).add_switch("blue")?;
    eventually(|| stopped.cli().expect(ROLL_BACK, 0, "confirm")).map(drop)
}

#[test]
fn unknown_command_of_an_old_container_needs_a_decision() -> Result<()> {
    let node = Node::new()?;
    std::fs::write(node.path("file"), "OVN_DBDIR=.\n")?;
    let expect = |script: &str, words: &str, status, part: &str| {
        let container = json!({"Id": "1", "Path": "sh", "Args": ["-c", script], "State": {"Running": false},
            "HostConfig": {"NetworkMode": "container:other"}});
        std::fs::write(node.path("container"), container.to_string())?;
        node.cli()
            .expect(
                &format!("node-helper file {words} <container"),
                status,
                part,
            )
            .map(drop)
    };
    let with_keys = "ovn-ctl --ovn-ic-nb-db-ssl-key=/k start_ic_ovsdb; sleep infinity";
    let script = "bash start-ic-db.sh";
    expect(script, "options local", 1, "addresses are unknown")?;
    expect("./mine", "options local", 1, "set OVN_IC_DB_LISTEN=::")?;
    expect(
        "TS_NUM=3 bash start-ic-db.sh",
        "options local",
        1,
        "sets TS_NUM",
    )?;
    std::fs::write(node.path("ovn_ic_zones.json"), "")?;
    expect("./mine", "options local", 1, "set OVN_IC_DB_LISTEN=::")?;
    for decision in ["OVN_IC_DB_LISTEN=127.0.0.1", "OVN_IC_DB_PLAINTEXT=allow"] {
        expect(with_keys, "options local", 1, decision)?;
        expect(with_keys, &format!("set {decision}"), 0, "")?;
    }
    expect(with_keys, "options local", 0, "--network")
}

/// Runs the take-over from a container of Kube-OVN, and returns the settings that it leaves.
fn take_over(node: &Node, container: &Value, part: &str) -> Result<String> {
    std::fs::write(node.path("container"), container.to_string())?;
    for (verb, part) in [("adopt", ""), ("options local", part)] {
        let line = format!("node-helper file {verb} <container");
        node.cli().expect(&line, 0, part)?;
    }
    Ok(std::fs::read_to_string(node.path("file"))?)
}

/// Checks that the take-over needs a decision, and returns the settings that it leaves.
fn refuse_unknown_addresses(node: &Node, container: &Value) -> Result<String> {
    std::fs::write(node.path("container"), container.to_string())?;
    node.cli()
        .expect("node-helper file adopt <container", 0, "")?;
    let line = "node-helper file options local <container";
    node.cli().expect(line, 1, "addresses are unknown")?;
    Ok(std::fs::read_to_string(node.path("file"))?)
}

/// Describes a container of Kube-OVN that runs, and has the ports of `node`.
fn container_with_ports_of(node: &Node) -> Result<Value> {
    let variable = |db: &str| -> Result<String> {
        Ok(format!(
            "OVN_IC_DB_{}_PORT={}",
            db.to_uppercase(),
            node.port(db)?
        ))
    };
    Ok(
        json!({"Id": "1", "Path": "bash", "Args": ["start-ic-db.sh"], "State": {"Running": true},
        "Config": {"Env": [variable("nb")?, variable("sb")?]}, "HostConfig": {"NetworkMode": "host"}}),
    )
}

#[test]
fn sockets_of_the_host_count_only_for_a_container_in_its_network() -> Result<()> {
    let node = Node::started()?;
    std::fs::write(node.path("file"), "OVN_DBDIR=db\n")?;
    let mut container = container_with_ports_of(&node)?;
    container["HostConfig"]["NetworkMode"] = json!("container:other");
    refuse_unknown_addresses(&node, &container)?;
    container["HostConfig"]["NetworkMode"] = json!("host");
    take_over(&node, &container, "OVN_IC_DB_LISTEN=127.0.0.1").map(drop)
}

#[test]
fn second_take_over_follows_a_container_that_was_created_again() -> Result<()> {
    // The server leaves its auxiliary files, as it does at a rollback.
    let mut node = Node::started()?;
    std::fs::write(node.path("file"), "OVN_DBDIR=db\n")?;
    let mut container = container_with_ports_of(&node)?;
    take_over(&node, &container, "OVN_IC_DB_LISTEN=127.0.0.1")?;
    node.stop()?;
    container["State"]["Running"] = json!(false);
    // A host without IPv6 would need no decision.
    container["HostConfig"]["NetworkMode"] = json!("container:other");
    let mut created_again = |id: &str, more: &[&str]| {
        let member = ["NODE_IPS=127.0.0.2", "LOCAL_IP=127.0.0.2"];
        container["Id"] = json!(id);
        container["Config"]["Env"] = json!([&member, more].concat());
        container.clone()
    };
    let file = take_over(&node, &created_again("2", &["POD_IP=127.0.0.2"]), "")?;
    ensure!(
        file.contains("POD_IP=") && !file.contains("OVN_IC_DB_LISTEN"),
        "{file}"
    );
    let file = refuse_unknown_addresses(&node, &created_again("3", &[]))?;
    ensure!(!file.contains("POD_IP"), "{file}");

    take_over(&node, &created_again("4", &["POD_IP=127.0.0.2"]), "")?;
    let own = "node-helper file set POD_IP=127.0.0.2 </dev/null";
    node.cli().expect(own, 0, "")?;
    let file = take_over(&node, &created_again("5", &[]), "")?;
    ensure!(file.contains("POD_IP=127.0.0.2"), "{file}");
    Ok(())
}

#[test]
fn address_variables_without_a_note_follow_a_new_container() -> Result<()> {
    let node = Node::new()?;
    let member = ["NODE_IPS=127.0.0.2", "LOCAL_IP=127.0.0.2"];
    let container = |more: &[&str]| {
        json!({"Id": "2", "Path": "bash", "Args": ["start-ic-db.sh"], "State": {"Running": false},
            "Config": {"Env": ([&member, more].concat())}, "HostConfig": {"NetworkMode": "host"}})
    };
    let earlier = "OVN_DBDIR=.\n# taken-from=1\n# derived-from=1\n# derived-listen=0.0.0.0\nOVN_IC_DB_LISTEN=0.0.0.0\n";
    let bound = ["POD_IP=127.0.0.2"];
    for (stale, variables, expected) in [
        ("POD_IP=127.0.0.2", &[][..], "OVN_IC_DB_LISTEN=0.0.0.0"),
        ("ENABLE_BIND_LOCAL_IP=false", &bound, bound[0]),
        ("POD_IP=127.0.0.3", &bound, bound[0]),
    ] {
        std::fs::write(node.path("file"), format!("{earlier}{stale}\n"))?;
        let container = container(variables);
        std::fs::write(node.path("container"), container.to_string())?;
        let advice = format!("to keep it: ovn-ic-db-node set {stale}");
        node.cli()
            .expect("node-helper file adopt <container", 0, &advice)?;
        let file = take_over(&node, &container, "")?;
        ensure!(!file.contains(stale) && file.contains(expected), "{file}");

        let own = format!("node-helper file set {stale} <container");
        node.cli().expect(&own, 0, "")?;
        let file = take_over(&node, &container, "the new server listens at")?;
        ensure!(file.contains(stale), "{file}");
    }
    Ok(())
}

#[test]
fn second_take_over_derives_keys_and_ports_again() -> Result<()> {
    let mut node = Node::started()?;
    node.stop()?;
    std::fs::write(node.path("file"), "OVN_DBDIR=db\n")?;
    let migrate = |keys: &str, port: u16| -> Result<String> {
        let options = ["nb", "sb"].map(|db| {
            let files = ["key", "cert", "ca-cert"]
                .map(|it| format!("--ovn-ic-{db}-db-ssl-{it}=/{keys}/{it}"));
            format!(
                "--db-ic-{db}-create-insecure-remote=yes {}",
                files.join(" ")
            )
        });
        let options = options.join(" ");
        let input = format!("OVN_CTL_OPTS=\"{options} --db-ic-nb-port={port}\"\n");
        std::fs::write(node.path("input"), input)?;
        node.cli()
            .expect("node-helper file migrate <input", 0, "")?;
        Ok(std::fs::read_to_string(node.path("file"))?)
    };
    let set = |setting: &str| {
        let line = format!("node-helper file set {setting} </dev/null");
        node.cli().expect(&line, 0, "").map(drop)
    };
    set("OVN_IC_DB_PLAINTEXT=refuse")?;
    let file = migrate("first", 7001)?;
    ensure!(
        file.contains("CA_CERT=/first/") && file.contains("NB_PORT=7001"),
        "{file}"
    );
    set("OVN_IC_DB_PRIVATE_KEY=/copy")?;
    let file = migrate("second", 6645)?;
    ensure!(
        !file.contains("/first/") && !file.contains("NB_PORT"),
        "{file}"
    );
    ensure!(
        file.contains("CA_CERT=/second/") && file.contains("KEY=/copy"),
        "{file}"
    );
    set("ENABLE_SSL=true")?;
    let file = migrate("third", 6645)?;
    ensure!(file.contains("CA_CERT=/second/"), "{file}");
    Ok(())
}

#[test]
fn repeated_take_over_keeps_the_keys_if_their_source_is_gone() -> Result<()> {
    let mut node = Node::started()?;
    node.stop()?;
    std::fs::write(
        node.path("file"),
        "OVN_DBDIR=db\nOVN_IC_DB_LISTEN=127.0.0.1\nOVN_IC_DB_PLAINTEXT=refuse\n",
    )?;
    let keys = ["nb", "sb"].map(|db| {
        let files =
            ["key", "cert", "ca-cert"].map(|it| format!("--ovn-ic-{db}-db-ssl-{it}=/old/{it}"));
        files.join(" ")
    });
    for options in [keys.join(" "), String::new(), String::new()] {
        std::fs::write(node.path("input"), format!("OVN_CTL_OPTS=\"{options}\"\n"))?;
        node.cli()
            .expect("node-helper file migrate <input", 0, "")?;
        let file = std::fs::read_to_string(node.path("file"))?;
        ensure!(
            file.contains("ENABLE_SSL=true") && file.contains("CA_CERT=/old/ca-cert"),
            "{file}"
        );
    }
    Ok(())
}

#[test]
fn addresses_of_an_earlier_take_over_are_no_decision() -> Result<()> {
    let mut node = Node::started()?;
    node.stop()?;
    std::fs::write(node.path("file"), "OVN_DBDIR=db\n")?;
    let migrate = |address: &str, more: &str, status, listen: &str| {
        let [nb, sb] = ["nb", "sb"]
            .map(|db| format!("--db-ic-{db}-create-insecure-remote --db-ic-{db}-addr={address}"));
        std::fs::write(node.path("old"), format!("OVN_CTL_OPTS={nb} {sb} {more}"))?;
        node.cli()
            .expect("node-helper file migrate <old", status, "")?;
        let file = std::fs::read_to_string(node.path("file"))?;
        let value = file
            .lines()
            .find_map(|it| it.strip_prefix("OVN_IC_DB_LISTEN="));
        ensure!(value.unwrap_or_default() == listen, "{file}");
        Ok(())
    };
    migrate("0.0.0.0", "", 0, "0.0.0.0")?;
    migrate("127.0.0.1", "", 0, "127.0.0.1")?;
    migrate("127.0.0.1", "--unknown", 1, "127.0.0.1")?;
    node.cli().expect(
        "node-helper file set OVN_IC_DB_LISTEN=127.0.0.1 </dev/null",
        0,
        "",
    )?;
    migrate("0.0.0.0", "--unknown", 0, "127.0.0.1")
}

#[test]
fn set_rejects_only_a_misspelled_restriction() -> Result<()> {
    let node = Node::new()?;
    let set = |setting: &str, status, words: &str| {
        let line = format!("node-helper file set {setting} </dev/null");
        node.cli().expect(&line, status, words)
    };
    set(
        "OVN_IC_DB_PLAINTXT=refuse",
        1,
        "is named OVN_IC_DB_PLAINTEXT",
    )?;
    ensure!(!node.path("file").exists());
    set("TS_NUMM=1", 0, "is named TS_NUM")?;
    set("ENABLE_TLS=false", 0, "is named ENABLE_SSL")?;
    set("OVN_IC_DB_REQUIRE_TLS=true", 1, "OVN_IC_DB_PLAINTEXT")?;
    std::fs::write(node.path("file"), "ENABLE_TLS=true\n")?;
    set("TS_NUM=1", 0, "would not start").map(drop)
}

#[test]
fn lost_file_of_a_node_that_has_served_is_not_created_again() -> Result<()> {
    let node = Node::new()?;
    let helper = |words: &str, status, text: &str| {
        let line = format!("node-helper file {words} </dev/null");
        node.cli().expect(&line, status, text)
    };
    // A container that was started by hand has served without a file.
    std::fs::write(node.path("ovn_ic_events.jsonl"), "")?;
    helper("adopt", 1, "is missing")?;
    helper("set TS_NUM=1", 0, "")?;
    helper("adopt", 0, "")?;
    std::fs::remove_file(node.path("file"))?;
    for words in ["adopt", "set TS_NUM=1"] {
        helper(words, 1, "is missing")?;
        ensure!(!node.path("file").exists());
    }
    std::fs::write(node.path("file"), "")?;
    helper("adopt", 0, "").map(drop)
}

#[test]
fn misspelled_variable_of_a_container_needs_a_decision_and_is_not_inherited() -> Result<()> {
    let node = Node::new()?;
    let container = json!({
        "Config": {"Env": ["ENABLE_TLS=true", "MINE=kept"], "Labels": {"org.opencontainers.image.title": "ovn-ic-db"}},
        "HostConfig": {"NetworkMode": "host"},
    });
    std::fs::write(node.path("container"), container.to_string())?;
    let options = "node-helper file options json-file <container";
    node.cli().expect(options, 1, "set ENABLE_SSL=VALUE")?;
    std::fs::write(node.path("file"), "ENABLE_SSL=false\n")?;
    let said = node.cli().expect(options, 0, "--env=MINE=kept")?;
    ensure!(!said.contains("ENABLE_TLS"), "{said}");
    Ok(())
}
