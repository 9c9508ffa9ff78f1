//! Tests of the transit switches that the program creates.

use anyhow::Result;
use test_harness::node::Node;

/// Returns the name, subnet and vendor of each transit switch, sorted by name.
fn switches(program: &Node) -> Result<Vec<(String, String, String)>> {
    let rows = program.rows("nb", "Transit_Switch")?;
    let mut switches: Vec<_> = rows
        .iter()
        .map(|row| {
            let name = row["name"].as_str().unwrap_or_default().to_owned();
            let id = |key: &str| {
                let pairs = row["external_ids"][1]
                    .as_array()
                    .cloned()
                    .unwrap_or_default();
                let pair = pairs.iter().find(|pair| pair[0] == key);
                pair.and_then(|pair| pair[1].as_str())
                    .unwrap_or("-")
                    .to_owned()
            };
            (name, id("subnet"), id("vendor"))
        })
        .collect();
    switches.sort();
    Ok(switches)
}

fn of(switches: &[(&str, &str, &str)]) -> Vec<(String, String, String)> {
    let owned = switches.iter();
    owned
        .map(|(a, b, c)| ((*a).into(), (*b).into(), (*c).into()))
        .collect()
}

#[test]
fn transit_switch_is_created_at_start() -> Result<()> {
    const BOTH: &str = "169.254.100.0/24,fe80:a9fe:64::/112";
    for (set, expected) in [
        (&[][..], ("ts", "169.254.100.0/24", "kube-ovn")),
        (
            &[("TS_NAME", "mine")],
            ("mine", "169.254.100.0/24", "kube-ovn"),
        ),
        (
            &[("TS_CIDR", "10.1.0.0/16")],
            ("ts", "10.1.0.0/16", "kube-ovn"),
        ),
        (
            &[("PROTOCOL", "ipv6")],
            ("ts", "fe80:a9fe:64::/112", "kube-ovn"),
        ),
        (&[("PROTOCOL", "dual")], ("ts", BOTH, "kube-ovn")),
        (
            &[("TS_NUM", "2"), ("ENABLE_OVN_LEADER_CHECK", "false")],
            ("ts", "169.254.100.0/24", "kube-ovn"),
        ),
    ] {
        let program = Node::new()?.unset("TS_NAME");
        let mut program = set
            .iter()
            .fold(program, |program, (name, value)| program.set(name, value));
        program.start()?;
        assert_eq!(switches(&program)?, of(&[expected]), "{set:?}");
        let said = program.startup_output()?;
        assert!(
            said.contains("created transit switch") && said.contains("2 rows"),
            "{said}"
        );
    }
    let mut program = Node::new()?.set("TS_NAME", "");
    program.start()?;
    assert_eq!(switches(&program)?, []);
    Ok(())
}

#[test]
fn existing_switch_keeps_its_subnet_unless_configured() -> Result<()> {
    let mut program = Node::started()?;
    program.add_switch_with("ts", &[("subnet", "1.2.3.0/24")])?;
    program.stop()?;
    let mut program = program.unset("TS_NAME");
    program.start()?;
    assert_eq!(switches(&program)?, of(&[("ts", "1.2.3.0/24", "-")]));
    program.stop()?;
    let mut program = program.set("TS_CIDR", "4.5.6.0/24");
    program.start()?;
    assert_eq!(switches(&program)?, of(&[("ts", "4.5.6.0/24", "-")]));
    Ok(())
}

/// Kube-OVN's controllers ignore switches without the vendor mark, which containers up to v1.15.2 did not set.
#[test]
fn generated_switches_are_marked_at_start() -> Result<()> {
    let mut program = Node::started()?;
    for (name, subnet) in [
        ("ts", Some("169.254.100.0/24")),
        ("ts1", Some("169.254.101.0/24")),
        ("ts2", None),
        ("ts3", Some("169.254.103.0/24")),
        ("mine", Some("169.254.104.0/24")),
    ] {
        program.add_switch_with(name, subnet.map(|subnet| ("subnet", subnet)).as_slice())?;
    }
    program.stop()?;
    let mut program = program
        .set("TS_NUM", "2")
        .set("OVN_LEADER_PROBE_INTERVAL", "1");
    program.start()?;
    let expected = of(&[
        ("mine", "169.254.104.0/24", "-"),
        ("ts", "169.254.100.0/24", "kube-ovn"),
        ("ts1", "169.254.101.0/24", "kube-ovn"),
        ("ts2", "-", "-"),
        ("ts3", "169.254.103.0/24", "-"),
    ]);
    assert_eq!(switches(&program)?, expected);
    Ok(())
}

#[test]
fn configured_number_of_switches_is_maintained() -> Result<()> {
    let mut program = Node::new()?
        .set("TS_NUM", "2")
        .set("POD_IPS", "10.0.0.1,fd00::1")
        .set("OVN_LEADER_PROBE_INTERVAL", "1");
    program.start()?;
    let (first, second) = (
        "169.254.100.0/24,fe80:a9fe:64::/112",
        "169.254.101.0/24,fe80:a9fe:65::/112",
    );
    let two = of(&[("ts", first, "kube-ovn"), ("ts1", second, "kube-ovn")]);
    assert_eq!(switches(&program)?, two);
    // Deleted switches are created again, surplus ones are deleted, and those of other programs are kept.
    program.add_switch("ts8")?;
    program.delete_switch("ts1")?;
    program.add_switch_with("ts9", &[("vendor", "kube-ovn")])?;
    let kept = [two, of(&[("ts8", "-", "-")])].concat();
    program.wait("the number", |program| {
        Ok((switches(program)? == kept).then_some(()))
    })?;
    let said = program.wait_for_output("deleted transit switch")?;
    assert!(said.contains("created transit switch \"ts1\""), "{said}");
    assert!(said.contains("deleted transit switch \"ts9\""), "{said}");
    // The number is reduced by a restart.
    program.stop()?;
    let mut program = program.set("TS_NUM", "0");
    program.start()?;
    assert_eq!(switches(&program)?, of(&[("ts8", "-", "-")]));
    Ok(())
}
