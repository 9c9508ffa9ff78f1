//! Tests what the server reports about an interconnection with real `ovn-ic` daemons: in a browser, on the terminal and
//! as JSON. Also tests the parts of the page that need a browser: its layout, its buttons, and its reaction to a server
//! failure.

use std::collections::BTreeSet;
use std::io::{Read, Write};
use std::net::{SocketAddr, TcpListener};
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use rustix::process::Signal;
use serde_json::{Value, json};
use test_harness::browser::{Browser, CONTROL, ENTER, OTHER_HOST};
use test_harness::client::Client;
use test_harness::http::get;
use test_harness::programs::{Program, executable};
use test_harness::wait::{Wait, eventually, wait_for};
use test_harness::world::checks::{registration, routes};
use test_harness::world::ctl::timeout_option;
use test_harness::world::standalone::Standalone;
use test_harness::world::zone::Zone;
use test_harness::world::{Interconnect, Report, Side, TwoZones};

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
    let found = wait_for(kind, || {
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
        .args(["--nb", &remotes[0], "--sb", &remotes[1], &timeout_option()])
        .output()?;
    let text = String::from_utf8(output.stdout)? + &String::from_utf8(output.stderr)?;
    Ok((output.status.code(), text))
}

/// Checks that the page follows the routes of a zone without being loaded again, and that the console stays empty.
fn check_page(browser: &Browser, http: SocketAddr, zone: &Zone) -> Result<()> {
    browser.open(&format!("http://{http}/"))?;
    browser.wait_until("document.title.includes('connected')")?;
    browser.value("window.loadedOnce = true")?;
    let shows = |text: &str| {
        // The events go on naming a withdrawn subnet.
        let expression = format!("document.getElementById('zones').textContent.includes('{text}')");
        browser.value(&expression).map(|found| found == true)
    };
    let subnet = "10.77.0.0/24";
    zone.nbctl
        .run(&format!("lr-route-add lr1 {subnet} 192.168.1.10"))?;
    wait_for("the new route on the page", || {
        Ok(shows(subnet)?.then_some(()))
    })?;
    zone.nbctl.run(&format!("lr-route-del lr1 {subnet}"))?;
    wait_for("no withdrawn route on the page", || {
        Ok((!shows(subnet)?).then_some(()))
    })?;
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

/// Starts two zones, and waits until the server shows them as connected.
fn connect_zones(server: &mut Standalone) -> Result<TwoZones<'_>> {
    let http = server.http();
    let mut world = TwoZones::start(server)?;
    registration::run(&mut world, &mut Report::default())?;
    wait_for("two connected zones", || {
        let verdict = view(http)?["verdict"]["text"].to_string();
        Ok(verdict.contains("connected").then_some(()))
    })?;
    Ok(world)
}

#[test]
fn healthy_zones_cause_no_findings() -> Result<()> {
    let mut server = Standalone::start()?;
    let http = server.http();
    let remotes = Side::BOTH.map(|side| server.remotes(side));
    let mut world = connect_zones(&mut server)?;
    let quiet_since = Instant::now();
    routes::new_route(&mut world, &mut Report::default(), "10.77.0.0/24", "first")?;
    let wait = Wait::new("the end of the quiet time").deadline(2 * QUIET_TIME);
    wait.until(|| {
        let found = findings(http)?;
        ensure!(found.is_empty(), "nothing is wrong: {found:#?}");
        Ok((quiet_since.elapsed() >= QUIET_TIME).then_some(()))
    })?;
    let (status, screen) = command(&remotes, &["status"])?;
    ensure!(
        status == Some(0) && screen.contains("az1") && !screen.contains('!'),
        "{screen}"
    );
    ensure!(command(&remotes, &["doctor"])?.0 == Some(0), "no findings");
    Ok(())
}

#[test]
fn zones_and_findings_are_shown() -> Result<()> {
    let folder = tempfile::Builder::new().prefix("page-").tempdir()?;
    let mut server = Standalone::start()?;
    let http = server.http();
    let remotes = Side::BOTH.map(|side| server.remotes(side));
    let mut world = connect_zones(&mut server)?;
    let browser = Browser::start(folder.path())?;
    check_page(&browser, http, &world.zones[0])?;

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
    wait_for("the third zone", || {
        let is_there = view(http)?["zones"].to_string().contains("az3");
        Ok(is_there.then_some(()))
    })?;
    twin.nbctl.run("set NB_Global . name=az2")?;
    // A running ovn-ic would try to rename its row, and its gateway's address can only be registered once.
    twin.kill();
    let (status, screen) = command(&remotes, &["zone", "remove", "az3", "--force"])?;
    ensure!(status == Some(0), "{screen}");
    twin.start_again()?;
    wait_for_finding(http, "zone_twice", "az2", true)?;
    // The finding lapses while a busy machine keeps one of the twins from writing.
    eventually(|| {
        let (status, screen) = command(&remotes, &["doctor"])?;
        ensure!(
            status == Some(1) && screen.contains("name=NEW-NAME"),
            "{screen}"
        );
        Ok(())
    })?;
    twin.kill();
    wait_for_finding(http, "zone_twice", "az2", false)?;

    world.zones[1].kill();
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

/// Whether the page is as the server has sent it.
const IS_CURRENT: &str = "!document.title.includes('answer')
    && document.querySelector('link[rel=icon]').href == window.icon
    && document.querySelector('.verdict svg').checkVisibility()
    && !document.querySelector('p.if-stale').checkVisibility()
    && !document.querySelector('form button:disabled')
    && document.getElementById('databases').innerText.includes('standalone')";

/// Whether the page has taken back all that says how things are now.
const IS_STALE: &str = r"/answer from the server since \d\d \w+, [\d:]{8} UTC/.test(document.title)
    && document.querySelector('h1').innerText == document.title
    && document.querySelector('link[rel=icon]').href != window.icon
    && !document.querySelector('.verdict svg').checkVisibility()
    && document.querySelector('p.if-stale').checkVisibility()
    && !document.querySelector('form button:enabled')
    && [...document.querySelectorAll('[data-is=connection], [data-is=northbound]')].every(it => it.textContent == 'unknown')";

const PREFIX: &str = "staging-eu-central-cluster-";

fn register(server: &Standalone, names: impl IntoIterator<Item = String>) -> Result<()> {
    let insert =
        |name| json!({"op": "insert", "table": "Availability_Zone", "row": {"name": name}});
    let inserts: Vec<Value> = names.into_iter().map(insert).collect();
    let side = Side::Southbound;
    Client::unix(&server.socket(side))?.transact(side.database(), &inserts)?;
    Ok(())
}

/// Checks on a phone's screen that all 30 names are whole, and that no word of a command is broken.
fn check_layout(browser: &Browser) -> Result<()> {
    browser.set_viewport(400, 800)?;
    let whole = browser.value(&format!(
        "[...document.querySelectorAll('.tiles li')]
            .filter(it => /^{PREFIX}\\d\\d/.test(it.innerText) && it.scrollWidth <= it.clientWidth).length"
    ))?;
    ensure!(whole == 30, "{whole} names are whole");
    let broken = browser.value(
        "[...document.querySelectorAll('.cmd code')].flatMap(code => {
            const texts = document.createTreeWalker(code, NodeFilter.SHOW_TEXT), broken = [], range = new Range();
            for (let text; text = texts.nextNode();) for (const word of text.data.matchAll(/\\S+/g)) {
                range.setStart(text, word.index);
                range.setEnd(text, word.index + word[0].length);
                if (range.getClientRects().length > 1) broken.push(word[0]);
            }
            return broken;
        })",
    )?;
    ensure!(broken == json!([]), "{broken}");
    let width = browser.value("document.documentElement.scrollWidth")?;
    ensure!(width.as_u64().is_some_and(|it| it <= 400), "{width}");
    Ok(())
}

