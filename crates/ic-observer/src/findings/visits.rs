//! Detects clients that repeatedly connect and immediately disconnect.
//!
//! OVN's programs first read a member's role and log index. They leave a follower that cannot hand them over. They
//! leave the leader if they have seen a higher index before, which means that its data is older than theirs, or if they
//! expect the other database on this port. The server cannot tell these two cases apart. A command that times out
//! before the reply arrives sends the same requests, but leaves later.
//!
//! Other clients that read the role and leave may need the leader too, or may only monitor a member.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use ic_view::finding::Issue;
use ic_view::kube_ovn;
use ic_view::text::{Text, text};
use ic_view::view::{
    Command, Database, FindingKind, Impairment, Member, Platform, Subject, Timestamp, Zone,
};

use super::disconnected_zones::listed;
use super::stale_data;
use crate::reports::clients::{HostVisits, Side, Visit};
use crate::sessions::zone_list::ZoneList;
use crate::time::Time;

/// Maximum number of hosts whose visits are kept, for both databases together. Further ones are ignored.
pub const MAX_HOSTS: usize = 4_096;

/// The longest pause of OVN's programs between two attempts. They try one member after the other.
const BACKOFF: Duration = Duration::from_secs(8);

/// Visits are ignored for this long after a leader change, because the roles were different when they began.
const SETTLE_TIME: Duration = Duration::from_secs(3);

/// A host has stopped trying after this time without a departure at any member.
const MAX_PAUSE: Duration = Duration::from_secs(20);

/// Minimum number of departures at all members together.
const MIN_DEPARTURES: u64 = 3;

/// Departures that include the leader count when they have gone on for this time.
const MIN_STALE_TIME: Duration = Duration::from_secs(12);

/// A client that rejects the leader leaves after two round trips. One that takes longer than this may have timed out:
/// the shortest `--timeout` of OVN's commands is one second.
const MAX_REFUSAL_TIME: Duration = Duration::from_millis(800);

/// How long the leader may take to report a client that has just left a follower.
const REPORT_DELAY: Duration = Duration::from_secs(5);

/// The recent visits at this member.
#[derive(Debug, Default)]
pub struct Visits {
    /// Visits since the last tick.
    new: Vec<Visit>,
    /// The visits by database, host and [`Visit::is_other_client`].
    hosts: BTreeMap<(Side, String, bool), HostVisits>,
    /// The leader of each database that has one, and since when.
    leaders: BTreeMap<Side, (String, Timestamp)>,
}

/// Why the clients of a host do not stay.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Cause {
    StaleData,
    FollowerOnly,
    OthersAtFollowers,
}

/// Returns the time in which a client has tried each member once, with some margin.
fn round(database: &Database) -> Duration {
    BACKOFF * database.voters + BACKOFF * 3 / 4
}

impl Visits {
    /// Queues visits for the next tick.
    pub fn add(&mut self, visits: Vec<Visit>) {
        let room = MAX_HOSTS.saturating_sub(self.new.len());
        self.new.extend(visits.into_iter().take(room));
    }

    /// Counts the new visits according to this member's current role.
    pub fn tick(&mut self, now: Timestamp, own: &str, databases: &[Database], members: &[Member]) {
        // An impaired member may have used up the client's timeout before its session at the leader began.
        let is_delayed = |visit: &Visit| {
            let mut on_path = members
                .iter()
                .filter(|it| visit.is_handed_over || it.host == own);
            visit.duration > MAX_REFUSAL_TIME
                || on_path.any(|it| !matches!(it.impairment, None | Some(Impairment::Absent)))
        };
        let mut new = std::mem::take(&mut self.new);
        new.sort_by_key(|visit| visit.time);
        for side in Side::BOTH {
            let database = databases.iter().find(|it| side.is_named(&it.name));
            let database = database.filter(|database| database.served);
            // A standalone server serves every client, as a leader does.
            let leader = database.and_then(|database| {
                if database.clustered {
                    database.leader.as_deref()
                } else {
                    Some(own)
                }
            });
            if self.leaders.get(&side).map(|(leader, _)| leader.as_str()) != leader {
                self.hosts.retain(|(other, ..), _| *other != side);
                self.leaders.remove(&side);
                self.leaders
                    .extend(leader.map(|it| (side, (it.to_owned(), now))));
            }
            let (Some(database), Some((leader, since))) = (database, self.leaders.get(&side))
            else {
                continue;
            };
            let (is_at_leader, settled) = (leader == own, since.plus(SETTLE_TIME));
            let memory = 2 * round(database);
            for visit in new
                .iter()
                .filter(|it| it.side == side && it.time >= settled)
            {
                self.count(visit, own, is_at_leader, is_delayed(visit), memory);
            }
            self.hosts.retain(|(other, ..), visits| {
                let last = visits.last.max(visits.stayed.unwrap_or(0));
                *other != side || now.since(last) <= memory
            });
        }
    }

