//! What the helper of `ovn-ic-db-node` finds out about a server and its files.

use anyhow::{Context, Result, bail, ensure};
use rustix::process::Signal;
use serde_json::{Value, json};
use test_harness::node::{Node, old_database};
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

    // With an incomplete last record, or without the file, the next start would hold the zones. The release has given up
    // the other switch.
    node.add_switch("green")?;
    add_port(&node, "green", 3, true)?;
    node.stop()?;
    let whole = std::fs::read(node.file("nb"))?;
    std::fs::write(node.file("nb"), &whole[..whole.len() - 5])?;
    roll_back(&node, 1, "lacks the transit switch green,")?;
    std::fs::remove_file(node.file("nb"))?;
    roll_back(&node, 1, "ts-add green")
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
fn stopped_container_keeps_only_the_addresses_that_were_recorded_for_it() -> Result<()> {
    let mut node = Node::started()?;
    let plain = container_with_ports_of(&node)?;
    // The variables of this one select the address of its sockets, so no setting records that.
    let mut bound = plain.clone();
    let variables = bound["Config"]["Env"].as_array_mut().context("a list")?;
    variables.extend(["NODE_IPS", "LOCAL_IP", "POD_IP"].map(|it| json!(format!("{it}=127.0.0.1"))));
    let mut recorded = Vec::new();
    for (container, has_setting) in [(plain, true), (bound, false)] {
        std::fs::write(node.path("file"), "OVN_DBDIR=db\n")?;
        let file = take_over(&node, &container, "")?;
        recorded.push((container, has_setting, file));
    }
    node.stop()?;
    for (mut container, has_setting, file) in recorded {
        std::fs::write(node.path("file"), file)?;
        container["State"]["Running"] = json!(false);
        for _ in 0..2 {
            let file = take_over(&node, &container, "")?;
            ensure!(
                file.contains("OVN_IC_DB_LISTEN=127.0.0.1") == has_setting,
                "{file}"
            );
        }
        container["Id"] = json!("2");
        refuse_unknown_addresses(&node, &container)?;
        node.cli().expect(
            "node-helper file set OVN_IC_DB_LISTEN=127.0.0.1 <container",
            0,
            "",
        )?;
        take_over(&node, &container, "")?;
    }
    Ok(())
}

#[test]
fn address_variables_of_an_earlier_container_contradict_the_next_one() -> Result<()> {
    let node = Node::new()?;
    let member = ["NODE_IPS=127.0.0.2", "LOCAL_IP=127.0.0.2"];
    let bound = ["POD_IP=127.0.0.2"];
    for (stale, variables, advice) in [
        ("POD_IP=127.0.0.2", &[][..], "POD_IP="),
        (
            "ENABLE_BIND_LOCAL_IP=false",
            &bound,
            "ENABLE_BIND_LOCAL_IP=",
        ),
        ("POD_IP=127.0.0.3", &bound, bound[0]),
    ] {
        std::fs::write(
            node.path("file"),
            format!("OVN_DBDIR=.\n# taken-from=1\n{stale}\n"),
        )?;
        let container = json!({"Id": "2", "Path": "bash", "Args": ["start-ic-db.sh"],
            "Config": {"Env": ([&member, variables].concat())}});
        std::fs::write(node.path("container"), container.to_string())?;
        let helper = |words: &str, status, part: &str| {
            let line = format!("node-helper file {words} <container");
            node.cli().expect(&line, status, part)
        };
        let said = helper("adopt", 1, "contradicts the container")?;
        let command = said
            .rsplit_once("ovn-ic-db-node ")
            .context("a command")?
            .1
            .trim();
        ensure!(
            command.replace('\'', "") == format!("set {advice}"),
            "{said}"
        );
        let said = helper(command, 0, "")?;
        ensure!(!said.contains("would not start"), "{said}");
        helper("adopt", 0, "")?;
        let file = std::fs::read_to_string(node.path("file"))?;
        ensure!(!file.contains(stale), "{file}");
    }
    Ok(())
}

/// Gives the helper a survey of the host, and checks the exit status and a part of the output.
fn judge(node: &Node, question: &str, records: &str, status: i32, part: &str) -> Result<String> {
    std::fs::write(node.path("survey"), format!("{records}survey complete\n\0"))?;
    let line = format!("node-helper file old-units judge {question} <survey");
    node.cli().expect(&line, status, part)
}

