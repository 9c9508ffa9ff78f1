//! Detects operator and reader hosts that run an `ovn-ic` whose zone is unknown.
//!
//! No zone's rule matches such a session. An `ovn-ic` that has moved there, or is a standby, also writes nothing that
//! would identify its zone, so the finding names the host.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use ic_addresses::network_text;
use ic_guard::rules::{Role, Rules, matches_certificate, typed};
use ic_view::finding::{Issue, key_of};
use ic_view::text::{Text, text};
use ic_view::view::{FindingKind, Severity};
use ovsdb_util::text::shell_word;

use super::remedies::command;
use crate::reports::guard::GuardClient;
use crate::reports::member::Sighting;

/// Maximum number of hosts that get a finding.
const MAX_FINDINGS: usize = 20;

/// One client of each such host, with its role.
#[derive(Debug, Default)]
pub struct PrivilegedHosts(BTreeMap<String, (GuardClient, Role)>);

/// Returns the role that lets a client see withheld routes, or `None` if it has none.
pub fn role_of(rules: &Rules, client: &GuardClient) -> Option<Role> {
    if client.is_operator(rules) {
        Some(Role::Operator)
    } else {
        client.grant(rules)?.sees_all().then_some(Role::Reader)
    }
}

impl PrivilegedHosts {
    /// Finds the privileged hosts among the open sessions. Skips the hosts in `named`, whose zones already have a
    /// finding.
    pub fn find(
        rules: &Rules,
        sightings: &[Sighting],
        clients: &BTreeSet<GuardClient>,
        named: &BTreeSet<&str>,
    ) -> PrivilegedHosts {
        let mut found = BTreeMap::new();
        let open = sightings.iter().filter(|it| it.connected_since.is_some());
        for session in open.filter(|it| !named.contains(it.host.as_str())) {
            let host = &session.host;
            let first = GuardClient {
                host: host.clone(),
                certificate: None,
            };
            let at_host = clients.range(first..).take_while(|it| it.host == *host);
            let mut roles = at_host.map(|it| role_of(rules, it).map(|role| (it.clone(), role)));
            // An operator's tool may run alongside an ovn-ic that its certificate confines.
            let is_of_zone = !session.zone.is_empty() || !session.rule_zones.is_empty();
            if !is_of_zone || roles.clone().all(|it| it.is_some()) {
                found.extend(roles.find_map(|it| Some((host.clone(), it?))));
            }
        }
        PrivilegedHosts(found)
    }

    pub fn first(&self) -> Option<&str> {
        self.0.keys().next().map(String::as_str)
    }

    pub fn issues(&self, rules: &Rules) -> impl Iterator<Item = Issue> {
        self.0
            .iter()
            .take(MAX_FINDINGS)
            .map(|(host, (client, role))| {
                let (whose, effect) = match role {
                    Role::Operator => ("an operator's", "may change their rows"),
                    Role::Reader => ("a reader's", "cannot change its own rows"),
                };
                let (place, remedy) = match client.address() {
                    Some(_) => (
                        text!("{:address}, {} host,", host, whose),
                        text!(
                            "Remove that {} rule, or issue a certificate for the zone and add \
                             its common name to the zone's rule.",
                            role.as_str()
                        ),
                    ),
                    None => (
                        Text::from("the Unix socket"),
                        Text::from("Connect that ovn-ic to the TCP ports instead."),
                    ),
                };
                let what = text!("An ovn-ic on {} is not confined by the guard", place);
                let key = key_of("unconfined-host", &host.replace(':', "."));
                let mut issue = Issue::new(
                    FindingKind::ZoneUnconfined,
                    Severity::Warning,
                    key,
                    what,
                    remedy,
                );
                issue.effect = text!(
                    "Its zone learns withheld routes of other zones, and {}.",
                    effect
                );
                issue.details = vec![role.as_str().to_owned()];
                issue.commands = vec![command(removal(rules, *role, client))];
                issue.grace = GRACE;
                issue
            })
    }
}

/// Returns the command that removes the rule that gives a client its role, or plain `guard` if there is none.
pub fn removal(rules: &Rules, role: Role, client: &GuardClient) -> String {
    let holders = || rules.holders(role).values();
    let by_certificate = client.certificate.as_ref().and_then(|own| {
        let mut names = holders().flat_map(|it| &it.certificates);
        let name = names.find(|it| matches_certificate(it, own))?;
        typed::is_common_name(name).then(|| format!("--certificate={}", shell_word(name)))
    });
    let by_address = client.address().and_then(|own| {
        let networks = holders()
            .flat_map(|it| &it.from)
            .filter(|it| it.contains(&own));
        Some(format!(
            "--from {}",
            network_text(networks.max_by_key(|it| it.prefix_len())?)
        ))
    });
    match by_certificate.or(by_address) {
        Some(flag) => format!("guard remove {} {flag}", role.as_str()),
        None => "guard".to_owned(),
    }
}

/// The members report their clients a moment after a change. A zone may seem unconfined for this long.
pub const GRACE: Duration = Duration::from_secs(5);

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the findings and their commands for a session that has written nothing. A tool runs on its host.
    fn findings(host: &str, certificate: Option<&str>) -> String {
        let rules = Rules::parse([
            ("guard.mode", "enforce"),
            ("guard.zone.az1", "from=10.0.0.0/16 certificate=az1"),
            ("guard.operator.a", "from=10.0.5.0/24"),
            ("guard.operator.b", "certificate=admin"),
            ("guard.reader.a", "from=10.0.6.1"),
        ]);
        let client = |host: &str, certificate: Option<&str>| GuardClient {
            host: host.to_owned(),
            certificate: certificate.map(str::to_owned),
        };
        let own = client(host, certificate);
        let session = Sighting {
            host: host.to_owned(),
            connected_since: Some(0),
            rule_zones: own
                .grant(&rules)
                .iter()
                .flat_map(|it| it.zones.clone())
                .collect(),
            ..Sighting::default()
        };
        let clients = [own, client(host, None), client("10.0.5.99", None)].into();
        let found = PrivilegedHosts::find(&rules, &[session], &clients, &BTreeSet::new());
        let lines = found
            .issues(&rules)
            .map(|it| format!("{}: {}", it.key, it.commands[0].line));
        Vec::from_iter(lines).join("\n")
    }

    #[test]
    fn quiet_ovn_ic_with_further_rights_is_a_finding() {
        for (host, certificate, rule) in [
            ("10.0.5.1", None, "operator --from 10.0.5.0/24"),
            ("10.0.1.1", Some("admin"), "operator --certificate=admin"),
            ("10.0.6.1", None, "reader --from 10.0.6.1"),
        ] {
            let expected = format!("unconfined-host-{host}: ovn-ic-db guard remove {rule}");
            assert_eq!(findings(host, certificate), expected);
        }
    }

    #[test]
    fn tools_and_confined_zones_are_no_finding() {
        assert_eq!(findings("10.0.1.1", None), "");
        assert_eq!(findings("10.0.5.1", Some("az1")), "");
    }
}
