//! Servers with their observers, and the clients that write the zones' rows.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use ic_rows::row::{Row, RowChange, RowId};
use ic_view::view::{Role, Timestamp};

use crate::clock_step::ClockStep;
use crate::events::history::History;
use crate::observer::Observer;
use crate::reports::clients::{Counters, HostFailure, Session, Side};
use crate::reports::member::{
    Commit, DatabaseReport, Election, JoinWait, MemberReport, Origin, RaftMember, RaftReport,
};
use crate::reports::syncs::{SlowSyncs, SyncTotals, SyncWatch};
use crate::reports::tls::{TlsMismatch, TlsReport};

/// Time between the reports of members, in milliseconds.
const REPORT_INTERVAL: u64 = 2_000;
/// Why a server with the fault `other-ca` gets no reports.
const UNTRUSTED: &str = r#"the certificate "node" is of a CA that is not trusted here: "servers""#;

/// The simulated world in which a script runs.
pub struct Scene {
    pub now: Timestamp,
    pub servers: Vec<Server>,
    pub leader: Option<usize>,
    pub clients: BTreeMap<String, Client>,
    pub counters: Counters,
    rows: BTreeMap<RowId, (String, Row)>,
    last_id: u64,
}

pub struct Server {
    pub host: String,
    pub observer: Observer,
    /// The contents of its events file.
    history: History,
    pub is_up: bool,
    pub disk_failure: Option<String>,
    pub lag: u64,
    /// Whether a transfer to it makes progress.
    pub is_busy: bool,
    pub is_disk_stalled: bool,
    pub disk: Disk,
    /// The faults that `server HOST begins FAULT` has set.
    pub faults: BTreeSet<String>,
    pub displacement: Option<String>,
    pub restorations: u64,
    pub rejects_until: Timestamp,
    pub clock_ahead: u64,
    /// The steps of its clock.
    pub step: ClockStep,
    /// The election that made it the leader, unless that was a transfer.
    pub election: Option<Election>,
    pub program: String,
    /// The TLS of its southbound port.
    pub tls: TlsReport,
    pub certificate_begin: Option<Timestamp>,
    pub certificate_end: Option<Timestamp>,
    pub silent_since: Timestamp,
    pub failures: Vec<HostFailure>,
}

/// A disk that does one sync after the other.
#[derive(Default)]
pub struct Disk {
    /// The duration of a sync, or `None` if nothing is written.
    pub sync: Option<Duration>,
    totals: SyncTotals,
    watch: SyncWatch,
    report: Option<SlowSyncs>,
}

impl Disk {
    /// Lets a second pass.
    fn tick(&mut self, now: Timestamp) {
        let totals = &mut self.totals;
        totals.wait += Duration::from_secs(1);
        match self.sync {
            Some(sync) if totals.wait < sync => {}
            Some(sync) => {
                totals.count += 1;
                totals.time += sync;
                totals.wait = Duration::ZERO;
            }
            None => totals.wait = Duration::ZERO,
        }
        self.report = self.watch.update(now, *totals);
    }
}

/// An `ovn-ic` with its session at the southbound database.
#[derive(Clone)]
pub struct Client {
    server: usize,
    pub session: Session,
    /// The host of its session at the northbound database. `None` if it has none.
    pub northbound: Option<String>,
    /// Whether its session at the southbound database is open.
    pub has_southbound: bool,
}

impl Client {
    fn sessions(&self) -> impl Iterator<Item = Session> {
        let northbound = self.northbound.clone().map(|host| Session {
            id: self.session.id + (1 << 32),
            side: Side::Northbound,
            host,
            ..Session::default()
        });
        let southbound = self.has_southbound.then(|| self.session.clone());
        southbound.into_iter().chain(northbound)
    }
}

impl Scene {
    pub fn new(now: Timestamp, hosts: &[&str]) -> Scene {
        let servers = hosts.iter().map(|host| Server {
            host: (*host).to_owned(),
            observer: Observer::new((*host).to_owned()),
            history: History::default(),
            is_up: true,
            disk_failure: None,
            is_busy: false,
            faults: BTreeSet::new(),
            is_disk_stalled: false,
            disk: Disk::default(),
            displacement: None,
            restorations: 0,
            lag: 0,
            rejects_until: 0,
            clock_ahead: 0,
            step: ClockStep::default(),
            election: None,
            program: "ovn-ic-db 0.1.0".to_owned(),
            tls: TlsReport::default(),
            certificate_begin: None,
            certificate_end: None,
            silent_since: 0,
            failures: Vec::new(),
        });
        Scene {
            now,
            servers: servers.collect(),
            leader: (hosts.len() > 1).then_some(0),
            clients: BTreeMap::new(),
            counters: Counters::default(),
            rows: BTreeMap::new(),
            last_id: 0,
        }
    }