#[test]
fn silent_docker_refuses_only_a_take_over() -> Result<()> {
    const SILENT: &str = "docker silent\n\0";
    let mut node = Node::new()?;
    std::fs::write(node.path("file"), "OVN_DBDIR=db\n")?;
    ensure!(judge(&node, "files", SILENT, 0, "")?.trim().is_empty());
    old_database(
        &node.database("nb")?,
        "nb",
        r#"{"op":"comment","comment":"x"}"#,
    )?;
    judge(&node, "files", "", 0, "")?;
    judge(&node, "files", SILENT, 1, "systemctl start docker")?;
    let of_installer = format!("{SILENT}server variables installer\n\0");
    judge(
        &node,
        "files",
        &of_installer,
        0,
        "warning: Docker does not answer",
    )?;
    node.start()?;
    node.cli().expect("backup saved", 0, "")?;
    node.wait("its auxiliary file", |it| {
        Ok(it.path("db/ovn_ic_events.jsonl").exists().then_some(()))
    })?;
    node.stop()?;
    judge(&node, "files", SILENT, 0, "")?;
    node.lose_disk()?;
    node.cli().expect("restore --to db saved", 0, "")?;
    judge(&node, "files", SILENT, 0, "")?;

    let unfinished = "node-helper file old-units judge files </dev/null";
    node.cli()
        .expect(unfinished, 1, "survey of this host")
        .map(drop)
}

#[test]
fn container_at_another_address_than_the_derived_one_is_no_rival() -> Result<()> {
    let node = Node::new()?;
    for (db, port) in [("nb", 6645), ("sb", 6646)] {
        let row = json!({"op": "insert", "table": "Connection", "uuid-name": "row",
            "row": {"target": format!("ptcp:{port}:127.0.0.2")}});
        let root = json!({"op": "insert", "table": format!("IC_{}_Global", db.to_uppercase()),
            "row": {"connections": ["named-uuid", "row"]}});
        old_database(&node.database(db)?, db, &format!("{row},{root}"))?;
    }
    for listen in ["127.0.0.2", "rows"] {
        let settings =
            format!("OVN_DBDIR=db\n# derived-listen={listen}\nOVN_IC_DB_LISTEN={listen}\n");
        std::fs::write(node.path("file"), settings)?;
        for (address, status, part) in
            [("127.0.0.3", 0, ""), ("127.0.0.2", 1, "docker stop second")]
        {
            let container = json!({"Id": "2", "Name": "/second", "Path": "bash", "Args": ["start-ic-db.sh"],
                "State": {"Status": "running"},
                "HostConfig": {"PortBindings": {"6645/tcp": [{"HostIp": address, "HostPort": "6645"}]}}});
            let records = format!("docker container \n{container}\0");
            judge(&node, "starters", &records, status, part)?;
        }
    }
    Ok(())
}

#[test]
fn set_aside_follows_the_directory_of_the_unit() -> Result<()> {
    let node = Node::new()?;
    std::fs::create_dir(node.path("other"))?;
    std::fs::write(node.path("other/ovn_ic_nb_db.db"), "")?;
    let said = helper(&node, "set-aside OVN_DBDIR=other/")?;
    ensure!(said.contains("/* other/ && "), "{said}");
    Ok(())
}