/// Copies the first command of the trace by keyboard after an update, and pastes it into the form.
fn check_copy(browser: &Browser, server: &Standalone, query: &str) -> Result<()> {
    ensure!(
        browser.value("!navigator.clipboard")? == true,
        "a secure context"
    );
    browser.value("document.querySelector('#trace .cmd button').focus()")?;
    register(server, ["late".to_owned()])?;
    browser.wait_until("document.getElementById('zone-late') != null")?;
    browser.value(
        "new MutationObserver(([it]) => window.said ??= it.addedNodes[0].data)
            .observe(document.activeElement, {childList: true})",
    )?;
    browser.press(&[ENTER])?;
    browser.wait_until("window.said == 'Copied' && document.activeElement.matches('button')")?;
    browser.value("document.querySelector('[name=from]').select()")?;
    browser.value("document.querySelector('[name=from]').focus()")?;
    browser.press(&[CONTROL, 'v'])?;
    let pasted = browser.value("document.activeElement.value")?;
    let trace = get(server.http(), &format!("/api/v1/trace?{query}"))?.body;
    let trace: Value = serde_json::from_str(&trace)?;
    ensure!(pasted == trace["commands"][0]["line"], "{pasted}\n{trace}");
    Ok(())
}

/// Checks that a selected event or name stays selected while a new one arrives before it.
fn check_selection(browser: &Browser, server: &Standalone) -> Result<()> {
    for (selector, zone) in [
        ("#events p", "second"),
        (".tiles li:not(.flagged)", "first"),
    ] {
        let select = format!(
            "getSelection().selectAllChildren(document.querySelector('{selector}')), String(getSelection())"
        );
        let selected = browser.value(&select)?;
        register(server, [zone.to_owned()])?;
        browser.wait_until(&format!(
            "['events', 'map'].every(id => document.getElementById(id).textContent.includes('{zone}'))"
        ))?;
        let found = browser.value("String(getSelection())")?;
        ensure!(
            selected != "" && found == selected,
            "{selected} became {found}"
        );
    }
    Ok(())
}

