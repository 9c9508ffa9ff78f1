//! `make demo`: three zones with real packets around ovn-ic-db, until Ctrl-C.
//!
//! The demo needs no signal handler, because the world is removed when this process exits.

use std::net::{Ipv4Addr, Shutdown, TcpListener, TcpStream};
use std::os::fd::OwnedFd;
use std::process::{Command, ExitCode};

use anyhow::{Context, Result, ensure};
use test_harness::packets::{HTTP_PORT, Options, Ovn, World};

fn main() -> ExitCode {
    let Err(error) = demo();
    eprintln!("demo: {error:#}");
    ExitCode::FAILURE
}

fn options() -> Result<Options> {
    let variable = |name| std::env::var(name).ok().filter(|value| !value.is_empty());
    let mut options = Options::default();
    if let Some(release) = variable("OVN") {
        options.ovn = Ovn::parse(&release)?;
    }
    if let Some(nodes) = variable("NODES") {
        options.nodes = nodes.parse().unwrap_or(0);
        let is_valid = (1..=5).contains(&options.nodes);
        ensure!(is_valid, "NODES must be from 1 to 5, not {nodes:?}");
    }
    Ok(options)
}

fn demo() -> Result<std::convert::Infallible> {
    let options = options()?;
    println!("Starting three zones with OVN and Open vSwitch, in namespaces of their own...");
    let world = World::start(&options)?;
    world.run("internet", "start_publishers")?;
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
    let page = listener.local_addr()?;
    let is_sudo = std::env::var_os("SUDO_USER").is_some();
    let sudo = if is_sudo { "sudo " } else { "" };
    let on = format!("{sudo}nsenter {}", world.sandbox().entry());
    println!(
        "
The pods of az1, az2 and az3 reach each other, and their gateways run ping --publish. The page: http://{page}/

Type in another terminal:

  1. Ping from a pod of az1 to one of az2.
     {on} pod1 ping -c3 10.17.0.2
  2. Take the gateway from az2's port. The pings stop, and the page shows why within 30 s.
     {on} az2 ovn-nbctl lrp-del-gateway-chassis az2-ts gw-az2
  3. Ask where the path ends.
     {on} db1 ovn-ic-db trace 10.16.0.2 10.17.0.2
  4. Give the gateway back, and make az2's link too small. The gateways publish that within a minute.
     {on} az2 ovn-nbctl lrp-set-gateway-chassis az2-ts gw-az2 10
     {on} internet ip link set wan2 mtu 1300
     {on} az1 ovn-ic-db ping --host 198.51.100.101
  5. Cut az3's gateway off. The page marks its tunnels within 10 s, and names the gateway 20 s later.
     {on} internet ip link set wan3 down
  6. Let az2 learn no routes. Only its own databases show that.
     {on} az2 ovn-nbctl set NB_Global . options:ic-route-learn=false
     {on} db1 ovn-ic-db doctor --zone-nb unix:../az2/ovnnb_db.sock --zone-sb unix:../az2/ovnsb_db.sock

Without a command you get a shell. In that of db1 you are the operator: try ovn-ic-db doctor or ovn-ic-db guard suggest.
Ctrl-C here removes everything."
    );
    // Each connection to the page is carried into the node's namespace by a shell there.
    let relay = format!("exec 3<>/dev/tcp/127.0.0.1/{HTTP_PORT} 4<&0; cat <&4 >&3 & cat <&3");
    loop {
        let (browser, _) = listener.accept().context("cannot serve the page")?;
        let command = world.sandbox().command("db1", &relay);
        std::thread::spawn(move || serve(command, &browser));
    }
}

fn serve(mut relay: Command, browser: &TcpStream) -> std::io::Result<()> {
    let socket = || browser.try_clone().map(OwnedFd::from);
    relay.stdin(socket()?).stdout(socket()?);
    relay.stderr(std::process::Stdio::null()).status()?;
    // This also ends the `cat` that reads from the browser.
    browser.shutdown(Shutdown::Both)
}
