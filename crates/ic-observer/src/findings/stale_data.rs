//! The finding about clients that keep disconnecting from the leader. Only their own logs say why, so the advice to
//! restart them is conditional on those logs.

use ic_view::finding::Issue;
use ic_view::kube_ovn;
use ic_view::text::{Text, text};
use ic_view::view::{Command, FindingKind, Platform, Zone};

use crate::hold::issue::listings_for;

/// Maximum number of zones that get individual commands. Above it, one set of commands covers all zones.
const MAX_NAMED: usize = 3;

/// Returns the finding for a standalone server. It has no log index, so no client finds its data stale.
pub fn of_standalone(clients: Text, databases: &str, platform: Platform) -> Issue {
    let what = text!("{} keep disconnecting without reading any rows", clients);
    let remedy = text!(
        "If the clients' logs contain \"does not have\", the clients are using the wrong port. \
         Correct their northbound and southbound ports. If they time out, check their network \
         connectivity and the server's load."
    );
    let (kind, key) = (FindingKind::StaleData, "stale-data".to_owned());
    let mut issue = Issue::critical(kind, key, what, remedy);
    issue.effect = text!(
        "If one of the clients is an ovn-ic, its zone keeps its existing routes, but receives no updates."
    );
    issue.evidence = text!(
        "The clients repeatedly ask for the state of {} and then disconnect immediately.",
        databases
    );
    issue.commands = platform.ovn_ic_log("the zone");
    issue
}

/// Returns the finding for a cluster. `zones` are those known to run on the clients' hosts, and `hosts` counts the hosts.
pub fn of_cluster(clients: Text, databases: &str, zones: &[&Zone], hosts: usize) -> Issue {
    let platform = Platform::common(zones.iter().map(|zone| zone.platform));
    let mut issue = of_standalone(clients, databases, platform);
    issue.remedy = text!(
        "If the clients log \"does not have\", correct their northbound and southbound ports, and \
         if they time out, check the network and the server's load. If they log \"stale data\" \
         after the databases were rebuilt, first list each zone's transit switches and routers, and \
         restore or create all that are missing here, because a restarted zone deletes them. Then restart each `ovn-ic` that logs \
         this message."
    );
    issue.commands.extend(listings_for(platform));
    let places = if (hosts..=MAX_NAMED).contains(&zones.len()) {
        zones.iter().map(|it| (&*it.name, it.platform)).collect()
    } else {
        vec![("each zone", platform)]
    };
    for (at, platform) in places {
        let plain = Command::new(at, "systemctl restart ovn-ic");
        for mut restart in platform.commands([kube_ovn::restart(at)], [plain]) {
            restart.line += "  # only if its log says stale data";
            issue.commands.push(restart);
        }
    }
    issue
}
