//! One node, started by the guide's command with Docker and with containerd, and without any privileges.

use std::fs;

use anyhow::{Context, Result, ensure};
use test_harness::container::containerd::Containerd;
use test_harness::container::docker::{docker, privileged};
use test_harness::container::writers::wait_for_names;
use test_harness::container::{Container, HostNetwork, Sandbox};
use test_harness::wait::wait_for;
use test_harness::world::interconnect::Side;

const HEALTH: [&str; 2] = ["ovn-ic-db", "health"];
/// Maximum size of the image in bytes, without the program, which in a test build is much larger than in a release.
const MAX_IMAGE_SIZE: u64 = 100_000_000;

/// Runs the commands of the guide and of the deployment's scripts.
fn check_tools(container: &Container) -> Result<()> {
    let exec = |line: &str| container.exec(&line.split(' ').collect::<Vec<_>>());
    let northbound = exec("ovn-ic-nbctl show")?;
    ensure!(northbound.contains("Transit_Switch ts"), "{northbound}");
    let subnet = exec("ovn-ic-nbctl get Transit_Switch ts external_ids:subnet")?;
    ensure!(subnet.contains("169.254.100.0/24"), "{subnet}");
    exec("ovn-ic-sbctl show")?;
    let dump = exec("ovsdb-client dump unix:/var/run/ovn/ovn_ic_sb_db.sock")?;
    ensure!(dump.contains("Availability_Zone table"), "{dump}");
    let version = exec("ovsdb-tool db-version /etc/ovn/ovn_ic_nb_db.db")?;
    ensure!(version.trim() == "1.4.0", "{version}");
    let version = exec("ovn-appctl -t /var/run/ovn/ovn_ic_nb_db.ctl version")?;
    ensure!(version.contains("ovn-ic-db"), "{version}");
    exec("ovn-ctl status_ovsdb")?;
    exec("apt-get check")?;
    exec("bash ovn-ic-healthcheck.sh --timeout=120")?;
    exec("/kube-ovn/ovn-ic-healthcheck.sh --alive --timeout=120")?;
    Ok(())
}

/// Removes the rows of deleted zones, by the script and by the single steps of the deployment's script.
fn check_clean_up(container: &Container) -> Result<()> {
    let sbctl = |line: &str| {
        let words = ["ovn-ic-sbctl"].into_iter().chain(line.split(' '));
        container.exec(&words.collect::<Vec<_>>())
    };
    let zone = sbctl("create Availability_Zone name=az1")?
        .trim()
        .to_owned();
    let encap = "--id=@e create Encap type=geneve ip=192.0.2.1 gateway_name=gw";
    let gateway =
        format!("create Gateway name=gw availability_zone={zone} hostname=node1 encaps=@e");
    sbctl(&format!("{encap} -- {gateway}"))?;
    let clean = |kind: &str, name: &str| container.exec(&["bash", "clean-ic-az-db.sh", kind, name]);
    for (number, kind, name) in [(2, "az", "az2"), (3, "node", "node3")] {
        let gone = sbctl(&format!("create Availability_Zone name=az{number}"))?;
        let encap = format!("--id=@e create Encap type=geneve ip=192.0.2.{number} gateway_name=g");
        let row = format!("create Gateway name=gw{number} hostname=node{number} encaps=@e");
        sbctl(&format!(
            "{encap} -- {row} availability_zone={}",
            gone.trim()
        ))?;
        let output = clean(kind, name)?;
        ensure!(output.contains("deleted from Gateway: 1"), "{output}");
        ensure!(clean(kind, name).is_err(), "{name} was removed twice");
        let zones = sbctl("--bare --columns=name list Availability_Zone")?;
        ensure!(zones.trim() == "az1", "{zones}");
    }
    let find = "--format=csv --data=bare --no-heading --columns=_uuid find";
    let found = sbctl(&format!("{find} Availability_Zone name=az1"))?;
    ensure!(found.trim() == zone, "{found}");
    for table in ["Gateway", "Route", "Port_Binding"] {
        let rows = sbctl(&format!("{find} {table} availability_zone={zone}"))?;
        for row in rows.split_whitespace() {
            sbctl(&format!("destroy {table} {row}"))?;
        }
    }
    sbctl(&format!("destroy Availability_Zone {zone}"))?;
    let shown = sbctl("show")?;
    ensure!(shown.trim().is_empty(), "{shown}");
    Ok(())
}

