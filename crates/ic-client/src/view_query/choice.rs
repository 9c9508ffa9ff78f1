//! Selects the view to show among the servers' replies.
//!
//! A view speaks of its own server as "this node". On a node, another server's view is therefore only used if it has
//! nothing of that kind to say, and knows at least as much about the local node as that node itself.

use std::cmp::Reverse;

use ic_view::view::{Finding, FindingKind, Subject, View, is_starting};

/// Returns the best view with its server: of a member before a standalone server, of a server that takes part in its
/// cluster before one that does not, of a server that has leaders before one that has none, then the one with the newest
/// data. The first of equal ones wins.
pub fn best<S>(views: Vec<(S, View)>) -> Option<(S, View)> {
    let ranked = views.into_iter().rev();
    ranked.max_by_key(|(_, view)| rank(view))
}

/// Whether the server is clustered and takes part, the databases with a leader, the number of log entries that it lacks,
/// whether it sees the zones' sessions, and the number of its events. A follower sees no sessions if no row opens a port
/// on the leader, and a server that has joined later lacks the earlier events.
fn rank(view: &View) -> (bool, bool, usize, Reverse<u64>, bool, usize) {
    let served = view.databases.iter().filter(|database| database.served);
    let member = view
        .members
        .iter()
        .find(|member| member.host == view.server);
    let lag = member.and_then(|member| member.lag).unwrap_or(0);
    let totals = view.totals();
    (
        is_clustered(view),
        !is_outside(view),
        served.count(),
        Reverse(lag),
        totals.connected_zones > 0 || totals.gone_zones > 0,
        totals.events,
    )
}

/// Returns whether the view of another node may be shown on the node whose own view is `local`.
pub fn can_replace(other: &View, local: &View) -> bool {
    let is_settled_outside = local.is_removed()
        || findings_about(local, &local.server).any(|it| it.kind == FindingKind::DecisionNeeded);
    let is_behind =
        findings_about(other, &other.server).any(|it| it.kind == FindingKind::MemberBehind);
    if is_settled_outside || !other.is_served() || is_outside(other) || is_behind {
        return false;
    }
    // A standalone server calls itself by its host name, which the members do not know.
    let knows_node = !is_clustered(local)
        || other.members.iter().any(|it| it.host == local.server)
        || findings_about(other, &local.server).next().is_some();
    let mut faults = local
        .findings
        .iter()
        .filter(|it| is_about(it, &local.server));
    knows_node
        && faults.all(|own| findings_about(other, &local.server).any(|it| it.kind == own.kind))
}

/// Returns what must be said of the local node before another node's view, or `None` if it serves as a member.
pub fn local_state(local: &View) -> Option<String> {
    let unserved = local.databases.iter().find(|it| !it.served);
    Some(if is_starting(&local.databases) {
        "This node's server is starting.".to_owned()
    } else if !is_clustered(local) {
        "This node runs a standalone server.".to_owned()
    } else if is_outside(local) {
        local.verdict.text.to_string()
    } else {
        format!("This node reaches no leader of {}.", unserved?.name)
    })
}

fn is_clustered(view: &View) -> bool {
    view.databases.iter().any(|database| database.clustered)
}

/// Returns whether a view's server was removed, or waits to join or for a decision.
fn is_outside(view: &View) -> bool {
    let kinds = [FindingKind::MemberJoining, FindingKind::DecisionNeeded];
    view.is_removed() || findings_about(view, &view.server).any(|it| kinds.contains(&it.kind))
}

/// Returns the findings about a node, including pending and accepted ones.
fn findings_about<'a>(view: &'a View, host: &'a str) -> impl Iterator<Item = &'a Finding> {
    let all = view.findings.iter().chain(&view.pending);
    let all = all.chain(view.accepted_findings());
    all.filter(move |it| is_about(it, host))
}

