//! Packet losses that the interconnection databases cannot show. `ping` or `--zone` must name the zone and the cause.

use anyhow::{Context, Result, ensure};
use test_harness::packets::{Options, Ovn, World};
use test_harness::wait::eventually;

use crate::root::packets::evidence::{PING, ZONES};

/// Waits until a command at `az1` has this exit status, and these words in its output.
pub fn expect(world: &World, line: &str, status: i32, words: &str) -> Result<()> {
    eventually(|| {
        let output = world.output("az1", line)?;
        let text = output.to_string();
        let text = text.split_whitespace().collect::<Vec<_>>().join(" ");
        ensure!(
            output.status == Some(status) && text.contains(words),
            "{line}: expected {status}, {words}:\n{output}"
        );
        Ok(())
    })
}

fn ping_finds_losses(world: &World) -> Result<()> {
    let mut pings = world.start_pings("pod1", "10.18.0.2")?;
    expect(world, PING, 0, "1442")?;
    expect(world, &format!("{PING} 10.17.0.2 --size 1400"), 0, "az2")?;
    expect(world, &format!("on db1 {PING}"), 2, "az1-gw of az1")?;
    // Docker grants this capability by default.
    let with = |capabilities| format!("setpriv --bounding-set=-all{capabilities} {PING}");
    expect(world, &with(",+net_raw"), 0, "1442")?;
    expect(world, &with(""), 2, "NET_RAW")?;
    // Each report has a line for each of the two other zones, so a third line is from a later run.
    let watch = format!(
        r#": >watched; {PING} --watch >>watched &
        await eval '! kill -0 $! || [ "$(grep -c "az[23].*1442" watched)" -gt 2 ]'
        cat watched; kill $!; wait $!"#
    );
    expect(world, &watch, 0, "1442")?;
    world.run("internet", "ip link set wan2 mtu 1300")?;
    expect(world, PING, 3, "az2 need an MTU of at most 124")?;
    world.run("internet", "ip link set wan2 mtu 1500 down")?;
    expect(world, PING, 1, "1 of 2 zones does not answer")?;
    world.run("internet", "ip link set wan2 up")?;
    pings.check_none_lost()
}

fn zones_show_losses(world: &World) -> Result<()> {
    let doctor = format!("ovn-ic-db doctor --host 198.51.100.101 {ZONES}");
    let trace = doctor.replace("doctor", "trace 10.16.0.2 10.17.0.2");
    for (mistake, cause, undo) in [
        (
            "set NB_Global . options:ic-route-learn=false",
            "ic-route-learn is off",
            "set NB_Global . options:ic-route-learn=true",
        ),
        (
            "lr-policy-add router 100 'ip4.src == 10.16.0.0/16' drop",
            "policy of priority 100",
            "lr-policy-del router",
        ),
        (
            "acl-add net-pod2 to-lport 100 'ip4.src == 10.16.0.0/16' drop",
            "ACL of priority 100",
            "acl-del net-pod2",
        ),
    ] {
        world.run("az2", &format!("ovn-nbctl {mistake}"))?;
        expect(world, &doctor, 1, cause)?;
        expect(world, &trace, 1, "back: in az2,")?;
        world.run("az2", &format!("ovn-nbctl {undo}"))?;
        expect(world, &trace, 0, "sent to port pod2 (ovn-trace)")?;
    }
    world.run(
        "az2",
        "ovn-nbctl set NB_Global . options:ic-route-{adv,learn}=false",
    )?;
    let remedy = "ovn-nbctl set NB_Global . options:ic-route-learn=true options:ic-route-adv=true";
    expect(world, &doctor, 1, &format!("az2$ {remedy}"))?;
    let mut bystander = world.start_pings("pod1", "10.18.0.2")?;
    world.run("az2", remedy)?;
    world.wait_all_reach()?;
    bystander.check_none_lost()?;
    expect(world, &doctor, 0, "succeed in 6 of 6 directions")?;
    let other = "--zone-nb tcp:198.51.100.101:6645 --zone-sb tcp:198.51.100.101:6646";
    expect(
        world,
        &format!("{trace} {other}"),
        3,
        "does not serve OVN_Northbound",
    )?;
    expect(
        world,
        &format!("PATH=/run/world/bin; {trace}"),
        3,
        "ovn-trace is not installed",
    )
}

