//! Detects clients that begin by reading the server's role, and whether they stay connected afterwards.

use ovsdb::json::Json;

use super::opening::{is_monitor, names_server};

/// What a session's requests show so far.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum RoleCheck {
    Start,
    /// The client has read the role, and has done nothing since.
    Read,
    /// The client has sent further requests after reading the role.
    Accepted,
    /// The client began with a different request.
    Skipped,
}

impl RoleCheck {
    /// Returns the state after a request.
    pub(crate) fn after(self, method: &str, params: Json<'_>) -> RoleCheck {
        match (self, method) {
            (RoleCheck::Accepted | RoleCheck::Skipped, _)
            | (_, "list_dbs" | "get_schema" | "get_server_id" | "set_db_change_aware" | "lock")
            | (RoleCheck::Start, "echo") => self,
            // Even a probe counts: a client that leaves after a probe does so because it got no reply, not because of
            // the role.
            (RoleCheck::Read, _) => RoleCheck::Accepted,
            _ if reads_role(method, params) => RoleCheck::Read,
            _ => RoleCheck::Skipped,
        }
    }
}

fn reads_role(method: &str, params: Json<'_>) -> bool {
    let request = match method {
        _ if !names_server(params) => None,
        "transact" => params.element(1).filter(|it| !is_leader_checker(*it)),
        _ if is_monitor(method) => {
            let requests = params.element(2).and_then(|it| it.member("Database"));
            requests.map(|it| it.element(0).unwrap_or(it))
        }
        _ => None,
    };
    let has_leader = |columns: Json<'_>| columns.elements().any(|it| it.is_string("leader"));
    request.is_some_and(|it| it.member("columns").is_none_or(has_leader))
}

/// Returns whether a `select` looks like that of Kube-OVN's leader checker, which only reads the role and then leaves.
fn is_leader_checker(select: Json<'_>) -> bool {
    let has_one = |name| select.member(name).is_some_and(|it| it.len() == 1);
    has_one("columns") && has_one("where")
}

#[cfg(test)]
mod tests {
    use ovsdb::json::Document;

    use super::*;

    fn play(requests: &str) -> RoleCheck {
        requests.split(' ').fold(RoleCheck::Start, |state, name| {
            let (method, params) = match name {
                "select" => ("transact", r#"["_Server",{"columns":["name","leader"]}]"#),
                "checker" => (
                    "transact",
                    r#"["_Server",{"where":[[]],"columns":["leader"]}]"#,
                ),
                "watch" => ("monitor", r#"["_Server",1,{"Database":{}}]"#),
                "cid" => (
                    "monitor",
                    r#"["_Server",1,{"Database":[{"columns":["cid"]}]}]"#,
                ),
                method => (method, r#"["D",{}]"#),
            };
            state.after(method, Document::parse(params).expect("JSON").root())
        })
    }

    #[test]
    fn role_counts_only_before_other_work() {
        for (requests, expected) in [
            ("list_dbs echo get_schema select", RoleCheck::Read),
            ("lock watch set_db_change_aware", RoleCheck::Read),
            ("watch watch", RoleCheck::Accepted),
            ("watch echo", RoleCheck::Accepted),
            ("select transact", RoleCheck::Accepted),
            ("transact select", RoleCheck::Skipped),
            ("checker", RoleCheck::Skipped),
            ("cid", RoleCheck::Skipped),
        ] {
            assert_eq!(play(requests), expected, "{requests}");
        }
    }
}