/// Checks on a phone's screen that a link opens its finding, and what is left of a zone without details.
fn check_many_zones(browser: &Browser, server: &Standalone) -> Result<()> {
    let names = (1..=70).map(|it| format!("zone{it}"));
    register(server, names.chain(["two  spaces".to_owned()]))?;
    browser.wait_until("document.getElementById('zones').innerText.includes('two  spaces')")?;
    browser.wait_until(
        "['gateways', 'ports'].every(it => document.querySelector(`.brief [data-is=${it}]`).checkVisibility())",
    )?;
    browser.wait_until("document.querySelector('a.no:not(.pending)') != null")?;
    // The second click does not change the address.
    for _ in 0..2 {
        let is_opened = browser.value(
            "(link => {
                const details = document.getElementById(link.hash.slice(1)).firstElementChild;
                details.open = false;
                link.click();
                return details.open;
            })(document.querySelector('a.no:not(.pending)'))",
        )?;
        ensure!(is_opened == true, "the finding stays closed");
    }
    Ok(())
}

/// Checks that the banner of a stale page does not hide the target of a link.
fn check_banner(browser: &Browser) -> Result<()> {
    let gap = browser.value(
        "document.querySelector('nav a[href=\"#zones\"]').click(),
            document.getElementById('zones').getBoundingClientRect().top
                - document.querySelector('.verdict').getBoundingClientRect().bottom",
    )?;
    ensure!(gap.as_f64().is_some_and(|it| it >= 0.0), "{gap}");
    Ok(())
}

/// Answers with status 503 at the address of a server that was killed, until the page says so.
fn check_error_status(browser: &Browser, http: SocketAddr) -> Result<()> {
    let listener = wait_for("the port", || Ok(TcpListener::bind(http).ok()))?;
    listener.set_nonblocking(true)?;
    wait_for("the status on the page", || {
        while let Ok((mut stream, _)) = listener.accept() {
            // A browser also opens connections in advance, and may never use them.
            stream.set_read_timeout(Some(Duration::from_millis(200)))?;
            if stream.read(&mut [0; 8192]).is_ok_and(|count| count > 0) {
                stream.write_all(b"HTTP/1.0 503 Service Unavailable\r\n\r\n")?;
            }
        }
        let is_said = browser.value(&format!(
            "{IS_STALE} && document.title.includes('status 503')"
        ))?;
        Ok((is_said == true).then_some(()))
    })
}

#[test]
fn page_fits_a_phone_copies_commands_and_notices_a_failed_server() -> Result<()> {
    let folder = tempfile::Builder::new().prefix("page-").tempdir()?;
    let mut server = Standalone::start()?;
    let browser = Browser::start(folder.path())?;
    let query = format!("from={PREFIX}01&to={PREFIX}02");
    let port = server.http().port();
    browser.open(&format!("http://{OTHER_HOST}:{port}/?{query}"))?;
    browser.value("window.icon = document.querySelector('link[rel=icon]').href")?;
    browser.wait_until("document.querySelector('svg.ok') != null")?;

    server.node.signal(Signal::STOP)?;
    browser.wait_until(IS_STALE)?;
    server.node.signal(Signal::CONT)?;
    browser.wait_until(IS_CURRENT)?;

    register(&server, (1..=30).map(|it| format!("{PREFIX}{it:02}")))?;
    browser.wait_until(
        "document.querySelector('#trace .cmd') && document.getElementById('map') != null",
    )?;
    check_layout(&browser)?;
    check_copy(&browser, &server, &query)?;
    check_selection(&browser, &server)?;
    check_many_zones(&browser, &server)?;
    let console = browser.console()?;
    ensure!(console.is_empty(), "{console:#?}");

    server.node.kill9();
    browser.wait_until(IS_STALE)?;
    check_banner(&browser)?;
    check_error_status(&browser, server.http())?;
    server.start_again()?;
    browser.wait_until(IS_CURRENT)
}