/// Checks that the image has the licence notices of the compiled-in code, and the manual.
fn check_documents(sandbox: &Sandbox, container: &Container) -> Result<()> {
    let inside = format!("{}:/usr/share/doc/ovn-ic-db/NOTICES", container.name);
    let copy = sandbox.folder().join("NOTICES");
    docker(&["cp", &inside, copy.to_str().context("UTF-8")?])?;
    let notices = String::from_utf8_lossy(&fs::read(copy)?).into_owned();
    ensure!(notices.contains("\nopenraft ") && notices.contains("jemalloc"));
    let page = "/usr/share/doc/ovn-ic-db-server/docs/user/lost-majority.md";
    docker(&["cp", &format!("{}:{page}", container.name), "-"])?;
    Ok(())
}

#[test]
fn guide_command_works_with_docker() -> Result<()> {
    let sandbox = Sandbox::new()?;
    let place = sandbox.place(0)?;
    let volumes = place.volumes();
    let network = HostNetwork::new(&sandbox)?;
    let mode = network.mode();
    let mut options = vec!["--network", &mode];
    options.extend(privileged()?);
    options.extend(volumes.iter().map(String::as_str));
    let command = [&sandbox.images.ours, "bash", "start-ic-db.sh"];
    let container = sandbox.run("ovn-ic-db", &options, &command)?;
    container.wait_for(&HEALTH)?;
    network.wait_for_transit_switch()?;
    check_tools(&container)?;
    check_clean_up(&container)?;
    check_documents(&sandbox, &container)?;
    let program_size = container.exec(&["stat", "--format=%s", "/usr/bin/ovn-ic-db"])?;
    let ready = network.http_get("/readyz")?;
    ensure!(ready.split(' ').nth(1) == Some("200"), "{ready}");
    let console = container.logs()?;
    for (short, name) in [("nb", "OVN_IC_Northbound"), ("sb", "OVN_IC_Southbound")] {
        ensure!(console.contains(name), "{console}");
        let log = place.log(short)?;
        ensure!(log.contains(name), "{short}: {log}");
    }
    container.stop()?;
    ensure!(
        place
            .names("run")?
            .iter()
            .all(|name| !name.ends_with("pid"))
    );

    let labels = container.inspect("json .Config.Labels")?;
    for label in ["title", "licenses", "version", "revision"] {
        let label = format!("org.opencontainers.image.{label}");
        ensure!(labels.contains(&label), "{labels}");
    }
    ensure!(!labels.contains("unknown"), "{labels}");

    let image = &sandbox.images.ours;
    let size = docker(&["image", "inspect", "--format", "{{.Size}}", image])?;
    let size = size.trim().parse::<u64>()? - program_size.trim().parse::<u64>()?;
    ensure!(size < MAX_IMAGE_SIZE, "the image has {size} bytes");
    Ok(())
}

#[test]
fn commands_of_the_guide_and_the_tutorial_work_with_containerd() -> Result<()> {
    let sandbox = Sandbox::new()?;
    let containerd = Containerd::with_image(&sandbox)?;
    let network = HostNetwork::new(&sandbox)?;
    let serve = |name, options: &[&str], command: &[&str]| {
        serve_with_containerd(&sandbox, &containerd, &network, name, options, command)
    };
    let script = ["bash", "start-ic-db.sh"];
    serve("guide", &["--privileged"], &script)?;
    serve("tutorial", &[], &[])?;
    containerd.remove_all()
}

