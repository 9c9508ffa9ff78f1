//! Counts the round trips and bytes of an operator's commands, with each member and the operator at a site of its own.

use std::process::Stdio;
use std::thread::sleep;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use rustix::process::{Resource, getrlimit, setrlimit};
use test_harness::cli::Cli;
use test_harness::client::Client;
use test_harness::cluster::network::Namespaces;
use test_harness::cluster::network::slow::Pace;
use test_harness::cluster::{Cluster, Kind, run};
use test_harness::ovn_ic::{MockOvnIc, add_switch};
use test_harness::process::Process;
use test_harness::world::interconnect::Side;

use crate::command_figures::{CommandFigures, Row};
use crate::sites::{FOURTH_SITE, member_remotes, options};

/// The round trip of the links. It is so long that the work of a command hardly changes the count.
const ROUND_TRIP: Duration = Duration::from_millis(300);
/// Number of zones for `backup` and `restore`. Beyond that, the time goes into transferring rows.
const FEW_ZONES: u16 = 10;
/// Number of zones for the commands that show the view.
const MANY_ZONES: u16 = 1000;
/// Number of routes of each zone.
const ROUTES: usize = 10;
/// Number of runs of a command on each kind of link. The fastest counts, as the others have waited for the machine.
const RUNS: usize = 2;
/// Time in which the members make a view of new zones.
const SETTLE_TIME: Duration = Duration::from_secs(10);
/// Time that `status --watch` gets for its first screen, and the time for which it is measured afterwards.
const WATCH_TIMES: [Duration; 2] = [Duration::from_secs(3), Duration::from_secs(10)];

/// Measures each row once on a new cluster: with our commands, or with Open vSwitch's tools for `ovsdb-server`.
///
/// # Errors
/// If the cluster or a command fails.
pub fn measure_commands(kind: Kind, figures: &mut CommandFigures) -> Result<()> {
    // Each zone has two connections.
    let mut files = getrlimit(Resource::Nofile);
    files.current = files.maximum;
    setrlimit(Resource::Nofile, files)?;
    run(&options(kind, true), |cluster| {
        let links = cluster.network().links()?;
        links.start_slow_links()?;
        let directory = tempfile::tempdir()?;
        let mut operator = Operator {
            cluster,
            links,
            cli: Cli::new().within(&links.at_node(FOURTH_SITE)),
            backup: directory.path().join("backup").display().to_string(),
            zones: Vec::new(),
            figures,
        };
        let [mut northbound, mut southbound] = operator.clients()?;
        add_switch(&mut northbound, &mut southbound)?;
        if kind == Kind::OvnIcDb {
            operator.use_our_commands()
        } else {
            operator.use_tools()
        }
    })
}

/// An operator at the fourth site.
struct Operator<'a> {
    cluster: &'a Cluster,
    links: &'a Namespaces,
    cli: Cli,
    /// The path for backups.
    backup: String,
    zones: Vec<MockOvnIc>,
    figures: &'a mut CommandFigures,
}