    fn count(
        &mut self,
        visit: &Visit,
        own: &str,
        is_at_leader: bool,
        is_delayed: bool,
        memory: Duration,
    ) {
        // A client that stays on a follower says nothing about the other clients on its host.
        if visit.is_other_client && visit.has_stayed && !is_at_leader {
            return;
        }
        let key = (visit.side, visit.host.clone(), visit.is_other_client);
        if self.hosts.len() >= MAX_HOSTS && !self.hosts.contains_key(&key) {
            return;
        }
        let visits = self.hosts.entry(key).or_insert_with(|| HostVisits {
            side: visit.side,
            host: visit.host.clone(),
            member: own.to_owned(),
            is_at_leader,
            ..HostVisits::default()
        });
        if visit.has_stayed && !visit.is_other_client {
            visits.stayed = Some(visit.time);
            return;
        }
        if is_at_leader && is_delayed && !visit.is_other_client {
            // The client found the leader, and probably timed out. Some timeouts look like rejections by chance, so
            // each recognized timeout cancels one departure.
            visits.stayed = Some(visit.time);
            visits.departures = visits.departures.saturating_sub(1);
            return;
        }
        let count = if visit.is_other_client {
            &mut visits.role_checks
        } else {
            &mut visits.departures
        };
        if *count == 0 || visit.time.since(visits.last) > memory {
            (*count, visits.first) = (0, visit.time);
        }
        *count += 1;
        visits.last = visit.time;
    }

    /// Returns the recent visits of each host.
    pub fn report(&self) -> Vec<HostVisits> {
        self.hosts.values().cloned().collect()
    }
}

/// Returns the findings about hosts whose clients do not stay connected. `visits` come from all members, and
/// `databases` are the databases whose leaders report visits.
pub fn issues<'a>(
    now: Timestamp,
    visits: impl Iterator<Item = &'a HostVisits>,
    databases: &[(Side, Database)],
    members: &[String],
    zones: &ZoneList,
) -> Vec<Issue> {
    let mut hosts: BTreeMap<(Side, &str), Vec<&HostVisits>> = BTreeMap::new();
    for visits in visits {
        let key = (visits.side, visits.host.as_str());
        hosts.entry(key).or_default().push(visits);
    }
    let mut causes: BTreeMap<Cause, (BTreeSet<&str>, BTreeSet<Side>)> = BTreeMap::new();
    // How often each member is reached by a host that finds no leader.
    let mut reached: BTreeMap<&str, usize> = BTreeMap::new();
    for ((side, host), visits) in hosts {
        if let Some((_, database)) = databases.iter().find(|(other, _)| *other == side)
            && let Some(cause) = cause(now, &visits, round(database))
                .or_else(|| cause_of_others(now, &visits, round(database)))
        {
            let (hosts, sides) = causes.entry(cause).or_default();
            hosts.insert(host);
            sides.insert(side);
            let of_ovn = visits.iter().filter(|it| it.role_checks == 0);
            for visits in of_ovn.filter(|_| cause == Cause::FollowerOnly) {
                *reached.entry(&visits.member).or_default() += 1;
            }
        }
    }
    reached.remove("");
    let reached = reached.into_iter().max_by_key(|(_, count)| *count);
    let reached = reached.map_or("MEMBER", |(member, _)| member);
    let issue = |(cause, (hosts, sides)): (Cause, (BTreeSet<&str>, BTreeSet<Side>))| {
        let zones: Vec<&Zone> = zones.iter().filter(|zone| runs_at(zone, &hosts)).collect();
        let hosts: Vec<String> = hosts.into_iter().map(str::to_owned).collect();
        let clients = Text::from("Clients at ");
        let clients = text!(
            "{}{}",
            clients,
            listed(&hosts, |it| text!("{:address}", it), "and")
        );
        let is_clustered = databases
            .iter()
            .any(|(side, it)| sides.contains(side) && it.clustered);
        let databases = match sides.first() {
            Some(side) if sides.len() == 1 => format!("the {} database", side.word()),
            _ => "both databases".to_owned(),
        };
        let platform = Platform::common(zones.iter().map(|zone| zone.platform));
        let mut issue = match cause {
            // These clients are not a zone's `ovn-ic`, so they explain nothing about a zone.
            Cause::OthersAtFollowers => return others_at_followers(clients, &databases, members),
            Cause::StaleData if is_clustered => {
                stale_data::of_cluster(clients, &databases, &zones, hosts.len())
            }
            Cause::StaleData => stale_data::of_standalone(clients, &databases, platform),
            Cause::FollowerOnly => follower_only(clients, &databases, platform, members, reached),
        };
        let names = zones.iter().map(|zone| Subject::Zone(zone.name.clone()));
        issue.subjects = names.collect();
        issue
    };
    causes.into_iter().map(issue).collect()
}

fn runs_at(zone: &Zone, hosts: &BTreeSet<&str>) -> bool {
    let tunnels = zone.gateways.iter().flat_map(|gateway| &gateway.addresses);
    let mut own = zone.writers.iter().map(|it| &it.host).chain(tunnels);
    zone.evidence.is_none() && own.any(|host| hosts.contains(host.as_str()))
}

