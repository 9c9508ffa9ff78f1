//! Gateways run `ping --publish`. Each fault of the tunnels must give its one finding at each node, and sound zones none
//! that is critical.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use ic_view::view::{Finding, FindingKind, PathState, Severity, Tunnels, View};
use test_harness::packets::{HTTP_PORT, Options, World, host_address};
use test_harness::programs::require;
use test_harness::wait::eventually;

/// A part of a finding's delay. Results that are fresher than this outlast a step of the clock by as much.
const SKIP: Duration = Duration::from_secs(6);

/// A world with publishers.
pub struct Watched<'a> {
    pub world: &'a World,
    pub nodes: u8,
    pub zones: u8,
}

fn view(world: &World, node: &str) -> Result<View> {
    Ok(serde_json::from_value(world.view(node)?)?)
}

fn tunnels(view: &View) -> Result<&Tunnels> {
    view.tunnels.as_deref().context("no gateway publishes")
}

fn of_tunnels(findings: &[Finding]) -> impl Iterator<Item = &Finding> {
    use FindingKind::{GatewayCutOff, TunnelDown, TunnelLoss, TunnelMtu, TunnelSilent};
    findings.iter().filter(|it| {
        [
            TunnelDown,
            TunnelSilent,
            TunnelLoss,
            TunnelMtu,
            GatewayCutOff,
        ]
        .contains(&it.kind)
    })
}

/// Checks that each zone publishes, and that each path that answers has been measured in full.
fn check_settled(tunnels: &Tunnels) -> Result<()> {
    let mut up = tunnels.paths.iter().filter(|it| it.state == PathState::Up);
    ensure!(
        tunnels.zones.iter().all(|it| !it.publishers.is_empty())
            && (tunnels.counts.total() == 0 || tunnels.counts.tested() > 0)
            && tunnels.counts.inconclusive == 0
            && up.all(|it| it.figures.largest_packet.is_some()),
        "{tunnels:#?}"
    );
    Ok(())
}

/// Starts the missing publishers, and waits until they see one fault of a kind, or `nothing`.
pub fn wait_seen(world: &World, kind: &str) -> Result<()> {
    world.run("internet", "start_publishers")?;
    eventually(|| {
        world.recompute_flows()?;
        let view = view(world, "db1")?;
        check_settled(tunnels(&view)?)?;
        let seen: Vec<_> = of_tunnels(&view.findings)
            .chain(of_tunnels(&view.pending))
            .collect();
        let kinds: Vec<_> = seen.iter().map(|it| it.kind.name()).collect();
        ensure!(
            kinds == Vec::from_iter((kind != "nothing").then_some(kind)),
            "{seen:#?}"
        );
        Ok(())
    })
}

/// Returns the options of a world under TLS and the enforcing guard.
pub fn guarded(nodes: u8) -> Options {
    Options {
        nodes,
        is_guarded: true,
        ..Options::default()
    }
}

/// Calls `scenario` in a guarded world with two or three zones, in which no publisher runs yet.
pub fn in_world(zones: u8, nodes: u8, scenario: impl FnOnce(&Watched) -> Result<()>) -> Result<()> {
    require("nft", "nftables")?;
    World::start(&guarded(nodes))?.with_logs(|world| {
        if zones == 2 {
            world.run("az3", "stop ovn-ic; stop ovs-vswitchd")?;
            world.run_until_ok("db1", "ovn-ic-db zone remove az3 --yes --force")?;
        }
        scenario(&Watched {
            world,
            nodes,
            zones,
        })
    })
}

/// Plays scenarios that begin and end with tunnels that answer.
pub fn play(zones: u8, nodes: u8, scenarios: &[fn(&Watched) -> Result<()>]) -> Result<()> {
    in_world(zones, nodes, |watched| {
        watched.world.run("internet", "start_publishers")?;
        watched.wait_all_answer()?;
        scenarios.iter().try_for_each(|scenario| scenario(watched))
    })
}

