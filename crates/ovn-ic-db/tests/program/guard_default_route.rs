//! Tests of rules with `0.0.0.0/0`.

use anyhow::{Result, ensure};
use test_harness::fixtures::guard::{add_zone, stored};
use test_harness::node::Node;

#[test]
fn lone_default_is_narrowed_by_the_advice_and_freed_only_by_force() -> Result<()> {
    let program = Node::started()?;
    add_zone(&program, "az1", &["0.0.0.0/0", "10.1.0.1/16"])?;
    add_zone(&program, "az2", &["0.0.0.0/0"])?;
    let rules = "guard zone az1 --from 10.9.0.1 --prefixes 0.0.0.0/0; \
        ovn-ic-db guard zone az2 --from 10.9.0.2 --prefixes 0.0.0.0/0 --force; ovn-ic-db guard report";
    program.cli().expect(rules, 0, "")?;
    for advice in [
        "guard zone az1 --add-prefixes 10.1.0.0/16",
        "guard zone az2 --add-prefixes 0.0.0.0/32",
    ] {
        program.cli().wait_shown("doctor", advice)?;
        program.cli().expect(advice, 0, "")?;
    }
    for (line, status, text) in [
        (
            "guard zone az3 --from 10.9.0.3 --prefixes 10.3.0.0/16,0.0.0.0/0",
            0,
            "",
        ),
        (
            "guard zone az1 --add-prefixes 10.3.1.0/24",
            1,
            "overlaps 10.3.0.0/16 of zone az3",
        ),
        (
            "guard zone az1 --remove-prefixes 10.1.0.0/16",
            1,
            "--add-prefixes 0.0.0.0;",
        ),
        (
            "guard zone az1 --remove-prefixes 10.1.0.0/16 --add-prefixes 0.0.0.0",
            0,
            "",
        ),
        (
            "guard zone az3 --remove-prefixes 10.3.0.0/16 --force",
            0,
            "any address of that family",
        ),
    ] {
        program.cli().expect(line, status, text)?;
    }
    let rules = stored(&program, "sb")?;
    ensure!(
        rules[1][1] == "from=10.9.0.1 prefixes=0.0.0.0/0,0.0.0.0",
        "{rules}"
    );
    Ok(())
}
