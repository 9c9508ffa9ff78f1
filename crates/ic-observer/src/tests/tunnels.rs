//! Tests of what outlasts silent publishers and restarts, and of the end of acceptances.

use std::collections::BTreeMap;

use ic_rows::row::Row;
use ic_rows::testing::rows::changes;
use ic_tunnels::publication::{PathResult, Publication};
use ic_view::acceptance::{StoredAcceptance, is_outage};
use ic_view::view::{PathState, Role, Timestamp, View};

use crate::observer::Observer;
use crate::reports::member::{Commit, DatabaseReport, MemberReport, RaftMember, RaftReport};

const ROWS: &str = "switch ts 169.254.100.0/24\ndatapath ts 1\njoin az1 41 10.16.0.1/16\n\
    join az2 42 10.17.0.1/16\njoin az3 43 10.18.0.1/16\njoin az4 44 10.19.0.1/16";
const HOSTS: [&str; 3] = ["a", "b", "c"];
const DOWN: &str = "path-down-az1-az2";
const SILENT: &str = "publishers-silent";

/// Three members, of which the first running one leads, and four zones.
pub(super) struct Cluster {
    now: Timestamp,
    observers: [Observer; 3],
    running: Vec<usize>,
    /// The zones whose gateways publish, from 1.
    pub publishing: Vec<usize>,
    /// The pairs of zones whose tunnel is down.
    cut: Vec<(usize, usize)>,
    /// Whether the publishers know that their paths have answered.
    have_answered: bool,
    chassis: Vec<String>,
    acceptances: BTreeMap<String, String>,
    /// The events of the first member about findings.
    events: Vec<String>,
}

impl Cluster {
    pub fn new() -> Cluster {
        let mut cluster = Cluster {
            now: 1_000_000,
            observers: HOSTS.map(|it| Observer::new(it.to_owned())),
            running: vec![0, 1, 2],
            publishing: Vec::new(),
            cut: Vec::new(),
            have_answered: true,
            chassis: Vec::new(),
            acceptances: BTreeMap::new(),
            events: Vec::new(),
        };
        (0..3).for_each(|it| cluster.restart(it));
        cluster.pass(2);
        let zones = cluster.view(0).zones.into_iter();
        cluster.chassis = zones.map(|it| it.gateways[0].chassis.clone()).collect();
        cluster.publishing = vec![1, 2, 3, 4];
        cluster.pass(4);
        cluster
    }

    fn restart(&mut self, member: usize) {
        let json = serde_json::to_string(&self.observers[member].remembered()).expect("JSON");
        let mut observer = Observer::new(HOSTS[member].to_owned());
        observer.take_history_of(&mut self.observers[member]);
        observer.restore_state(self.now, serde_json::from_str(&json).expect("a state"));
        let (time, origin, rows) = (self.now, None, changes(ROWS));
        observer.commit(Commit { time, origin, rows });
        self.observers[member] = observer;
        self.write();
    }

    fn write(&mut self) {
        let row = Row::Acceptances(self.acceptances.clone().into_iter().collect());
        for observer in &mut self.observers {
            let (time, origin, rows) = (self.now, None, vec![(7, Some(row.clone()))]);
            observer.commit(Commit { time, origin, rows });
        }
    }

    fn report(&self, member: usize) -> MemberReport {
        let leader = self.running.first().filter(|_| self.running.len() > 1);
        let members = (0..3).map(|it| RaftMember {
            host: HOSTS[it].to_owned(),
            votes: true,
            disconnected: !self.running.contains(&it),
            last_message: self.running.contains(&it).then_some(0),
            ..RaftMember::default()
        });
        let raft = RaftReport {
            role: match leader {
                Some(leader) if *leader == member => Role::Leader,
                Some(_) => Role::Follower,
                None => Role::Candidate,
            },
            leader: leader.map(|it| HOSTS[*it].to_owned()),
            members: members.collect(),
            ..RaftReport::default()
        };
        let databases = ["OVN_IC_Northbound", "OVN_IC_Southbound"].map(|name| DatabaseReport {
            name: name.to_owned(),
            raft: Some(raft.clone()),
            ..DatabaseReport::default()
        });
        let own = MemberReport {
            host: HOSTS[member].to_owned(),
            databases: databases.into(),
            ..MemberReport::default()
        };
        self.observers[member].complete_report(self.now, own)
    }

    fn publication(&self, zone: usize) -> Publication {
        let paths = (1..=4).filter(|it| *it != zone).map(|to| {
            let is_cut = self.cut.contains(&(zone.min(to), zone.max(to)));
            PathResult {
                from: format!("ts-az{zone}"),
                to: format!("ts-az{to}"),
                gateway: self.chassis[to - 1].clone(),
                state: if is_cut {
                    PathState::Down
                } else {
                    PathState::Up
                },
                has_answered: self.have_answered,
                ..PathResult::default()
            }
        });
        let chassis = self.chassis[zone - 1].clone();
        Publication::new(format!("az{zone}"), chassis, paths.collect(), 4)
    }