    fn next_id(&mut self) -> u64 {
        self.last_id += 1;
        self.last_id
    }

    pub fn server(&mut self, host: &str) -> usize {
        let found = self.servers.iter().position(|server| server.host == host);
        found.unwrap_or_else(|| panic!("no server {host}"))
    }

    /// Opens a session at the leader or the given server.
    pub fn connect(&mut self, client: &str, host: &str, server: Option<&str>) {
        let server = server.map(|host| self.server(host));
        let session = Session {
            id: self.next_id(),
            host: host.to_owned(),
            since: self.now,
            ..Session::default()
        };
        let connected = Client {
            server: server.or(self.leader).unwrap_or(0),
            session,
            northbound: Some(host.to_owned()),
            has_southbound: true,
        };
        self.clients.insert(client.to_owned(), connected);
    }

    pub fn disconnect(&mut self, client: &str) {
        self.clients.remove(client).expect("a client");
    }

    /// Closes the sessions of a server.
    pub fn disconnect_all(&mut self, server: usize) {
        self.clients.retain(|_, client| client.server != server);
    }

    /// Writes rows; `None` deletes a row. A client without a session stands for a command that exits at once.
    pub fn write(&mut self, client: &str, rows: Vec<(String, Option<Row>)>) {
        let mut changes: Vec<RowChange> = Vec::new();
        for (key, row) in rows {
            let found = self.rows.iter().find(|(_, (k, _))| *k == key);
            let id = found.map(|(id, _)| *id);
            let id = id.unwrap_or_else(|| RowId::from(self.next_id()) << 96);
            match &row {
                Some(row) => self.rows.insert(id, (key, row.clone())),
                None => self.rows.remove(&id),
            };
            changes.push((id, row));
        }
        let client = self.clients.get(client).cloned().unwrap_or_else(|| Client {
            server: self.leader.unwrap_or(0),
            session: Session {
                id: self.next_id(),
                host: "local socket".to_owned(),
                ..Session::default()
            },
            northbound: None,
            has_southbound: false,
        });
        for (i, server) in self.servers.iter_mut().enumerate() {
            let origin = (i == client.server).then(|| Origin {
                session: client.session.id,
                host: client.session.host.clone(),
            });
            server.observer.commit(Commit {
                time: self.now,
                origin,
                rows: changes.clone(),
            });
        }
    }

    pub fn zone_id(&self, name: &str) -> Option<RowId> {
        let rows = self.rows.iter();
        let mut zones =
            rows.filter(|(_, (_, row))| matches!(row, Row::Zone { name: n } if n == name));
        zones.next().map(|(id, _)| *id)
    }

    pub fn row(&self, key: &str) -> Option<&Row> {
        let mut rows = self.rows.values();
        rows.find(|(found, _)| found == key).map(|(_, row)| row)
    }

    pub fn row_id(&self, key: &str) -> Option<RowId> {
        let mut rows = self.rows.iter();
        rows.find(|(_, (found, _))| found == key).map(|(id, _)| *id)
    }

    pub fn add_tunnel(&mut self, zone: &str, gateway: &str, address: &str) {
        let (kind, key) = ("geneve".to_owned(), format!("{zone} tunnel {address}"));
        let address = address.to_owned();
        self.write(
            "program",
            vec![(
                key.clone(),
                Some(Row::Tunnel {
                    kind,
                    address,
                    udp_port: None,
                }),
            )],
        );
        let gateway = format!("{zone} gateway {gateway}");
        let mut row = self.row(&gateway).cloned();
        if let Some(Row::Gateway { tunnels, .. }) = &mut row {
            tunnels.extend(self.row_id(&key));
        }
        self.write("program", vec![(gateway, row)]);
    }