fn is_about(finding: &Finding, host: &str) -> bool {
    let mut subjects = finding.subjects.iter();
    subjects.any(|it| matches!(it, Subject::Member(member) if member == host))
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use ic_view::text::Text;
    use ic_view::view::{Connection, Database, Event, Member, Severity, Zone};

    use super::*;

    fn view(served: [bool; 2], lag: Option<u64>) -> View {
        let databases = served.map(|served| Database {
            served,
            ..Database::default()
        });
        View {
            server: "a".to_owned(),
            databases: databases.to_vec(),
            members: vec![Member {
                host: "a".to_owned(),
                lag,
                ..Member::default()
            }],
            ..View::default()
        }
    }

    #[test]
    fn server_with_leaders_and_newest_data_wins() {
        let best = |views: &[([bool; 2], Option<u64>)]| {
            let views = views.iter().map(|(served, lag)| view(*served, *lag));
            best(views.enumerate().collect()).map(|(number, _)| number)
        };
        let (led, half, lost) = ([true; 2], [true, false], [false; 2]);
        assert_eq!(best(&[]), None);
        assert_eq!(
            best(&[(lost, Some(0)), (led, Some(9)), (half, None)]),
            Some(1)
        );
        assert_eq!(
            best(&[(led, Some(9)), (led, Some(2)), (led, Some(3))]),
            Some(1)
        );
        assert_eq!(best(&[(lost, None), (led, None), (led, Some(0))]), Some(1));
    }

    #[test]
    fn server_that_sees_the_zones_wins_over_an_equal_one() {
        let views = [Connection::Unknown, Connection::Gone { since: 0 }].map(|connection| View {
            zones: vec![Arc::new(Zone {
                connection,
                ..Zone::default()
            })],
            ..view([true; 2], None)
        });
        assert_second_wins(&views);
    }

    #[test]
    fn server_with_more_events_wins_over_an_equal_one() {
        let event = Event {
            number: 1,
            time: 1,
            subject: String::new(),
            what: Text::new(),
            author: Default::default(),
        };
        assert_second_wins(&[1, 2].map(|count| View {
            events: vec![event.clone(); count],
            ..view([true; 2], None)
        }));
    }

    /// Checks that for whole views, for excerpts, and for both together, as during an upgrade.
    fn assert_second_wins([first, second]: &[View; 2]) {
        for first in [first.clone(), first.brief()] {
            for second in [second.clone(), second.brief()] {
                let found = best(vec![(0, first.clone()), (1, second)]);
                assert_eq!(found.map(|(number, _)| number), Some(1));
            }
        }
    }

    /// Returns the view of a member of a cluster whose only listed member is `a`. `own` is a finding about its server.
    fn member(server: &str, served: bool, own: Option<FindingKind>) -> View {
        let mut view = view([served; 2], None);
        view.server = server.to_owned();
        for database in &mut view.databases {
            database.clustered = true;
        }
        view.findings.extend(own.map(|kind| Finding {
            key: String::new(),
            number: 1,
            kind,
            severity: Severity::Critical,
            since: 0,
            what: Text::new(),
            remedy: Text::new(),
            effect: Text::new(),
            evidence: Text::new(),
            commands: Vec::new(),
            subjects: vec![Subject::Member(server.to_owned())],
            switches: Vec::new(),
            fingerprint: Vec::new(),
        }));
        view
    }

    #[test]
    fn view_of_another_node_must_not_misrepresent_the_local_one() {
        use FindingKind::{DecisionNeeded, DiskFull, MemberJoining};
        let healthy = member("b", true, None);
        let cut_off = member("a", false, None);
        assert!(can_replace(&healthy, &cut_off));
        assert!(local_state(&cut_off).is_some_and(|it| it.contains("no leader")));
        assert_eq!(local_state(&healthy), None);
        for other in [
            member("b", false, None),
            member("b", false, Some(MemberJoining)),
            member("b", true, Some(DecisionNeeded)),
        ] {
            assert!(!can_replace(&other, &cut_off), "{other:?}");
            assert!(!can_replace(&other.brief(), &cut_off.brief()), "{other:?}");
        }
        for local in [
            member("c", false, None),
            member("a", false, Some(MemberJoining)),
            member("a", true, Some(DecisionNeeded)),
            member("a", true, Some(DiskFull)),
        ] {
            assert!(!can_replace(&healthy, &local), "{local:?}");
            assert!(!can_replace(&healthy.brief(), &local.brief()), "{local:?}");
        }
        let waiting = member("b", false, Some(MemberJoining));
        let chosen = best(vec![("waiting", waiting), ("survivor", cut_off)]);
        assert_eq!(chosen.map(|(name, _)| name), Some("survivor"));
    }
}