    pub fn pass(&mut self, seconds: u64) {
        for _ in 0..seconds.div_ceil(2) {
            self.now += 2000;
            let (now, running) = (self.now, self.running.clone());
            let reports = Vec::from_iter(running.iter().map(|it| self.report(*it)));
            let memories = running
                .iter()
                .map(|it| (*it, self.observers[*it].tunnel_memory(now)));
            let memories = Vec::from_iter(memories);
            let publications =
                Vec::from_iter(self.publishing.iter().map(|it| self.publication(*it)));
            for &member in &running {
                let observer = &mut self.observers[member];
                reports
                    .iter()
                    .for_each(|it| observer.report(now, it.clone()));
                for publication in &publications {
                    observer
                        .publish(now, publication.clone())
                        .expect("a gateway");
                }
                for (other, memory) in memories.iter().filter(|it| it.0 != member) {
                    observer.take_tunnel_memory(now, HOSTS[*other].to_owned(), memory.clone());
                }
                let events = observer.tick(now).into_iter().filter(|_| member == 0);
                let texts = events.map(|it| it.what.to_string());
                self.events
                    .extend(texts.filter(|it| it.starts_with("finding")));
            }
            let leader = running.first().map(|it| &self.observers[*it]);
            for change in leader
                .map(|it| it.acceptance_changes(now))
                .unwrap_or_default()
            {
                assert_eq!(self.acceptances.remove(&change.key), Some(change.old));
                self.acceptances
                    .extend(change.new.map(|it| (change.key, it)));
                self.write();
            }
        }
    }

    pub fn view(&self, member: usize) -> View {
        self.observers[member].view(self.now)
    }

    /// Returns the keys of a member's findings about tunnels.
    fn keys(&self, member: usize) -> Vec<String> {
        let findings = self.view(member).findings.into_iter();
        let findings = findings.filter(|it| it.kind.is_about_tunnels());
        findings.map(|it| it.key).collect()
    }

    fn accept(&mut self, key: &str, seconds: Option<u64>) {
        let mut findings = self.view(0).findings.into_iter();
        let finding = findings.find(|it| it.key == key).expect(key);
        let stored = StoredAcceptance {
            time: self.now,
            until: seconds.map(|it| self.now + it * 1000),
            lapses: Some(is_outage(&finding)),
            fingerprint: finding.fingerprint,
            ..StoredAcceptance::default()
        };
        self.acceptances.insert(key.to_owned(), stored.to_value());
        self.write();
        self.pass(2);
    }

    fn has_event(&self, text: &str) -> bool {
        self.events.iter().any(|it| it.contains(text))
    }
}

fn with_outage() -> Cluster {
    let mut cluster = Cluster::new();
    cluster.cut = vec![(1, 2)];
    cluster.pass(30);
    assert_eq!(cluster.keys(0), [DOWN]);
    cluster
}

#[test]
fn outage_outlasts_its_publishers_and_a_restart_of_everything() {
    let mut cluster = with_outage();
    cluster.publishing.clear();
    cluster.pass(100);
    (0..3).for_each(|it| cluster.restart(it));
    // The two minutes begin anew.
    cluster.pass(110);
    assert_eq!(cluster.keys(1), [DOWN]);
    let what = cluster
        .view(1)
        .findings
        .into_iter()
        .find(|it| it.key == DOWN);
    let what = what.expect("the outage").what.to_string();
    assert!(what.ends_with("(last measured 3 min ago)"), "{what}");
    cluster.pass(30);
    assert_eq!(cluster.keys(1), [DOWN, SILENT]);
    (0..3).for_each(|it| cluster.restart(it));
    cluster.pass(2);
    assert_eq!(cluster.keys(1), [DOWN, SILENT]);

    cluster.have_answered = false;
    cluster.publishing = vec![1, 2, 3, 4];
    cluster.pass(70);
    assert_eq!(cluster.keys(0), [DOWN]);
    assert!(!cluster.has_event("az2 ended"), "{:#?}", cluster.events);
    cluster.cut.clear();
    cluster.pass(2);
    assert_eq!(cluster.keys(0), [""; 0]);
}