    /// Gives the rows of a zone the keys of another name.
    pub fn rename(&mut self, zone: &str, name: &str) {
        for (key, _) in self.rows.values_mut() {
            if let Some(rest) = key.strip_prefix(&format!("{zone} ")) {
                *key = format!("{name} {rest}");
            }
        }
    }

    /// Returns the keys of rows that begin with a text.
    pub fn keys(&self, start: &str) -> Vec<String> {
        let keys = self.rows.values().map(|(key, _)| key.clone());
        keys.filter(|key| key.starts_with(start)).collect()
    }

    /// Replaces all rows by the same ones with other UUIDs.
    pub fn restore(&mut self) {
        let old = std::mem::take(&mut self.rows);
        let convert = |id: RowId| id + (1 << 90);
        let mut rows: Vec<RowChange> = old.keys().map(|id| (*id, None)).collect();
        for (id, (key, mut row)) in old {
            if let Row::Gateway { zone, .. } | Row::Port { zone, .. } | Row::Route { zone, .. } =
                &mut row
            {
                *zone = zone.map(convert);
            }
            rows.push((convert(id), Some(row.clone())));
            self.rows.insert(convert(id), (key, row));
        }
        for server in &mut self.servers {
            server.observer.commit(Commit {
                time: self.now,
                origin: None,
                rows: rows.clone(),
            });
        }
    }

    /// Starts a server again. Its clients lose their sessions.
    pub fn restart(&mut self, server: usize) {
        self.disconnect_all(server);
        let host = self.servers[server].host.clone();
        let mut old = std::mem::replace(&mut self.servers[server].observer, Observer::new(host));
        let json = serde_json::to_string(&old.remembered()).expect("JSON");
        let Server {
            observer,
            history,
            step,
            ..
        } = &mut self.servers[server];
        history.apply(old.take_history_change());
        observer.restore_history(history);
        observer.set_clock_step(*step);
        let remembered = serde_json::from_str(&json).expect("what was remembered");
        observer.restore_state(self.now, remembered);
        let rows = self.rows.iter();
        observer.commit(Commit {
            time: self.now,
            origin: None,
            rows: rows
                .map(|(id, (_, row))| (*id, Some(row.clone())))
                .collect(),
        });
    }

    /// Lets a second pass, and returns the events of the first server.
    pub fn tick(&mut self) -> Vec<ic_view::view::Event> {
        let now = self.now;
        let mut events = Vec::new();
        for i in 0..self.servers.len() {
            let sessions = self.clients.values().filter(|client| client.server == i);
            let sessions = sessions.flat_map(Client::sessions).collect();
            self.servers[i]
                .observer
                .counters(now, self.counters.clone());
            self.servers[i].observer.sessions(now, sessions);
            self.servers[i].disk.tick(now);
        }
        if now.is_multiple_of(REPORT_INTERVAL) {
            let reports: Vec<MemberReport> =
                (0..self.servers.len()).map(|i| self.report(i)).collect();
            for i in 0..self.servers.len() {
                for (j, report) in reports.iter().enumerate() {
                    let is_closed =
                        |at: usize| self.servers[at].tls.mismatch == Some(TlsMismatch::Closed);
                    if i != j && (is_closed(i) || is_closed(j)) {
                        let why = "it closed the connection during the TLS handshake";
                        let why = if is_closed(i) {
                            "connection closed"
                        } else {
                            why
                        };
                        self.servers[i].observer.member_lost(now, &report.host, why);
                        continue;
                    }
                    if self.distrusts(i, j) {
                        self.servers[i]
                            .observer
                            .member_lost(now, &report.host, UNTRUSTED);
                        continue;
                    }
                    let is_up = self.servers[j].is_up
                        && (i == j || !self.servers[j].faults.contains("closed-client-ports"));
                    let Server {
                        observer,
                        step,
                        election,
                        ..
                    } = &mut self.servers[i];
                    if is_up && i == j {
                        let mut own = step.reversed().applied(report.clone());
                        own.elections = election.clone().into_iter().collect();
                        observer.report(now, own);
                    } else if is_up {
                        observer.report(now, report.clone());
                    } else {
                        observer.member_lost(now, &report.host, "connection refused");
                    }
                }
            }
        }
        for (i, server) in self.servers.iter_mut().enumerate() {
            if server.is_up {
                let new = server.observer.tick(now);
                if i == 0 {
                    events = new;
                }
            }
        }
        events
    }