#[test]
fn server_with_data_only_in_memory_gets_the_steps_that_save_it() -> Result<()> {
    for node in [Node::new()?, Node::new()?.single_member()?] {
        let mut node = node;
        node.start()?;
        node.cli().wait("health", 0, "")?;
        node.add_switch("kept")?;
        ensure!(helper(&node, "unsaved podman")?.is_empty());
        // The server cannot create its directory again while a file has that name.
        node.signal(Signal::STOP)?;
        std::fs::remove_dir_all(node.path("db"))?;
        std::fs::write(node.path("db"), "")?;
        node.signal(Signal::CONT)?;
        node.cli().wait_shown("doctor", "ovn-ic-db backup")?;
        let said = helper(&node, "unsaved podman")?;
        let line = said
            .lines()
            .find_map(|it| it.strip_prefix("  "))
            .context(said.clone())?;
        let line = line.replace("/var/backups/", "");
        let [
            backup,
            "podman stop ovn-ic-db",
            "ovn-ic-db-node set-aside",
            restore,
            "ovn-ic-db-node start",
        ] = Vec::from_iter(line.split(" && "))[..]
        else {
            bail!("{said}");
        };
        let run = |node: &Node, command: &str| -> Result<()> {
            let (status, said) = node.cli().shell(command)?;
            ensure!(status == 0, "{command}: {said}");
            Ok(())
        };
        run(&node, backup)?;
        node.kill9();
        ensure!(helper(&node, "unsaved podman")?.is_empty());
        std::fs::remove_file(node.path("db"))?;
        run(&node, restore)?;
        node.start()?;
        node.cli().wait("health", 0, "")?;
        ensure!(node.switches()?.contains("kept"));
    }
    Ok(())
}

#[test]
fn rollback_is_refused_while_rows_do_not_fit_the_old_schema() -> Result<()> {
    // A restored northbound database leads to no refusal, whichever databases this machine has in /var/lib/ovn.
    let mut node = Node::started()?;
    node.cli().expect("backup --only nb saved", 0, "")?;
    node.stop()?;
    node.lose_disk()?;
    node.cli()
        .expect("restore --only nb --to db saved", 0, "")?;
    let zone = r#"{"op":"insert","table":"Availability_Zone","row":{"name":"az1"}}"#;
    old_database(&node.database("sb")?, "sb", zone)?;
    let mut node = node.set("OVN_IC_DB_SCHEMA", "latest");
    node.start()?;
    let mut client = node.client("sb")?;
    let mut write = |operation: Value| -> Result<Value> {
        let results = client.transact("OVN_IC_Southbound", &[operation])?;
        ensure!(
            results.iter().all(|it| it["error"].is_null()),
            "{results:?}"
        );
        Ok(results[0].clone())
    };
    let zones = write(json!({"op": "select", "table": "Availability_Zone", "where": []}))?;
    let route = |prefix: &str, origin: &str| {
        let row = json!({"ip_prefix": prefix, "origin": origin, "availability_zone": zones["rows"][0]["_uuid"]});
        json!({"op": "insert", "table": "Route", "row": row})
    };
    let datapath = |name: &str, uuid: u8| {
        let uuid = format!("00000000-0000-4000-8000-00000000000{uuid}");
        let row = json!({"transit_switch": name, "tunnel_key": 7, "nb_ic_uuid": ["uuid", uuid]});
        json!({"op": "insert", "table": "Datapath_Binding", "row": row})
    };
    // This datapath only loses a column.
    write(datapath("red", 1))?;
    write(route("10.1.0.0/16", "static"))?;
    roll_back(&node, 0, "confirm")?;

    write(datapath("blue", 2))?;
    write(route("10.2.0.0/16", "loadbalancer"))?;
    write(route("10.3.0.0/16", "loadbalancer"))?;
    let said = node.cli().expect(ROLL_BACK, 1, "by an empty database")?;
    for part in [
        "(ip_prefix 10.2.0.0/16, zone az1): origin cannot be loadbalancer",
        "10.3.0.0/16",
        "(transit_switch red): another row has the same tunnel_key",
        "transit_switch blue",
        "`ovn-ic-db-node stop`",
    ] {
        ensure!(said.contains(part), "{part}: {said}");
    }
    ensure!(!said.contains("10.1.0.0"), "{said}");

    // A later copy does not count while the oldest is there.
    let later = node.path("db/ovn_ic_sb_db.db.backup10.0.0-1");
    std::fs::copy(node.file("sb"), later)?;
    node.stop()?;
    roll_back(&node, 1, "backup1.1.1-")?;
    node.cli()
        .shell("mv db/ovn_ic_sb_db.db.backup1.1.1-* saved/")?;
    roll_back(&node, 0, "confirm")?;

    node.cli().shell("mv saved/*.backup* db/")?;
    let mut node = node.single_member()?;
    node.start()?;
    node.cli().wait("health", 0, "leader")?;
    eventually(|| roll_back(&node, 0, "confirm"))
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