impl Watched<'_> {
    pub fn nodes(&self) -> impl Iterator<Item = String> {
        (1..=self.nodes).map(|it| format!("db{it}"))
    }

    /// Waits until each node has the sentence that begins so, and no finding about tunnels.
    pub fn wait_sound(&self, sentence: &str) -> Result<()> {
        self.nodes().try_for_each(|node| {
            eventually(|| {
                let view = view(self.world, &node)?;
                let tunnels = tunnels(&view)?;
                let findings: Vec<_> = of_tunnels(&view.findings)
                    .chain(of_tunnels(&view.pending))
                    .collect();
                ensure!(
                    tunnels.text.to_string().starts_with(sentence) && findings.is_empty(),
                    "{node}: {tunnels:#?} {findings:#?}"
                );
                Ok(())
            })
        })
    }

    pub fn wait_all_answer(&self) -> Result<()> {
        let paths = self.zones * (self.zones - 1);
        self.wait_sound(&format!(
            "The tunnels answer: {paths} of {paths} paths were tested."
        ))?;
        eventually(|| check_settled(tunnels(&view(self.world, "db1")?)?))
    }

    /// Waits until each node has this finding about tunnels and no other, and until it says these phrases.
    pub fn wait_finding(&self, key: &str, severity: Severity, phrases: &[&str]) -> Result<()> {
        self.nodes().try_for_each(|node| {
            eventually(|| {
                let view = view(self.world, &node)?;
                let paths = &tunnels(&view)?.paths;
                let is_fresh = paths
                    .iter()
                    .all(|it| Duration::from_millis(view.time.saturating_sub(it.measured)) < SKIP);
                if is_fresh && view.pending.iter().any(|it| it.key == key) {
                    self.world.skip_time(&node, SKIP)?;
                }
                let findings: Vec<_> = of_tunnels(&view.findings).collect();
                let text = serde_json::to_string(&findings)?;
                ensure!(
                    matches!(findings[..], [it] if it.key == key && it.severity == severity)
                        && phrases.iter().all(|it| text.contains(it)),
                    "{node} lacks {key} with {phrases:?}: {text}\n{:#?}\n{paths:#?}",
                    view.pending
                );
                Ok(())
            })
        })
    }

    /// Returns the key of a finding about az2. With two zones, it is not known at which end the fault is.
    pub fn about_az2(&self, word: &str) -> String {
        match self.zones {
            2 => format!("path-{word}-az1-az2"),
            _ => format!("gateway-{word}-az2"),
        }
    }

    fn repair(&self) -> Result<()> {
        self.world.run(
            "internet",
            "nft flush ruleset; ip link set wan2 up mtu 1500; start_publishers",
        )?;
        self.wait_all_answer()
    }
}

pub fn dead_gateway(watched: &Watched) -> Result<()> {
    let world = watched.world;
    world.run(
        "az2",
        "stop publisher KILL; on internet ip link set wan2 down",
    )?;
    let phrases = [
        "az2 (az2-gw)",
        "nor does az2-gw answer",
        "The publisher on az2-gw of az2 went silent",
    ];
    watched.wait_finding(&watched.about_az2("down"), Severity::Critical, &phrases)?;
    eventually(|| {
        let trace = world.output("db1", "ovn-ic-db trace az1 az2")?;
        ensure!(
            trace.status == Some(3) && trace.stdout.contains("a tunnel on it is down"),
            "{trace}"
        );
        world.run("db1", "ovn-ic-db status | grep 'down from az1'")?;
        let zone = world.json("db1", "ovn-ic-db zone show az2 --format json")?;
        ensure!(zone["tunnels"]["paths"][0]["state"] == "down", "{zone:#}");
        let request = format!(
            "exec 3<>/dev/tcp/127.0.0.1/{HTTP_PORT}; printf 'GET /metrics HTTP/1.0\\r\\n\\r\\n' >&3; cat <&3"
        );
        let metrics = world.run("db1", &request)?;
        for sample in [
            r#"ovn_ic_db_findings{kind="tunnel_down",severity="critical"} 1"#,
            r#"ovn_ic_db_zone_tunnel_paths{zone="az1",state="down"} 1"#,
        ] {
            ensure!(
                metrics.lines().any(|it| it == sample),
                "no {sample}:\n{metrics}"
            );
        }
        Ok(())
    })?;
    watched.repair()?;
    world
        .run_until_ok("db1", "ovn-ic-db trace az1 az2 | grep ': answers'")
        .map(drop)
}

pub fn firewall(watched: &Watched) -> Result<()> {
    watched
        .world
        .run("internet", "drop ip daddr 192.0.2.2 udp dport 6081")?;
    watched.wait_finding(
        &watched.about_az2("down"),
        Severity::Critical,
        &["az2-gw answers a plain ping", "UDP 6081"],
    )?;
    watched.repair()
}

pub fn loss(watched: &Watched) -> Result<()> {
    watched.world.run(
        "internet",
        "drop 'ip daddr 192.0.2.2 udp dport 6081 numgen random mod 100 < 20'",
    )?;
    watched.wait_finding(&watched.about_az2("loss"), Severity::Warning, &["% loss"])?;
    watched.repair()
}

pub fn small_mtu(watched: &Watched) -> Result<()> {
    watched.world.run("internet", "ip link set wan2 mtu 1300")?;
    watched.wait_finding(
        &watched.about_az2("mtu"),
        Severity::Warning,
        &["at most 1242"],
    )?;
    watched.repair()
}