    /// Returns whether server `i` rejects the certificate of server `j`.
    fn distrusts(&self, i: usize, j: usize) -> bool {
        i != j && self.servers[j].is_up && self.servers[i].faults.contains("other-ca")
    }

    fn report(&self, i: usize) -> MemberReport {
        let server = &self.servers[i];
        if server.program.ends_with("without-reports") {
            return MemberReport {
                host: server.host.clone(),
                time: self.now,
                ..MemberReport::default()
            };
        }
        let leader = self.leader.map(|leader| self.servers[leader].host.clone());
        let members = self.servers.iter().enumerate().map(|(j, member)| {
            let is_heard = member.is_up;
            let last_message = if is_heard {
                100
            } else {
                self.now - member.silent_since
            };
            RaftMember {
                host: member.host.clone(),
                votes: !member.faults.contains("no-vote"),
                last_campaign: member.faults.contains("campaigns").then_some(500),
                disconnected: !member.is_up,
                matched: (self.leader == Some(i)).then(|| 1_000_000 - member.lag),
                // Followers send each other no messages.
                last_message: (i != j && self.leader.is_none_or(|it| it == i || it == j))
                    .then_some(last_message),
                is_busy: (!server.program.ends_with("earlier")
                    && (self.leader == Some(i) || i == j))
                    .then_some(member.is_busy),
                former_ids: member
                    .faults
                    .contains("former-ids")
                    .then_some(["a1", "a2"])
                    .map_or_else(Vec::new, |ids| ids.map(str::to_owned).to_vec()),
            }
        });
        let has = |fault| server.faults.contains(fault);
        let raft = (self.servers.len() > 1).then(|| RaftReport {
            role: match self.leader {
                Some(leader) if leader == i => Role::Leader,
                Some(_) if has("joining") => Role::Joining,
                Some(_) => Role::Follower,
                None => Role::Candidate,
            },
            term: 1,
            leader,
            last_index: 1_000_000 - server.lag,
            members: members.collect(),
            hand_over_failure: has("failing-hand-overs").then(|| "timed out".to_owned()),
            ..RaftReport::default()
        });
        let databases = [
            ("OVN_IC_Northbound", "1.4.0"),
            ("OVN_IC_Southbound", "2.7.0"),
        ];
        let mut databases = databases.map(|(name, version)| DatabaseReport {
            name: name.to_owned(),
            schema_version: version.to_owned(),
            raft: raft.clone(),
            waiting: has("joining").then(|| JoinWait {
                reason: "waiting for the leader to add it".to_owned(),
                ..JoinWait::default()
            }),
            ..DatabaseReport::default()
        });
        databases[1].tls = server.tls.clone();
        let own = MemberReport {
            host: server.host.clone(),
            program: server.program.clone(),
            databases: databases.into(),
            disk_free: Some(if server.disk_failure.is_some() {
                0
            } else {
                38 << 30
            }),
            disk_failure: server.disk_failure.clone(),
            is_disk_stalled: server.is_disk_stalled,
            displacement: server.displacement.clone(),
            restorations: server.restorations,
            has_left_volume: server.faults.contains("outdated-volume"),
            certificate_begin: server.certificate_begin,
            certificate_end: server.certificate_end,
            sync: Some(1.6),
            slow_syncs: server
                .disk
                .report
                .filter(|_| !server.program.ends_with("earlier")),
            nodes: self
                .servers
                .iter()
                .filter(|_| raft.is_some())
                .map(|it| it.host.clone())
                .collect(),
            unreachable: (0..self.servers.len())
                .filter(|j| self.distrusts(i, *j))
                .map(|j| format!("{}:6646 ({UNTRUSTED})", self.servers[j].host))
                .collect(),
            loopback_address: has("loopback").then(|| "127.0.1.1".to_owned()),
            violations: self.now.min(server.rejects_until),
            ports: (6645..=6648).collect(),
            open_files: Some((58, 1024)),
            client_files: has("client-limit").then_some((688, 688)),
            ..MemberReport::default()
        };
        let now = self.now + server.clock_ahead;
        let mut report = server.observer.complete_report(now, own);
        report
            .clients
            .take_if(|_| server.program.ends_with("earlier"));
        report
    }
}