fn serve_with_containerd(
    sandbox: &Sandbox,
    containerd: &Containerd,
    network: &HostNetwork,
    name: &str,
    options: &[&str],
    command: &[&str],
) -> Result<()> {
    let place = sandbox.place_named(name)?;
    let binds = place.binds();
    let log = place.path().join("console");
    let log_uri = format!("file://{}", log.display());
    let name = sandbox.name(name);
    let host_network = network.ctr_option()?;
    let mut line = vec!["run", "--detach", &host_network];
    line.extend(options);
    line.extend(["--log-uri", &log_uri]);
    line.extend(binds.iter().map(String::as_str));
    line.extend([containerd.image(), &name]);
    line.extend(command);
    containerd.ctr(&line)?;
    let exec = |line: &[&str]| {
        let fixed = ["tasks", "exec", "--exec-id", "e", &name];
        containerd.ctr(&[&fixed[..], line].concat())
    };
    let healthy = wait_for("health", || Ok(exec(&HEALTH).ok()));
    healthy.with_context(|| fs::read_to_string(&log).unwrap_or_default())?;
    network.wait_for_transit_switch()?;
    ensure!(exec(&["ovn-ic-nbctl", "show"])?.contains("Transit_Switch ts"));
    containerd.ctr(&["tasks", "kill", &name])?;
    wait_for("the end", || {
        let tasks = containerd.ctr(&["tasks", "list"])?;
        let own = tasks.lines().find(|line| line.starts_with(&name));
        Ok(own.filter(|line| line.contains("STOPPED")).map(drop))
    })?;
    let console = fs::read_to_string(&log)?;
    ensure!(console.contains("starts as process 1"), "{console}");
    // The last lines of the console may be missing in containerd's file, but not in the log file.
    let output = place.log("nb")?;
    ensure!(output.trim_end().ends_with("|stopped"), "{output}");
    Ok(())
}

#[test]
fn container_works_without_privileges() -> Result<()> {
    let sandbox = Sandbox::new()?;
    let place = sandbox.place(0)?;
    place.give_to(65534)?;
    let volumes = place.volumes();
    let mut options = vec!["--network=none", "--cap-drop", "ALL", "--read-only"];
    options.extend(["--user", "65534", "--security-opt", "no-new-privileges"]);
    options.extend(["--health-interval=1s", "--env", "TS_NUM=3"]);
    options.extend(volumes.iter().map(String::as_str));
    let command = [&sandbox.images.ours, "/kube-ovn/start-ic-db.sh"];
    let container = sandbox.run("bare", &options, &command)?;
    let switches = wait_for_names(&place, Side::Northbound, "Transit_Switch", |it| {
        it.len() == 3
    });
    switches.with_context(|| container.logs().unwrap_or_default())?;
    wait_for("Docker's health status", || {
        let health = container.inspect(".State.Health.Status")?;
        Ok((health == "healthy").then_some(()))
    })
    .with_context(|| container.logs().unwrap_or_default())?;
    let list = container.exec(&["ovn-ic-nbctl", "ts-list"])?;
    ensure!(list.lines().count() == 3, "{list}");
    container.stop()?;
    ensure!(place.file(Side::Southbound).exists());
    Ok(())
}

/// Debian maps a host's own name to 127.0.1.1, and an operator adds the real address below that line.
#[test]
fn name_resolves_to_all_its_lines_of_the_hosts_file() -> Result<()> {
    let mut sandbox = Sandbox::new()?;
    let images = [sandbox.images.ours.clone(), sandbox.images.minimal.clone()];
    for (number, image) in images.iter().enumerate() {
        let address = sandbox.address(number)?;
        let hosts = sandbox.folder().join(format!("hosts{number}"));
        fs::write(&hosts, format!("127.0.1.1 db.test\n{address} db.test\n"))?;
        let volume = format!("--volume={}:/etc/hosts:ro", hosts.display());
        let mut options = vec!["--network", sandbox.network()?, "--ip", &address];
        options.extend([&volume, "--env=OVN_IC_DB_LISTEN=db.test"]);
        let container = sandbox.run(&format!("named{number}"), &options, &[image])?;
        container.wait_for(&HEALTH)?;
        container.exec(&[
            "ovn-ic-db",
            "zone",
            "list",
            "--timeout=120",
            "--host",
            &address,
        ])?;
    }
    Ok(())
}

/// The image without a shell serves, reports its health and stops like the other one.
#[test]
fn minimal_image_serves() -> Result<()> {
    let sandbox = Sandbox::new()?;
    let options = ["--network=none", "--cap-drop", "ALL", "--user", "65534"];
    let image = &sandbox.images.minimal;
    let container = sandbox.run("minimal", &options, &[image])?;
    container.wait_for(&HEALTH)?;
    ensure!(container.exec(&["sh", "-c", "true"]).is_err());
    check_documents(&sandbox, &container)?;
    container.stop()
}
