//! The findings of a view.

#[cfg(test)]
mod reference;

use serde::{Deserialize, Serialize};

use super::later_versions::{KindName, known_subjects};
use super::{Severity, Timestamp};
use crate::acceptance::LAPSE_TIME;
use crate::format::{age, utc};
use crate::text::Text;

/// Something that is wrong.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Finding {
    /// What it is about, such as `gone-az3`. It stays the same while the finding lasts.
    pub key: String,
    /// Its place in the list, from 1. 0 if it is accepted or pending.
    pub number: usize,
    /// The kind, such as `zone_gone`: see [`FindingKind`].
    pub kind: FindingKind,
    /// How bad it is.
    pub severity: Severity,
    pub since: Timestamp,
    /// What: a short sentence without a full stop.
    pub what: Text,
    /// What to do: one imperative sentence or two.
    pub remedy: Text,
    /// What it means for traffic. Empty if it means nothing.
    #[serde(default)]
    pub effect: Text,
    /// How it is known.
    #[serde(default)]
    pub evidence: Text,
    /// Commands that help.
    #[serde(default)]
    pub commands: Vec<Command>,
    /// What it is about. The first one is the main one.
    #[serde(default, deserialize_with = "known_subjects")]
    pub subjects: Vec<Subject>,
    /// The transit switches that it is limited to. Empty if its subjects tell which ones it affects.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub switches: Vec<String>,
    /// Hashes of what makes it this trouble and no other with its key. Empty if the server knows no acceptances.
    #[serde(default)]
    pub fingerprint: Vec<String>,
}

/// An operator's decision that a finding does not count.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Acceptance {
    /// The key of the finding.
    pub key: String,
    /// Why it was accepted. Empty if no reason was given.
    pub reason: String,
    /// The operator's user name. Empty if it is unknown.
    pub user: String,
    /// When it was accepted. `None` if that is unknown.
    pub time: Option<Timestamp>,
    /// The finding. `None` if there is none now, or if the one with this key is another trouble.
    pub finding: Option<Finding>,
    /// What ends it.
    pub ending: Ending,
    /// When it ends. `None` if that is not known yet.
    pub until: Option<Timestamp>,
}

/// What ends an acceptance, apart from `doctor revoke`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Ending {
    /// The time that `--for` has set.
    Time,
    /// Its finding has been over for [`LAPSE_TIME`].
    Recovery,
    /// Its silent gateways publish again.
    Publication,
    /// Nothing. An ending that only a later version knows is read as this one.
    #[default]
    #[serde(other)]
    Revocation,
}

impl Acceptance {
    /// Returns the sentence that says when it ends.
    pub fn end(&self, now: Timestamp) -> String {
        let when = |until: Timestamp| {
            let date = utc(until).strftime("%Y-%m-%d %H:%M UTC");
            // Rounded to the nearest minute, so that two hours are not at once "1 h".
            let minutes = until.saturating_sub(now).saturating_add(30_000) / 60_000;
            match minutes {
                0 => format!("within a minute, at {date}"),
                1..60 => format!("in {minutes} min, at {date}"),
                60..2880 if !minutes.is_multiple_of(60) => {
                    format!("in {} h {} min, at {date}", minutes / 60, minutes % 60)
                }
                60..2880 => format!("in {} h, at {date}", minutes / 60),
                _ => format!("in {} d, at {date}", (minutes + 720) / 1440),
            }
        };
        match (self.ending, self.until) {
            (Ending::Recovery, Some(until)) => {
                format!("It ends {}, unless the finding returns.", when(until))
            }
            (_, Some(until)) if until <= now => "It has ended.".to_owned(),
            (_, Some(until)) => format!("It ends {}.", when(until)),
            (Ending::Recovery, None) => format!(
                "It ends once the finding has been over for {}.",
                age(LAPSE_TIME, 0)
            ),
            (Ending::Publication, None) => {
                "It ends for each gateway when it publishes again.".to_owned()
            }
            (Ending::Time | Ending::Revocation, None) => "It lasts until it is revoked.".to_owned(),
        }
    }
}

/// What a finding is about, to be marked with its number.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Subject {
    /// A zone by name.
    Zone(String),
    Subnet {
        zone: String,
        /// The subnet as a network.
        network: String,
    },
    Port {
        zone: String,
        switch: String,
    },
    /// A server by its address.
    Member(String),
    /// A transit switch by name.
    Switch(String),
}

