//! Tests of command lines that operators try without reading the manual.

use anyhow::{Result, ensure};
use test_harness::node::Node;

use crate::two_zones::with_two_zones;

#[test]
fn guessed_commands_work_or_name_the_right_one() -> Result<()> {
    let mut program = Node::new()?.set("OVN_IC_DB_HTTP", "localhost:0");
    program.start()?;
    ensure!(program.cli().run("version")? == program.cli().run("--version")?);
    program.cli().expect("cluster status", 0, "Standalone")?;
    program
        .cli()
        .expect("cluster status --json", 0, "\"members\": [")?;
    program
        .cli()
        .expect("guard on", 2, "ovn-ic-db guard enforce")?;
    program
        .cli()
        .expect("guard --json", 0, "\"mode\": \"off\"")?;
    program
        .cli()
        .expect("health --json", 2, "ovn-ic-db status --json")?;
    program.stop()
}

#[test]
fn check_takes_a_directory_and_restore_a_file() -> Result<()> {
    let program = Node::started()?;
    program.add_switch("kept")?;
    program.cli().expect("backup copy", 0, "")?;
    let shown = program
        .cli()
        .expect("check db copy", 0, "copy/ovn_ic_sb_db.db: ok")?;
    ensure!(shown.matches(": ok: ").count() == 4, "{shown}");
    program
        .cli()
        .expect("check log", 2, "log: contains no file *.db")?;
    program
        .cli()
        .expect("repair copy", 1, "ovn-ic-db check copy")?;
    program
        .cli()
        .expect("cluster recover --yes copy", 1, "--db-dir")?;

    program.delete_switch("kept")?;
    std::fs::rename(program.path("copy/ovn_ic_nb_db.db"), program.path("any"))?;
    program
        .cli()
        .expect("restore any --only sb", 1, "not OVN_IC_Southbound")?;
    program
        .cli()
        .expect("restore any copy", 2, "ovn-ic-db restore DIR")?;
    let shown = program
        .cli()
        .expect("restore any --yes", 0, "OVN_IC_Northbound")?;
    ensure!(!shown.contains("OVN_IC_Southbound"), "{shown}");
    ensure!(program.switches()?.contains("kept"));

    std::fs::rename(program.path("any"), program.path("copy/ovn_ic_nb_db.db"))?;
    std::fs::write(program.path("copy/broken.db"), "OVSDB JSON x\n")?;
    program
        .cli()
        .expect("check copy", 1, "broken.db: error")
        .map(drop)
}

#[test]
fn events_are_selected_by_zone_and_date() -> Result<()> {
    let program = with_two_zones()?;
    let event = "removed zone az2";
    program.cli().expect("zone remove az2 --force", 0, "")?;
    program
        .cli()
        .wait("events az2 --since 2020-12-25", 0, event)?;
    let others = program.cli().expect("events az1", 0, "")?;
    ensure!(
        !others.contains("az2") && !others.contains("warning"),
        "{others}"
    );
    program
        .cli()
        .expect("events --since 2999-12-25T13:30", 0, "No events.")?;
    program
        .cli()
        .expect("events AZ1", 0, "did you mean az1?")
        .map(drop)
}
