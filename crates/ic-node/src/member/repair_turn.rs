//! Decides which members with damaged files continue with their readable part.
//!
//! Such a member may have lost entries that it acknowledged. If enough of these members formed a quorum, they could
//! elect a leader that lacks entries that another member still has. So only as many continue as the intact members need
//! to reach a quorum, namely those with the newest readable logs. Every quorum then consists of all of them and all
//! intact members, so its leader has the newest log that is readable anywhere. A lost vote is harmless for the same
//! reason: each election needs every server that remembers anything about that term. The other damaged members join
//! that leader as new servers.
//!
//! The members decide at different times, but consistently: one that continues leaves the ranking and counts as intact.

use std::cmp::Reverse;
use std::fmt;

use ic_bootstrap::NodeNames;
use ovsdb_net::address::Host;
use ovsdb_raft::entry::{Index, Term};

/// The state of another node's file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum NodeFile {
    /// It runs as a member of the same cluster.
    Intact,
    /// Its file is damaged, and readable up to the entry with this term and index.
    Readable(Term, Index),
    /// Its file is damaged, and it cannot continue with it.
    Unusable,
    /// It does not answer, or is in any other state. It may have newer data than all others.
    Unknown,
}

/// What a member with a damaged file does.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Turn {
    /// It continues with the readable part.
    Continue,
    /// It waits until these nodes answer.
    WaitForNodes(Vec<Host>),
    /// It waits until the intact members and these damaged ones have a quorum.
    WaitForQuorum(Vec<Host>),
    /// Too few files are readable for a quorum.
    Impossible,
}

/// Decides for the member on the node `own`, whose log is readable up to `last`.
pub fn decide(own: &Host, last: (Term, Index), others: &[(Host, NodeFile)]) -> Turn {
    let with = |wanted| {
        others
            .iter()
            .filter(move |(_, file)| *file == wanted)
            .map(|(node, _)| node.clone())
    };
    let members = others.len() + 1;
    let quorum = members / 2 + 1;
    let lacking = quorum.saturating_sub(with(NodeFile::Intact).count());
    let unknown: Vec<Host> = with(NodeFile::Unknown).collect();
    if lacking > 0 && !unknown.is_empty() {
        return Turn::WaitForNodes(unknown);
    }
    let readable = others.iter().filter_map(|(node, file)| match file {
        NodeFile::Readable(term, index) => Some((Reverse((*term, *index)), node)),
        _ => None,
    });
    let mut ranking: Vec<_> = readable.chain([(Reverse(last), own)]).collect();
    ranking.sort_unstable();
    let chosen: Vec<Host> = ranking
        .iter()
        .take(lacking)
        .map(|(_, node)| (*node).clone())
        .collect();
    match chosen.contains(own) {
        _ if chosen.len() < lacking => Turn::Impossible,
        true => Turn::Continue,
        false => Turn::WaitForQuorum(chosen),
    }
}

impl fmt::Display for Turn {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        const LAST_RESORT: &str =
            "check on the other nodes that none has a quorum, and see docs/user/lost-majority.md";
        match self {
            Turn::Continue => out.write_str("continuing with the readable part"),
            Turn::WaitForNodes(nodes) => write!(
                out,
                "waiting for {}, which may have newer data; if that data is lost permanently, {LAST_RESORT}",
                NodeNames(nodes)
            ),
            Turn::WaitForQuorum(nodes) if nodes.is_empty() => {
                out.write_str("waiting for the quorum of the other members")
            }
            Turn::WaitForQuorum(nodes) => write!(
                out,
                "waiting for {} to continue with data that is at least as new: run ovn-ic-db repair there, too",
                NodeNames(nodes)
            ),
            Turn::Impossible => write!(
                out,
                "too few files are readable for a quorum; {LAST_RESORT}"
            ),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::NodeFile::{Intact, Readable, Unknown, Unusable};
    use super::*;

    /// Lets the damaged members decide one after the other, repeatedly. Returns the positions of those that continue.
    fn continuing(files: &[NodeFile]) -> Vec<u8> {
        let node = |position: u8| Host::V4([10, 0, 0, position].into());
        let mut files: Vec<(u8, NodeFile)> = (0..).zip(files.iter().copied()).collect();
        let mut continued = Vec::new();
        for turn in (0..files.len()).rev().cycle().take(3 * files.len()) {
            let (own, Readable(term, index)) = files[turn] else {
                continue;
            };
            let others = files.iter().filter(|(position, _)| *position != own);
            let others: Vec<_> = others
                .map(|(position, file)| (node(*position), *file))
                .collect();
            if decide(&node(own), (term, index), &others) == Turn::Continue {
                files[turn].1 = Intact;
                continued.push(own);
            }
        }
        continued.sort_unstable();
        continued
    }

    #[test]
    fn only_the_newest_logs_that_a_quorum_lacks_continue() {
        let (old, long, new) = (Readable(1, 5), Readable(1, 9), Readable(2, 6));
        for (files, expected) in [
            (&[Intact, Intact, new][..], &[][..]),
            (&[Intact, long, new], &[2]),
            (&[Intact, old, old], &[1]),
            (&[long, old, new], &[0, 2]),
            (&[Intact, Unusable, old], &[2]),
            (&[Unusable, Unusable, old], &[]),
            (&[Unknown, new, old], &[]),
            (&[Intact, old, new, old, long], &[2, 4]),
        ] {
            assert_eq!(continuing(files), expected, "{files:?}");
        }
    }
}