impl Subject {
    /// Returns the zone that the subject belongs to.
    pub fn zone(&self) -> Option<&str> {
        match self {
            Subject::Zone(zone) | Subject::Subnet { zone, .. } | Subject::Port { zone, .. } => {
                Some(zone)
            }
            Subject::Member(_) | Subject::Switch(_) => None,
        }
    }
}

impl Finding {
    /// The sentence before a list of pending findings.
    pub const PENDING: &str = "A pending finding may be caused by a change in progress. It is treated as a problem only if it persists.";

    /// Returns whether the finding is about a zone or something of it.
    pub fn is_about(&self, zone: &str) -> bool {
        self.subjects
            .iter()
            .any(|subject| subject.zone() == Some(zone))
    }

    /// Returns whether the finding is about a server.
    pub fn is_about_member(&self) -> bool {
        let mut subjects = self.subjects.iter();
        subjects.any(|subject| matches!(subject, Subject::Member(_)))
    }
}

/// Declares [`FindingKind`] and [`FindingKind::ALL`] from one list.
///
/// A test copies each kind's doc comment into `docs/user/reference/findings.md`, so links are relative to that page.
/// The comment has two paragraphs, `GROUP: MEANING` and `Fix: FIX`. The group selects the table: `Paths`, `Sessions`,
/// `Guard` or `Nodes`.
macro_rules! finding_kinds {
    ($($(#[doc = $doc:literal])* $kind:ident,)*) => {
        /// The kinds of findings. JSON and metrics have their names in `snake_case`.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
        #[serde(rename_all = "snake_case")]
        pub enum FindingKind {
            $($(#[doc = $doc])* $kind,)*
            /// A kind that only a later version knows. It must be the last variant.
            #[serde(untagged)]
            Other(KindName),
        }

        impl FindingKind {
            /// The kinds that this version knows.
            pub const ALL: [FindingKind; [$(stringify!($kind)),*].len()] = [$(FindingKind::$kind),*];
        }

        /// Each kind with the lines of its doc comment.
        #[cfg(test)]
        const DOC_COMMENTS: &[(FindingKind, &[&str])] = &[$((FindingKind::$kind, &[$($doc),*])),*];
    };
}

finding_kinds! {
    /// Paths: Different zones have overlapping subnets, or a dynamic or overriding route equals another zone's subnet, so
    /// traffic can reach the wrong zone. Between different route tags, it is a warning that `--zone` confirms or clears.
    ///
    /// Fix: Renumber one subnet, or remove the route that causes the overlap. Do not use the route deny list,
    /// which also stops the zone from learning those addresses.
    SubnetOverlap,
    /// Paths: Ports on a transit switch or router have the same IP or MAC address.
    ///
    /// Fix: Change one address. With Kube-OVN, turn `enable-ic` off and on again in one zone.
    AddressTwice,
    /// Sessions: Several OVN installations use the same zone name and overwrite each other's rows.
    ///
    /// Fix: Stop one installation's `ovn-ic-controller` or `ovn-ic`, and then
    /// [give it another zone name](../troubleshooting.md#two-clusters-use-the-same-zone-name).
    ZoneTwice,
    /// Sessions: A zone has been disconnected for 30 s. Its routes remain.
    ///
    /// Fix: Check its `ovn-ic` log, and start it if it does not run; with Kube-OVN, restart `ovn-ic-controller`. If the
    /// zone no longer exists, run `zone remove`. If the `Connection` rows or a setting shut it out, run the command that
    /// `doctor` prints instead.
    ZoneGone,
    /// Sessions: A zone has been disconnected for 30 s, but the server cannot tell which one.
    ///
    /// Fix: Check the `ovn-ic` log in each zone, or run [`doctor --roll-call`](commands.md#doctor).
    SessionsMissing,
    /// Sessions: An `ovn-ic` is connected only to the southbound database.
    ///
    /// Fix: Open port 6645, and check `ic-nb-port` or `--ic-nb-db`.
    NorthboundUnreached,
    /// Sessions: Clients need the leader, but reach only followers that do not
    /// [proxy them](cluster.md#session-hand-over).
    ///
    /// Fix: Find out why proxying fails, or give the clients all members' addresses. `cluster transfer-leader` helps
    /// until the next election.
    FollowerOnly,
    /// Sessions: Clients keep leaving the leader right after they connect. They log `does not have` if they use the
    /// wrong port, or `stale data` if the cluster was rebuilt.
    ///
    /// Fix: Correct a wrong port. After a rebuild, **first list each zone's transit switches, and bring back the missing
    /// ones**, and then restart `ovn-ic`. These clients leave before they can be held back.
    StaleData,
    /// Sessions: The server [started empty or from old data](../held-zones.md), and blocks the
    /// earlier zones so that they do not delete their transit switches.
    ///
    /// Fix: Restore a backup or recreate the switches. To let the zones use the database as it is, run `zone release`.
    EmptyDatabase,
    /// Sessions: A row keeps being rewritten, or a port flaps between gateways.
    ///
    /// Fix: The fix [depends on the row](#write-loops).
    WriteLoop,
    /// Sessions: `ovn-ic-nbctl --wait=sb` hangs, because a zone has not acknowledged a change.
    ///
    /// Fix: Make sure that its `ovn-ic` is active and from OVN 24.03 or later. Remove zones that no longer exist.
    WaitHeldUp,
    /// Sessions: Zones increment `nb_ic_cfg` endlessly, because the northbound database was lost or rolled back.
    ///
    /// Fix: Set the northbound `nb_ic_cfg` to the southbound value.
    CountersRunAway,
    /// Sessions: A connected zone with OVN 24.03 or later did not answer `doctor --roll-call`.
    ///
    /// Fix: Check whether its `ovn-ic` is paused, hung, or cut off from the zone's databases.
    ZoneSilent,
    /// Sessions: The `ovn-ic` that holds the `ovn_ic_sb` lock has not created a transit switch's datapath.
    ///
    /// Fix: Fix it, or stop it so that another instance takes the lock.
    LockOwnerStalls,
    /// Sessions: A host's connections keep failing, for example in the TLS handshake.
    ///
    /// Fix: Check the client's address, ports and certificate. Ports 6647 and 6648 are only for Raft.
    HostFailing,
    /// Sessions: The certificate with which an `ovn-ic` began its session is [due for renewal](tls.md#expiry), or has
    /// expired.
    ///
    /// Fix: [Renew it](../tls.md#renew-the-certificates). That shows only after the `ovn-ic` reconnects.
    ZoneCertificateEnds,
    /// Paths: Zones lost their ports when a transit switch was deleted, or lack ports that a restore has brought back.
    ///
    /// Fix: Reattach each zone's router port. Recreating the switch or restoring a backup is not enough.
    SwitchDeleted,
    /// Paths: All transit switches were deleted, so Kube-OVN sets up no gateways.
    ///
    /// Fix: Recreate a transit switch.
    NoSwitch,
    /// Paths: A zone stopped advertising a subnet right after an overlap. Kube-OVN v1.15.24 and later put such subnets
    /// on the route deny list.
    ///
    /// Fix: Resolve the overlap, and then take the subnet off the list.
    SubnetWithdrawn,
    /// Sessions: A zone is repeatedly removed and registered again.
    ///
    /// Fix: Check `gw-nodes` and the `ovn-ic-controller` log. `events` shows which client removes the zone.
    RegistrationLoop,
    /// Paths: A zone has no gateway, or one of its ports is not bound to one.
    ///
    /// Fix: List a node in Kube-OVN's `gw-nodes`, or set `ovn-is-interconn=true` on a chassis, and check that
    /// `ovn-controller` runs there. Bind the port to that gateway. After you correct `gw-nodes`, restart
    /// `ovn-ic-controller`.
    NoGateway,
    /// Paths: A zone has no port on any transit switch.
    ///
    /// Fix: Check Kube-OVN's `ovn-ic-controller` log, or connect a router to a transit switch. If the zone already has
    /// such a port, run `doctor --zone`: another zone may use the same port name.
    NoPort,
    /// Paths: A zone, or one of its routers, advertises no subnets.
    ///
    /// Fix: Check `auto-route` and `disableInterConnection` (Kube-OVN), or `ic-route-adv` and route filters (plain
    /// OVN). Also check the [deny list](#known-ovn-bugs), which keeps a subnet even after you reset
    /// `disableInterConnection`.
    NoSubnet,
    /// Sessions: A zone's `ovn-ic` writes a route twice (before OVN 22.12), or writes routes that newer zones may
    /// ignore (before 23.09).
    ///
    /// Fix: Upgrade it. Alternatively, remove one next hop of that route or
    /// [add `lr-id`](schemas.md#zones-with-different-releases), respectively.
    OvnIcTooOld,
    /// Sessions: The database keeps rejecting a client's transactions, for example because of a duplicate tunnel
    /// address, chassis name or port name.
    ///
    /// Fix: Make the value unique, or remove its other owner if that zone is decommissioned. For an unknown column,
    /// select a [newer schema](schemas.md).
    WritesRejected,
    /// Paths: A zone advertises routes whose next hop is none of its ports.
    ///
    /// Fix: Check that its `ovn-ic` is running. For IPv6 routes, give the ports IPv6 addresses.
    UnknownNextHop,
    /// Paths: Rows or load balancer backends belong to a zone that is not registered.
    ///
    /// Fix: Delete them, or correct the zone name in `ip_port_mappings`.
    UnregisteredZone,
    /// Paths: Two transit switches have the same tunnel key.
    ///
    /// Fix: Delete the `Datapath_Binding` row of one switch; `ovn-ic` recreates it.
    TunnelKeyTwice,
    /// Paths: Gateways in different zones have the same tunnel address.
    ///
    /// Fix: Change one gateway's address or `ovn-encap-ip`.
    TunnelAddressTwice,
    /// Paths: The two databases disagree about a transit switch, or no zone has created a port added with `trp-add` or
    /// `tsp-add`.
    ///
    /// Fix: Check that an `ovn-ic` is connected. For a port, check the OVN release of its zone.
    SwitchMismatch,
    /// Paths: Zones share no transit switch, the ports on a switch are in different subnets, two switches use the same
    /// subnet, or a spoke has no return route.
    ///
    /// Fix: Connect the zone, correct the ports' addresses, or add a static route on the hub.
    NoPath,
    /// Paths: Gateways share no tunnel type or address family, or a tunnel key exceeds VXLAN's limit of 4095.
    ///
    /// Fix: Change `ovn-encap-type` or `ovn-encap-ip`. For smaller keys, set `options:vxlan_mode=true` in
    /// `IC_NB_Global`. Zones before OVN 25.03 and transit routers need Geneve.
    TunnelMismatch,
    /// Paths: A [publisher](../alerts.md#watch-the-tunnels) has had no usable answer through a tunnel for 20 s. The path
    /// has answered before, or the far host is silent too and no zone reaches it.
    ///
    /// Fix: Check that the gateway is up, and that firewalls admit the tunnel's UDP port. The finding names the causes
    /// that remain.
    TunnelDown,
    /// Paths: A tunnel has never answered a publisher, although the far gateway seems to be up.
    ///
    /// Fix: If a policy admits only pods, or the zones are isolated on purpose, accept the finding. Otherwise check the
    /// firewalls.
    TunnelSilent,
    /// Paths: A tunnel keeps losing at least 5% of a publisher's echoes, or all echoes of one source port.
    ///
    /// Fix: Look for a faulty link of a bond or an ECMP route, for congestion and for rate limits.
    TunnelLoss,
    /// Paths: A tunnel does not carry packets of [the pods' MTU](commands.md#ping).
    ///
    /// Fix: Raise the MTU between the gateways. If the pods' MTU is already low enough, accept the finding.
    TunnelMtu,
    /// Paths: Gateways that have published their results have not done so for two minutes. All of them share one finding.
    ///
    /// Fix: Check that the gateways are up, and read their publishers' logs. If you have removed a publisher on purpose,
    /// accept the finding.
    GatewaySilent,
    /// Paths: For a minute, no [marked packet](commands.md#tunnels-without-a-path) has passed between two
    /// gateways whose tunnel a failover, a transit router or a VM's port may need.
    ///
    /// Fix: Open the tunnel's UDP port between all gateways in both directions, also in the hosts' own firewalls.
    GatewayCutOff,
    /// Paths: A row contains a malformed prefix or address, which OVN ignores.
    ///
    /// Fix: Correct or remove the value.
    InvalidRow,
    /// Guard: The guard hides routes that a zone's rule does not allow.
    ///
    /// Fix: Stop advertising them, or extend the rule.
    RoutesWithheld,
    /// Guard: The guard hides a port and its routes, because another zone already had its address.
    ///
    /// Fix: Change the port's address.
    PortWithheld,
    /// Guard: A zone matches a rule other than its own, has full access through the Unix socket, or owns every address
    /// through a [lone /0](guard.md#the-default-route).
    ///
    /// Fix: Give the zone its own address or certificate instead of a shared one, and connect it to the TCP ports. Add
    /// its subnets beside a /0.
    ZoneUnconfined,
    /// Guard: The guard rejects a host's writes.
    ///
    /// Fix: Verify whose client it is before you add it to a rule. If you renamed its zone, run `guard rename`.
    WriteRefused,
    /// Guard: The guard rejects a host's connections.
    ///
    /// Fix: Verify whose client it is before you add it to a rule.
    HostRefused,
    /// Guard: A rule cannot be parsed, so it grants no access.
    ///
    /// Fix: Replace or remove the rule.
    RuleBroken,
    /// Guard: The two databases contain different rules.
    ///
    /// Fix: Set the current mode again, for example with `guard enforce`. This copies the southbound rules.
    RulesDiffer,
    /// Guard: A member does not support the guard, so its clients can read and change any row.
    ///
    /// Fix: Upgrade or remove the member.
    MemberUnguarded,
    /// Nodes: A member has stopped serving clients because of a split brain or a damaged file.
    ///
    /// Fix: [Choose which data to keep](../troubleshooting.md#a-node-waits-for-a-decision), or
    /// [repair the file](../troubleshooting.md#a-file-is-damaged).
    DecisionNeeded,
    /// Nodes: The cluster has no quorum and accepts no writes. Traffic keeps flowing.
    ///
    /// Fix: Check on another node, and start the missing members. If a majority is lost, [recover](../lost-majority.md).
    NoQuorum,
    /// Nodes: A member is unreachable or [not replicating](cluster.md#which-members-count-toward-the-quorum), its host
    /// serves another cluster, or its former server IDs still have votes.
    ///
    /// Fix: Start it, or run `cluster remove`. Open ports 6645 to 6648 between the nodes.
    MemberGone,
    /// Nodes: A node in `NODE_IPS` is not a member.
    ///
    /// Fix: Start its server. If the node is lost, replace it or remove it from `NODE_IPS`.
    MemberMissing,
    /// Nodes: A node's `NODE_IPS` does not match the membership.
    ///
    /// Fix: Update `NODE_IPS`. The warning clears at the next restart.
    NodeListOutdated,
    /// Nodes: The queried node has not joined its cluster yet.
    ///
    /// Fix: Check the other nodes, the Raft ports and [name resolution](cluster.md#host-names). If the members do not
    /// list it, run `cluster add` on one.
    MemberJoining,
    /// Nodes: The queried node was removed from its cluster.
    ///
    /// Fix: Stop its server. To [rejoin](cluster.md#nodes-that-return), run `cluster add` on a member, and restart the
    /// server.
    MemberRemoved,
    /// Nodes: A member lags more than 5 s behind the leader.
    ///
    /// Fix: Check its disk, CPU and network.
    MemberBehind,
    /// Nodes: A follower cannot proxy sessions to the leader.
    ///
    /// Fix: Open the Raft ports in both directions. Behind NAT, set `OVN_IC_DB_HAND_OVER=false` and give the zones all
    /// members' addresses.
    HandOverFails,
    /// Nodes: A disk is failing, has less than 100 MiB free, or
    /// [keeps taking over 0.5 s to sync](cluster.md#slow-disks).
    ///
    /// Fix: Free up space, reduce the load, or repair the disk. The server resumes automatically.
    DiskFull,
    /// Nodes: Another program [replaced a database file](files.md#deleted-and-replaced-files) that is in use.
    ///
    /// Fix: To keep the current data, move the new file away. A restart switches to the new file's data.
    FileReplaced,
    /// Nodes: A server cannot sync the directory of its databases, so a power failure can lose acknowledged writes.
    ///
    /// Fix: Move the databases to a local file system, or let the server's user read the directory. Then restart it.
    DirectoryUnsynced,
    /// Nodes: An [automatic backup](../backup.md#automatic-backups) is due, and has failed.
    ///
    /// Fix: Free up disk space, or let the server's user write to `ovn_ic_backups`.
    BackupFailed,
    /// Nodes: The databases are in `/etc/ovn`, while `/var/lib/ovn` is another file system and has outdated ones. A host
    /// that is rebuilt around that file system would serve those.
    ///
    /// Fix: [Move the databases back](../upgrade.md#keep-the-databases-in-varlibovn), or move the outdated files away.
    OutdatedVolume,
    /// Nodes: A server's clients have used up their [quota of open files](limits.md#open-files) for 15 s, so new ones wait.
    ///
    /// Fix: Stop the client that leaks connections, or raise the limit of open files and restart the server.
    ClientLimit,
    /// Nodes: Members have run different versions for 10 minutes.
    ///
    /// Fix: Finish the upgrade.
    MixedVersions,
    /// Nodes: A member's certificate is [due for renewal](tls.md#expiry), or it or its CA has expired or is not valid
    /// yet.
    ///
    /// Fix: [Renew it](../tls.md#renew-the-certificates), or correct the member's clock.
    CertificateEnds,
    /// Nodes: The running TLS settings differ from those [in the database](tls.md#tls-configured-in-the-database), or
    /// members reject each other's certificates. This is critical if a restart could lock zones out, or if clients can
    /// connect without a required certificate.
    ///
    /// Fix: Correct the `SSL` and `Connection` tables or the key files, or set `OVN_IC_DB_PLAINTEXT`.
    TlsMismatch,
    /// Nodes: A member accepts no clients, because it lacks the keys that the `Connection` rows ask for, because no
    /// name in `OVN_IC_DB_LISTEN` resolves to it, or because no `Connection` row opens a port at one of its addresses.
    ///
    /// Fix: Copy the files to its node, or correct the name resolution or the rows. No restart is needed.
    PortClosed,
    /// Nodes: A database keeps its old schema, because some rows violate the [selected one](schemas.md).
    ///
    /// Fix: Correct the rows that the finding names.
    ConversionFailed,
    /// Nodes: Members have different schema settings, which blocks conversions.
    ///
    /// Fix: Use the same `OVN_IC_DB_SCHEMA` and `OVN_IC_DB_SCHEMA_UPGRADE` on all nodes.
    SchemaSettingsDiffer,
    /// Nodes: Members disagree on [settings that must match](cluster.md#settings-that-must-match).
    ///
    /// Fix: Set the same values, and restart the nodes one at a time.
    SettingsDiffer,
    /// Nodes: The leader keeps transit switches beyond its `TS_NUM`, because a member
    /// [has not agreed](cluster.md#settings-that-must-match).
    ///
    /// Fix: Run that member with the lower `TS_NUM`, or remove it. To keep the switches, raise `TS_NUM` on all nodes.
    DeletionBlocked,
    /// Nodes: A node that should be a member runs a standalone server, which does not have the cluster's data.
    ///
    /// Fix: [Give it the cluster's settings](../nodes.md#replace-a-node-at-the-same-address), and restart it.
    MemberStandalone,
    /// Nodes: The members' clocks differ by 2 s or more.
    ///
    /// Fix: Synchronize them with NTP.
    ClocksDiffer,
    /// Nodes: A database has unexpectedly lost its leader at least 4 times in 10 minutes.
    ///
    /// Fix: Check for crashes and packet loss. If hosts stall, [raise the election timer](cluster.md#election-timer).
    FrequentElections,
}

impl FindingKind {
    /// Returns whether it stems from what the gateways publish.
    pub fn is_about_tunnels(self) -> bool {
        use FindingKind::{
            GatewayCutOff, GatewaySilent, TunnelDown, TunnelLoss, TunnelMtu, TunnelSilent,
        };
        matches!(
            self,
            TunnelDown | TunnelSilent | TunnelLoss | TunnelMtu | GatewaySilent | GatewayCutOff
        )
    }

    /// Returns the name that JSON and metrics have.
    pub fn name(self) -> String {
        match serde_json::to_value(self) {
            Ok(serde_json::Value::String(name)) => name,
            _ => String::new(),
        }
    }
}

/// OVN's tools as remedies name them. Without the flag, they reject the Unix socket of a follower.
pub const IC_NBCTL: &str = "ovn-ic-nbctl --no-leader-only";
pub const IC_SBCTL: &str = "ovn-ic-sbctl --no-leader-only";

/// A command that helps.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Command {
    /// The cluster or host where it is typed. Empty: anywhere.
    pub at: String,
    /// The command, with a comment if need be.
    pub line: String,
}

impl Command {
    /// Creates a command that is typed in a cluster or on a host, or anywhere if `at` is empty.
    pub fn new(at: impl Into<String>, line: impl Into<String>) -> Command {
        let (at, line) = (at.into(), line.into());
        Command { at, line }
    }
}