/// Returns why a host does not stay, from its visits at all members. `None` if it does, or if that is not certain yet.
fn cause(now: Timestamp, visits: &[&HostVisits], round: Duration) -> Option<Cause> {
    let left = || visits.iter().filter(|visits| visits.departures > 0);
    let first = left().map(|visits| visits.first).min()?;
    let last = left().map(|visits| visits.last).max()?;
    let departures = left().fold(0, |sum, it| it.departures.saturating_add(sum));
    if departures < MIN_DEPARTURES || now.since(last) > MAX_PAUSE {
        return None;
    }
    let duration = last.since(first);
    // Commands such as `ovn-ic-nbctl` also try the followers first, but then stay connected to the leader.
    let stayed = visits.iter().filter_map(|visits| visits.stayed).max();
    let in_vain = last.since(first.max(stayed.unwrap_or(0)));
    match left().find(|visits| visits.is_at_leader) {
        // Among many commands, a single one may have been interrupted.
        Some(leader) => (duration >= MIN_STALE_TIME
            && now.since(leader.last) <= round + BACKOFF
            && (leader.departures > 1 || in_vain >= MIN_STALE_TIME))
            .then_some(Cause::StaleData),
        None => (in_vain >= round).then_some(Cause::FollowerOnly),
    }
}

/// Like [`cause`], but for clients that are not OVN's programs.
fn cause_of_others(now: Timestamp, visits: &[&HostVisits], round: Duration) -> Option<Cause> {
    let checks = || visits.iter().filter(|it| it.role_checks > 0);
    let first = checks().map(|it| it.first).min()?;
    let last = checks().map(|it| it.last).max()?;
    let count = checks().fold(0, |sum, it| it.role_checks.saturating_add(sum));
    let keeps_trying =
        count >= MIN_DEPARTURES && now.since(last) <= MAX_PAUSE && last.since(first) >= round;
    (keeps_trying && !checks().any(|it| it.is_at_leader)).then_some(Cause::OthersAtFollowers)
}

fn others_at_followers(clients: Text, databases: &str, members: &[String]) -> Issue {
    let what = text!(
        "{} keep contacting only followers in search of the leader",
        clients
    );
    let remedy = text!(
        "If the clients need the leader, give them the addresses of all members \
         ({:code}), or turn their leader-only option off (followers forward writes to the \
         leader). If they only monitor a member, accept this finding.",
        members.join(",")
    );
    let (kind, key) = (FindingKind::FollowerOnly, "follower-only-others".to_owned());
    let mut issue = Issue::warning(kind, key, what, remedy);
    issue.effect = Text::from("A client that requires the leader cannot connect.");
    issue.evidence = text!(
        "The clients keep disconnecting from followers of {} because they require the leader. \
         They are not standard OVN programs, and the followers do not proxy their sessions to \
         the leader.",
        databases
    );
    issue.grace = REPORT_DELAY;
    issue
}

/// Returns the finding about clients that are not handed over. `reached` is a member that they connect to.
fn follower_only(
    clients: Text,
    databases: &str,
    platform: Platform,
    members: &[String],
    reached: &str,
) -> Issue {
    let what = text!("{} reach only followers, not the leader", clients);
    let hosts = format!("ic-db-host: \"{}\"", members.join(","));
    let setting: Text = match platform {
        Platform::KubeOvn => text!("`ic-db-host` while the controller is stopped"),
        Platform::Incus | Platform::Ovn => text!("ovn-ic's `--ic-nb-db` and `--ic-sb-db`"),
        Platform::Unknown => text!(
            "`--ic-nb-db` and `--ic-sb-db`, or in Kube-OVN's `ic-db-host` while its controller is stopped"
        ),
    };
    let transfer = format!("ovn-ic-db cluster transfer-leader {reached}");
    let remedy: Text = text!(
        "As a workaround until the next election, transfer leadership to a member that the \
         clients can reach. Then check whether a member is too old, has \
         `OVN_IC_DB_HAND_OVER=false`, or cannot reach the leader's Raft port. Alternatively, open \
         the client ports on all members, and list the members in {}.",
        setting
    );
    let (kind, key) = (FindingKind::FollowerOnly, "follower-only".to_owned());
    let mut issue = Issue::critical(kind, key, what, remedy);
    issue.effect =
        Text::from("A zone receives no updates while its ovn-ic cannot reach the leader.");
    issue.evidence = text!(
        "The clients keep disconnecting from followers of {} because they require the leader. \
         The followers are not proxying these sessions to the leader. If a follower tried and failed, its log says why.",
        databases
    );
    let kube_ovn = kube_ovn::while_stopped("the zone", [kube_ovn::edit("the zone", hosts)]);
    let other = Command::new(
        "the zone",
        "ps -o args= -C ovn-ic  # the addresses that it has",
    );
    issue.commands = vec![Command::new("any node", transfer)];
    issue.commands.extend(platform.commands(kube_ovn, [other]));
    issue.grace = REPORT_DELAY;
    issue
}