/// Checks that only the hosts of a zone speak for its gateways, and that a refusal names its way out.
fn guard(watched: &Watched) -> Result<()> {
    let world = watched.world;
    let (server, host) = (host_address(101), host_address(2));
    let publish = |zone: &str, gateway: &str| {
        let call = serde_json::json!({"id": 1, "method": "ovn_ic_db.publish", "params": [{"zone": zone, "gateway": gateway}]});
        world.run("az2", &format!("exec 3<>/dev/tcp/{server}/6646; echo '{call}' >&3; read -rd '}}' -u3 reply; echo \"$reply\""))
    };
    world.run("az2", "stop publisher")?;
    world.run("db1", &format!("ovn-ic-db guard reader --from {host}"))?;
    world.run(
        "az2",
        &format!(
            "IC_KEYS= OVN_IC_NB_DB=tcp:{server}:6645 OVN_IC_SB_DB=tcp:{server}:6646 start_publisher"
        ),
    )?;
    world.run_until_ok(
        "az2",
        "grep 'refuses the results.*guard zone' publisher.log",
    )?;
    ensure!(publish("az2", "gw-az2")?.contains("not allowed"));
    watched.wait_sound("The tunnels answer from az1 and az3: 4 of 6")?;
    world.run(
        "db1",
        &format!("ovn-ic-db guard zone az2 --add-from {host}"),
    )?;
    watched.wait_all_answer()?;
    ensure!(publish("az1", "gw-az1")?.contains("not allowed"));
    // For its first seconds, a server says that it is starting.
    eventually(|| {
        let reply = publish("az2", "gw-az1")?;
        ensure!(reply.contains("does not have this gateway"), "{reply}");
        Ok(())
    })?;
    world
        .run("az2", "stop publisher; start_publisher")
        .map(drop)
}

/// Checks that publishers write nothing, and count as no `ovn-ic`.
fn rows_and_sessions(watched: &Watched) -> Result<()> {
    let world = watched.world;
    world.run("az2", "stop ovn-ic")?;
    world.run_until_ok(
        "db1",
        "ovn-ic-db zone show az2 --format json | grep '\"gone\"'",
    )?;
    let records = "grep -c '^OVSDB' ovn_ic_sb_db.db";
    eventually(|| {
        let before = (world.run("db1", records)?, view(world, "db1")?.time);
        eventually(|| {
            let view = view(world, "db1")?;
            ensure!(
                tunnels(&view)?
                    .paths
                    .iter()
                    .all(|it| it.measured > before.1),
                "no new results"
            );
            Ok(())
        })?;
        ensure!(world.run("db1", records)? == before.0, "the file has grown");
        Ok(())
    })?;
    world.run("az2", "start_ic").map(drop)
}

/// Checks that a publisher says once that `ovsdb-server` lacks the method, however often it asks.
fn other_server(watched: &Watched) -> Result<()> {
    let line = "ovs-appctl -t $HOME/ovsdb-server.$(<ovnsb_db.pid).ctl vlog/set jsonrpc:file:dbg
        ovn-ic-db ping --publish --nb unix:ovnnb_db.sock --sb unix:ovnsb_db.sock 2>other.log &
        await eval '(($(grep -c \"received request.*ovn_ic_db.publish\" ovnsb_db.log) > 2))'
        kill $!; wait $!; cat other.log";
    let log = watched.world.run("az1", line)?;
    ensure!(
        log.lines().count() == 1 && log.contains("cannot take results"),
        "{log}"
    );
    Ok(())
}

pub fn restart_of_all_servers(watched: &Watched) -> Result<()> {
    let world = watched.world;
    watched
        .nodes()
        .try_for_each(|node| world.run(&node, "stop database KILL").map(drop))?;
    world.run("az2", "stop publisher; : >publisher.log; start_publisher; await grep 'No answer from' publisher.log")?;
    watched
        .nodes()
        .try_for_each(|node| world.run(&node, "start_database").map(drop))?;
    watched.wait_all_answer()?;
    let log = world.run("az1", "cat publisher.log")?;
    ensure!(
        !log.contains("does not have this gateway") && !log.contains("If the"),
        "a restart is no reason for advice:\n{log}"
    );
    Ok(())
}

/// Returns the events of all critical findings about tunnels that a node has ever had.
pub fn past_alarms(world: &World) -> Result<BTreeSet<String>> {
    let events = view(world, "db1")?.events;
    let texts = events.iter().map(|it| it.what.to_string());
    Ok(texts
        .filter(|it| it.starts_with("finding") && it.contains("-down-"))
        .collect())
}

pub fn check_no_past_alarm(world: &World) -> Result<()> {
    let alarms = past_alarms(world)?;
    ensure!(alarms.is_empty(), "{alarms:#?}");
    Ok(())
}

#[test]
fn faults_have_one_finding_at_each_of_three_nodes() -> Result<()> {
    play(3, 3, &[dead_gateway, small_mtu, restart_of_all_servers])
}

#[test]
fn publishers_speak_only_for_their_zones() -> Result<()> {
    play(3, 1, &[guard, rows_and_sessions, other_server, loss])
}
