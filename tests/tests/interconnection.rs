//! What the server says about an interconnection with real `ovn-ic` daemons: in a browser, on the terminal and as JSON.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use ovn_ic_db_tests::browser::Browser;
use ovn_ic_db_tests::http::get;
use ovn_ic_db_tests::process::{Program, executable, wait_for};
use ovn_ic_db_tests::world::checks::registration;
use ovn_ic_db_tests::world::interconnect::Standalone;
use ovn_ic_db_tests::world::zone::Zone;
use ovn_ic_db_tests::world::{Interconnect, Report, Side, World};
use serde_json::Value;

/// Time for a finding to appear. That a zone is gone counts after half a minute.
const FINDING_TIMEOUT: Duration = Duration::from_secs(90);
/// Time in which nothing must be found while all is well. It is longer than any finding has to last before it counts.
const QUIET_TIME: Duration = Duration::from_secs(40);

fn view(http: SocketAddr) -> Result<Value> {
    let answer = get(http, "/api/v1/interconnection")?;
    ensure!(answer.status == 200, "{answer:?}");
    Ok(serde_json::from_str(&answer.body)?)
}

/// Returns the kinds and texts of the findings.
fn findings(http: SocketAddr) -> Result<BTreeSet<(String, String)>> {
    let view = view(http)?;
    let all = view["findings"].as_array().context("no findings")?;
    let text = |finding: &Value, member: &str| finding[member].as_str().unwrap_or("").to_owned();
    Ok(all
        .iter()
        .map(|finding| (text(finding, "kind"), text(finding, "what")))
        .collect())
}

/// Waits for a finding of a kind that is about a zone, or until there is none.
fn wait_for_finding(http: SocketAddr, kind: &str, zone: &str, there: bool) -> Result<()> {
    let mut last = BTreeSet::new();
    let found = wait_for(kind, FINDING_TIMEOUT, || {
        last = findings(http)?;
        let mut all = last.iter();
        let is_there = all.any(|(found, what)| found == kind && what.contains(zone));
        Ok((is_there == there).then_some(()))
    });
    found.with_context(|| format!("{last:#?}"))
}

/// Runs a command of the program against the server. Returns its exit status and output.
fn command(remotes: &[String; 2], arguments: &[&str]) -> Result<(Option<i32>, String)> {
    let output = Command::new(executable(Program::OvnIcDb)?)
        .args(arguments)
        .args(["--nb", &remotes[0], "--sb", &remotes[1]])
        .output()?;
    let text = String::from_utf8(output.stdout)? + &String::from_utf8(output.stderr)?;
    Ok((output.status.code(), text))
}

/// Checks that the page follows the routes of a zone without being loaded again, and that the console stays empty.
fn check_page(browser: &Browser, http: SocketAddr, zone: &Zone) -> Result<()> {
    browser.open(&format!("http://{http}/"))?;
    let title = browser.value("document.title")?;
    ensure!(
        title
            .as_str()
            .is_some_and(|title| title.contains("connected")),
        "{title}"
    );
    browser.value("window.loadedOnce = true")?;
    let shows = |text: &str| {
        // The events go on naming a withdrawn subnet.
        let expression = format!("document.getElementById('zones').textContent.includes('{text}')");
        browser.value(&expression).map(|found| found == true)
    };
    let subnet = "10.77.0.0/24";
    zone.nbctl
        .run(&format!("lr-route-add lr1 {subnet} 192.168.1.10"))?;
    wait_for("the new route on the page", FINDING_TIMEOUT, || {
        Ok(shows(subnet)?.then_some(()))
    })?;
    zone.nbctl.run(&format!("lr-route-del lr1 {subnet}"))?;
    let withdrawn = Instant::now();
    wait_for("no withdrawn route on the page", FINDING_TIMEOUT, || {
        Ok((!shows(subnet)?).then_some(()))
    })?;
    println!(
        "the page showed a withdrawn route for {:?}",
        withdrawn.elapsed()
    );
    ensure!(
        browser.value("window.loadedOnce")? == true,
        "the page was loaded again"
    );
    let console = browser.console()?;
    ensure!(console.is_empty(), "{console:#?}");
    // For the manual: PICTURE=docs/user/interconnection.png
    if let Some(file) = std::env::var_os("PICTURE") {
        browser.take_picture(Path::new(&file), 1100, 950)?;
    }
    Ok(())
}