/// With the `ovn-trace` of an older release, `doctor` and `trace` print commands that use the zone's own one.
fn zone_has_its_own_ovn_trace(world: &World, older: Ovn) -> Result<()> {
    let older = older.program("ovn-trace", "ovn-common")?;
    let with_older = format!("PATH={}:$PATH", older.with_file_name("").display());
    // The printed commands name the usual sockets. Each command runs in its host's folder.
    world.run("az2", "ln -s /proc/self/cwd /run/ovn")?;
    let acls = "acl-add net-pod2 from-lport 100 ip4 allow-related -- acl-add net-pod2 to-lport 100 ip4 drop";
    world.run("az2", &format!("ovn-nbctl {acls}"))?;
    let zone = "--zone-nb unix:../az2/ovnnb_db.sock --zone-sb unix:../az2/ovnsb_db.sock";
    for (vendor, start) in [("kube-ovn", "kubectl "), ("other", "ovn-ic-db ")] {
        let mark = format!("ovn-nbctl set Logical_Router router external_ids:vendor={vendor}");
        world.run("az2", &mark)?;
        for command in ["doctor", "trace 10.16.0.2 10.17.0.2"] {
            let line = format!("{with_older} ovn-ic-db {command} --host 198.51.100.101 {zone}");
            let printed = eventually(|| {
                let output = world.output("az1", &line)?;
                ensure!(output.status == Some(3), "{line}:\n{output}");
                let mut lines = output.stdout.lines();
                let printed = lines.find_map(|it| it.trim().strip_prefix("az2$ "));
                let printed = printed.filter(|it| it.starts_with(start));
                Ok(printed.with_context(|| output.to_string())?.to_owned())
            })?;
            let typed = format!("on az2 bash -ec '{}'", printed.replace('\'', r"'\''"));
            expect(world, &typed, 1, "ACL of priority 100")?;
        }
    }
    world.run("az2", "ovn-nbctl acl-del net-pod2").map(drop)
}

/// A zone is read at its usual ports, plain and with TLS, and a finding from it can be accepted.
fn zone_is_read_over_the_network(world: &World) -> Result<()> {
    let listen = "ovs-pki --dir=ca --log=pki.log init; ovs-pki --dir=ca --log=pki.log --batch req+sign az2 switch
        relay() { daemon $1 ovsdb-server --remote=ptcp:$3 --remote=pssl:1$3 -p az2-privkey.pem -c az2-cert.pem \\
            -C ca/switchca/cacert.pem relay:$2:unix:$HOME/ovn$1_db.sock; }
        relay nb OVN_Northbound 6641; relay sb OVN_Southbound 6642
        ovn-nbctl set NB_Global . options:ic-route-learn=false";
    world.run("az2", listen)?;
    let plain = "--zone 198.51.100.2";
    let tls = "--zone-nb ssl:198.51.100.2:16641 --zone-sb ssl:198.51.100.2:16642 --zone-private-key ../az2/az2-privkey.pem \
        --zone-certificate ../az2/az2-cert.pem --zone-ca-cert ../az2/ca/switchca/cacert.pem";
    let doctor = |words: &str| format!("on db1 ovn-ic-db doctor {words}");
    for flags in [plain, tls] {
        expect(world, &doctor(flags), 1, "ic-route-learn is off")?;
    }
    let accept = doctor(&format!("accept route-not-learned-az2 {plain}"));
    world.run("az1", &accept)?;
    expect(world, &doctor(plain), 0, "1 accepted")?;
    let undo = "ovn-nbctl set NB_Global . options:ic-route-learn=true";
    world.run("az2", undo).map(drop)
}

fn ping_uses_ipv6(world: &World) -> Result<()> {
    for number in 1..=2 {
        let line = format!(
            r#"ovs-vsctl set Open_vSwitch . external_ids:ovn-encap-ip='"2001:db8::{number}"'
               ovn-nbctl add Logical_Router_Port az{number}-ts networks '"fd00:100::{number}/64"'"#
        );
        world.run(&format!("az{number}"), &line)?;
    }
    expect(world, &format!("{PING} az2"), 0, "1422")?;
    expect(world, &format!("{PING} fd00:100::2"), 0, "1422")
}

fn ping_uses_vxlan(world: &World) -> Result<()> {
    world.run(
        "db1",
        "ovn-ic-nbctl set IC_NB_Global . options:vxlan_mode=true",
    )?;
    for zone in ["az1", "az2", "az3"] {
        world.run(zone, "use_vxlan")?;
    }
    expect(world, PING, 0, "1450")
}

pub fn play(ovn: Ovn) -> Result<()> {
    let world = World::start(&Options {
        ovn,
        ..Options::default()
    })?;
    world.with_logs(|world| {
        ping_finds_losses(world)?;
        zones_show_losses(world)?;
        match ovn {
            Ovn::Installed => {}
            Ovn::Newer => zone_has_its_own_ovn_trace(world, Ovn::Installed)?,
            Ovn::V26_03 | Ovn::V26_09 => zone_has_its_own_ovn_trace(world, Ovn::Newer)?,
        }
        zone_is_read_over_the_network(world)?;
        ping_uses_ipv6(world)
    })
}

#[test]
fn losses_are_named_with_ovn_23_03() -> Result<()> {
    play(Ovn::Installed)
}

#[test]
fn losses_are_named_with_ovn_25_03() -> Result<()> {
    play(Ovn::Newer)
}

#[test]
fn ping_uses_vxlan_with_ovn_25_03() -> Result<()> {
    let options = Options {
        ovn: Ovn::Newer,
        ..Options::default()
    };
    World::start(&options)?.with_logs(ping_uses_vxlan)
}
