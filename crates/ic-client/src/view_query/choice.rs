//! Selects the most complete and up-to-date view among the servers' replies.

use std::cmp::Reverse;

use ic_view::view::View;

/// Returns the best view with its server: of a member before a standalone server, of a server that has leaders before
/// one that has none, then the one with the newest data. The first of equal ones wins.
pub fn best<S>(views: Vec<(S, View)>) -> Option<(S, View)> {
    let ranked = views.into_iter().rev();
    ranked.max_by_key(|(_, view)| rank(view))
}

/// Whether the server is clustered, the databases with a leader, the number of log entries that it lacks, and the number
/// of its events: a server that has joined later lacks the earlier ones.
fn rank(view: &View) -> (bool, usize, Reverse<u64>, usize) {
    let served = view.databases.iter().filter(|database| database.served);
    let member = view
        .members
        .iter()
        .find(|member| member.host == view.server);
    let lag = member.and_then(|member| member.lag).unwrap_or(0);
    let is_clustered = view.databases.iter().any(|database| database.clustered);
    (
        is_clustered,
        served.count(),
        Reverse(lag),
        view.events.len(),
    )
}

#[cfg(test)]
mod tests {
    use ic_view::view::{Database, Member};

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
}