#[test]
fn zones_and_findings_are_shown() -> Result<()> {
    let folder = tempfile::Builder::new()
        .prefix("interconnection-")
        .tempdir()?;
    let mut server = Standalone::start(Program::OvnIcDb, folder.path())?;
    let http = server.http();
    let remotes = Side::BOTH.map(|side| server.remotes(side));
    let mut world = World::start(&mut server)?;
    registration::run(&mut world, &mut Report::default())?;
    let quiet_since = Instant::now();

    let browser = Browser::start(folder.path())?;
    wait_for("two connected zones", FINDING_TIMEOUT, || {
        let verdict = view(http)?["verdict"]["text"].to_string();
        Ok(verdict.contains("connected").then_some(()))
    })?;
    check_page(&browser, http, &world.zones[0])?;
    while quiet_since.elapsed() < QUIET_TIME {
        let found = findings(http)?;
        ensure!(found.is_empty(), "nothing is wrong: {found:#?}");
        std::thread::sleep(Duration::from_millis(500));
    }
    let (status, screen) = command(&remotes, &["status"])?;
    ensure!(
        status == Some(0) && screen.contains("az1") && !screen.contains('!'),
        "{screen}"
    );
    ensure!(command(&remotes, &["doctor"])?.0 == Some(0), "no findings");

    // A subnet within one of the other zone.
    let port = "lr1-inner";
    world.zones[0].nbctl.run(&format!(
        "lrp-add lr1 {port} 02:00:00:00:09:01 192.168.2.129/25"
    ))?;
    wait_for_finding(http, "subnet_overlap", "az1", true)?;
    world.zones[0].nbctl.run(&format!("lrp-del {port}"))?;
    wait_for_finding(http, "subnet_overlap", "az1", false)?;

    // A third cluster takes the name of the second one.
    let number = 3;
    let mut twin = Zone::start(number, &folder.path().join("twin"), &|side| {
        remotes[usize::from(side == Side::Southbound)].clone()
    })?;
    wait_for("the third zone", FINDING_TIMEOUT, || {
        let is_there = view(http)?["zones"].to_string().contains("az3");
        Ok(is_there.then_some(()))
    })?;
    twin.nbctl.run("set NB_Global . name=az2")?;
    // A running ovn-ic would try to rename its row, and its gateway's address can only be registered once.
    twin.kill()?;
    let (status, screen) = command(&remotes, &["zone", "remove", "az3", "--force"])?;
    ensure!(status == Some(0), "{screen}");
    twin.start_again()?;
    wait_for_finding(http, "zone_twice", "az2", true)?;
    let (status, screen) = command(&remotes, &["doctor"])?;
    ensure!(
        status == Some(1) && screen.contains("name=NEW-NAME"),
        "{screen}"
    );
    twin.kill()?;
    wait_for_finding(http, "zone_twice", "az2", false)?;

    world.zones[1].kill()?;
    wait_for_finding(http, "zone_gone", "az2", true)?;
    let (status, screen) = command(&remotes, &["zone", "remove", "az1"])?;
    ensure!(
        status == Some(1) && screen.contains("is connected"),
        "{screen}"
    );
    let (status, screen) = command(&remotes, &["zone", "remove", "az2"])?;
    ensure!(status == Some(0), "{screen}");
    wait_for_finding(http, "zone_gone", "az2", false)?;
    world.zones[0].wait_learned("192.168.2.1/24", false)?;
    let console = browser.console()?;
    ensure!(console.is_empty(), "{console:#?}");
    Ok(())
}