impl Operator<'_> {
    fn use_our_commands(&mut self) -> Result<()> {
        let [nb, sb] = Side::BOTH.map(|side| member_remotes(self.cluster, side));
        let ours = |words: &str| format!("ovn-ic-db {words} --nb {nb} --sb {sb}");
        // A new cluster's hold would cost `restore` further queries.
        self.cluster.wait(0, "zone release", 0, "")?;
        self.grow_to(FEW_ZONES)?;
        let backup = self.backup.clone();
        self.count(Row::Backup, &ours(&format!("backup --overwrite {backup}")))?;
        self.count(Row::DryRun, &ours(&format!("restore --dry-run {backup}")))?;
        self.time_ok_to_stop()?;
        self.grow_to(MANY_ZONES)?;
        for (row, words) in [
            (Row::Status, "status"),
            (Row::Doctor, "doctor"),
            (Row::Trace, "trace az1 az0"),
            (Row::Events, "events"),
        ] {
            self.count(row, &ours(words))?;
        }
        self.watch(&ours("status --watch"))?;
        self.load_page()
    }

    /// The tools get the leader's address, which spares them the search for it.
    fn use_tools(&mut self) -> Result<()> {
        let (nb, sb) = (
            self.leader_remote(Side::Northbound)?,
            self.leader_remote(Side::Southbound)?,
        );
        self.grow_to(FEW_ZONES)?;
        let dumps = [("nb", &nb), ("sb", &sb)]
            .map(|(name, remote)| format!("ovsdb-client backup {remote} >{}.{name}", self.backup));
        self.count(Row::Backup, &dumps.join("\n"))?;
        self.grow_to(MANY_ZONES)?;
        self.count(
            Row::Status,
            &format!("ovn-ic-sbctl --timeout=60 --db={sb} show"),
        )
    }

    fn leader(&self, side: Side) -> Result<usize> {
        self.cluster.wait_for_leader(side, |_| true)
    }

    fn leader_remote(&self, side: Side) -> Result<String> {
        let remotes = self.cluster.remotes(side);
        let remote = remotes.split(',').nth(self.leader(side)?);
        Ok(remote.context("no address")?.to_owned())
    }

    /// Connects to the leaders of both databases.
    fn clients(&self) -> Result<[Client; 2]> {
        let [northbound, southbound] = Side::BOTH.map(|side| {
            let socket = self.cluster.node(self.leader(side)?).socket(side);
            anyhow::Ok(Client::unix(&socket)?)
        });
        Ok([northbound?, southbound?])
    }

    /// Adds connected zones, and waits until the view has them.
    fn grow_to(&mut self, count: u16) -> Result<()> {
        self.set_round_trip(Duration::ZERO)?;
        for number in (0..count).skip(self.zones.len()) {
            let [northbound, southbound] = self.clients()?;
            let mut zone = MockOvnIc::new(northbound, southbound)?;
            zone.register(number, ROUTES)?;
            self.zones.push(zone);
        }
        sleep(SETTLE_TIME);
        Ok(())
    }

    fn set_round_trip(&self, round_trip: Duration) -> Result<()> {
        self.links.slow_down(Pace {
            delay: round_trip / 2,
            ..Pace::default()
        })
    }

    /// Returns the KiB that the operator's host has received so far.
    fn received(&self) -> Result<f64> {
        Ok(self.links.received_bytes(FOURTH_SITE)? as f64 / 1024.0)
    }

    /// Returns the time and the KiB of the fastest run of a script.
    fn fastest(&self, script: &str, round_trip: Duration) -> Result<(Duration, f64)> {
        self.set_round_trip(round_trip)?;
        let mut fastest = (Duration::MAX, 0.0);
        for _ in 0..RUNS {
            let (before, start) = (self.received()?, Instant::now());
            let (status, said) = self.cli.shell(script)?;
            let time = start.elapsed();
            ensure!(status == 0, "{script}: status {status}: {said:.2000}");
            if time < fastest.0 {
                fastest = (time, self.received()? - before);
            }
        }
        Ok(fastest)
    }

    /// Counts the round trips of a script by the time that slow links add.
    fn count(&mut self, row: Row, script: &str) -> Result<()> {
        let (near, _) = self.fastest(script, Duration::ZERO)?;
        let (far, size) = self.fastest(script, ROUND_TRIP)?;
        let round_trips = far.saturating_sub(near).div_duration_f64(ROUND_TRIP);
        self.figures.add(row, &[round_trips, size]);
        Ok(())
    }

    fn time_ok_to_stop(&mut self) -> Result<()> {
        let leaders = [
            self.leader(Side::Northbound)?,
            self.leader(Side::Southbound)?,
        ];
        let follower = (0..self.cluster.size()).find(|node| !leaders.contains(node));
        let follower = follower.context("no follower")?;
        self.set_round_trip(ROUND_TRIP)?;
        let start = Instant::now();
        self.cluster
            .expect(follower, "cluster ok-to-stop", 0, "OK to stop")?;
        self.figures
            .add(Row::OkToStop, &[start.elapsed().as_secs_f64()]);
        Ok(())
    }

    /// Measures on links of 80 ms, because the command pauses after each screen, and so fetches more on faster links.
    fn watch(&mut self, command: &str) -> Result<()> {
        self.set_round_trip(Duration::from_millis(80))?;
        let mut command = self.cli.command(&format!("exec {command}"))?;
        command.stdout(Stdio::null());
        let mut watch = Process::spawn(command)?;
        let [warm_up, duration] = WATCH_TIMES;
        sleep(warm_up);
        let before = self.received()?;
        sleep(duration);
        let rate = (self.received()? - before) / duration.as_secs_f64();
        ensure!(watch.exit_status()?.is_none(), "status --watch has exited");
        self.figures.add(Row::Watch, &[rate]);
        Ok(())
    }

    /// Loads the status page with the compression that every browser accepts.
    fn load_page(&mut self) -> Result<()> {
        let address = self.cluster.http(self.leader(Side::Southbound)?);
        let (host, port, page) = (address.ip(), address.port(), &self.backup);
        let script = format!(
            "exec 3<>/dev/tcp/{host}/{port}
             printf 'GET / HTTP/1.0\\r\\nAccept-Encoding: gzip\\r\\n\\r\\n' >&3
             cat <&3 >{page}.http
             head -n 1 {page}.http | grep ' 200 '"
        );
        self.count(Row::Page, &script)
    }
}