#[test]
fn member_that_was_away_takes_the_memory_of_the_others() {
    for restarts_all in [false, true] {
        let mut cluster = with_outage();
        cluster.running = vec![0, 1];
        cluster.cut = vec![(3, 4)];
        cluster.pass(40);
        cluster.publishing.clear();
        cluster.pass(20);
        (0..3)
            .filter(|it| restarts_all || *it == 2)
            .for_each(|it| cluster.restart(it));
        cluster.running = vec![0, 1, 2];
        for _ in 0..10 {
            cluster.pass(2);
            for member in 0..3 {
                assert_eq!(cluster.keys(member), ["path-down-az3-az4"]);
            }
        }
    }
}

#[test]
fn acceptance_of_an_outage_lapses_after_ten_minutes_that_were_seen() {
    let mut cluster = with_outage();
    cluster.accept(DOWN, None);
    cluster.pass(700);
    cluster.cut.clear();
    cluster.pass(500);
    // The finding returns in time, so the ten minutes begin anew.
    cluster.cut = vec![(1, 2)];
    cluster.pass(30);
    assert_eq!(cluster.keys(0), [""; 0]);
    cluster.cut.clear();
    cluster.pass(400);
    let left = cluster.view(2).accepted[0].until.expect("an end") - cluster.now;
    assert!((195_000..=205_000).contains(&left), "{left}");

    cluster.running = vec![0];
    cluster.pass(700);
    cluster.now += 700_000;
    (0..3).for_each(|it| cluster.restart(it));
    cluster.running = vec![0, 1, 2];
    cluster.pass(150);
    assert_eq!(cluster.acceptances.len(), 1);
    cluster.pass(60);
    assert_eq!(cluster.acceptances.len(), 0);
    assert!(cluster.has_event("no longer accepted: it has been over for 10 min"));
}

#[test]
fn acceptance_with_a_time_lasts_exactly_that_long() {
    let mut cluster = with_outage();
    cluster.accept(DOWN, Some(1000));
    cluster.cut.clear();
    cluster.pass(800);
    cluster.cut = vec![(1, 2)];
    cluster.pass(196);
    assert_eq!(cluster.keys(1), [""; 0]);
    cluster.pass(2);
    assert_eq!(cluster.keys(1), [DOWN]);
    cluster.pass(2);
    assert!(cluster.acceptances.is_empty() && cluster.has_event("has expired"));
}

#[test]
fn acceptance_of_silence_ends_for_each_gateway_that_publishes_again() {
    let mut cluster = Cluster::new();
    cluster.publishing = vec![1, 2];
    cluster.pass(118);
    assert_eq!(cluster.keys(0), [""; 0]);
    cluster.pass(10);
    cluster.accept(SILENT, None);
    cluster.publishing = vec![1, 2, 3];
    cluster.pass(700);
    assert_eq!(cluster.keys(0), [""; 0]);
    cluster.publishing = vec![1, 2];
    cluster.pass(130);
    assert_eq!(cluster.keys(0), [SILENT]);
    cluster.publishing = vec![1, 2, 3, 4];
    cluster.pass(4);
    assert!(cluster.acceptances.is_empty());
}

#[test]
fn acceptance_without_an_extent_outlasts_the_return_of_the_publishers() {
    let mut cluster = Cluster::new();
    cluster.cut = vec![(1, 2), (2, 3), (2, 4)];
    cluster.pass(30);
    let key = "gateway-down-az2";
    cluster.accept(key, None);
    let mut stored = StoredAcceptance::from_value(&cluster.acceptances[key]);
    stored.fingerprint.pop();
    cluster
        .acceptances
        .insert(key.to_owned(), stored.to_value());
    for member in 0..3 {
        cluster.restart(member);
        cluster.observers[member].restore_tunnels(cluster.now, None);
    }
    cluster.publishing = vec![3, 4];
    cluster.pass(6);
    cluster.publishing = vec![1, 3, 4];
    cluster.pass(40);
    assert_eq!(cluster.keys(0), [""; 0]);
    assert!(cluster.view(0).accepted[0].finding.is_some());
}

#[test]
fn accepted_finding_of_a_gateway_returns_when_it_spreads() {
    for is_of_earlier_release in [false, true] {
        let mut cluster = Cluster::new();
        cluster.cut = vec![(2, 3), (2, 4)];
        cluster.pass(30);
        let key = "gateway-down-az2";
        cluster.accept(key, None);
        if is_of_earlier_release {
            let mut stored = StoredAcceptance::from_value(&cluster.acceptances[key]);
            stored.fingerprint.pop();
            stored.lapses = None;
            cluster
                .acceptances
                .insert(key.to_owned(), stored.to_value());
            cluster.write();
        }
        cluster.pass(30);
        assert_eq!(cluster.keys(0), [""; 0]);
        cluster.cut.push((1, 2));
        cluster.pass(30);
        assert_eq!(cluster.keys(0), [key]);
    }
}
