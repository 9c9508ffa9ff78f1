//! Tests of command lines that operators try without reading the manual.

use anyhow::{Result, ensure};

use crate::status::unwrapped;
use crate::view_commands::{command, run, said, with_two_zones};
use test_harness::node::Node;

fn expect(program: &Node, line: &str, status: i32, words: &str) -> Result<String> {
    let mut command = command(&program.path("run").display().to_string(), line);
    let (found, shown) = said(command.current_dir(program.path("")).output()?)?;
    ensure!(
        found == status && unwrapped(&shown).contains(words),
        "{line}: {found}: {shown}"
    );
    Ok(shown)
}

#[test]
fn guessed_commands_work_or_name_the_right_one() -> Result<()> {
    let mut program = Node::new()?.set("OVN_IC_DB_HTTP", "localhost:0");
    program.start()?;
    ensure!(run(&program, "version")? == run(&program, "--version")?);
    expect(&program, "cluster status", 0, "Standalone")?;
    expect(&program, "cluster status --json", 0, "\"members\": [")?;
    expect(&program, "guard on", 2, "ovn-ic-db guard enforce")?;
    expect(&program, "guard --json", 0, "\"mode\": \"off\"")?;
    expect(&program, "health --json", 2, "ovn-ic-db status --json")?;
    program.stop()
}

#[test]
fn check_takes_a_directory_and_restore_a_file() -> Result<()> {
    let mut program = Node::new()?;
    program.start()?;
    program.ctl("nb", &["ts-add", "kept"])?;
    expect(&program, "backup copy", 0, "")?;
    let shown = expect(&program, "check db copy", 0, "copy/ovn_ic_sb_db.db: ok")?;
    ensure!(shown.matches(": ok: ").count() == 4, "{shown}");
    expect(&program, "check log", 2, "log: contains no file *.db")?;
    expect(&program, "repair copy", 1, "ovn-ic-db check copy")?;
    expect(&program, "cluster recover --yes copy", 1, "--db-dir")?;

    program.ctl("nb", &["ts-del", "kept"])?;
    std::fs::rename(program.path("copy/ovn_ic_nb_db.db"), program.path("any"))?;
    expect(
        &program,
        "restore any --only sb",
        1,
        "not OVN_IC_Southbound",
    )?;
    expect(&program, "restore any copy", 2, "ovn-ic-db restore DIR")?;
    let shown = expect(&program, "restore any --yes", 0, "OVN_IC_Northbound")?;
    ensure!(!shown.contains("OVN_IC_Southbound"), "{shown}");
    ensure!(program.ctl("nb", &["ts-list"])?.contains("kept"));

    std::fs::write(program.path("copy/broken.db"), "OVSDB JSON x\n")?;
    expect(&program, "check copy", 1, "broken.db: error").map(drop)
}

#[test]
fn events_are_selected_by_zone_and_date() -> Result<()> {
    let program = with_two_zones()?;
    let event = "removed zone az2";
    expect(&program, "zone remove az2 --force", 0, "")?;
    expect(&program, "events az2 --since 2020-12-25", 0, event)?;
    let others = expect(&program, "events az1", 0, "")?;
    ensure!(
        !others.contains("az2") && !others.contains("warning"),
        "{others}"
    );
    expect(&program, "events --since 2999-12-25T13:30", 0, "No events.")?;
    expect(&program, "events AZ1", 0, "did you mean az1?").map(drop)
}
