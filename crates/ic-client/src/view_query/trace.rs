//! Requests a trace from the server with the best view, or computes the trace from the rows.

use ic_paths::analysis::Analysis;
use ic_protocol::methods::{TRACE, TraceReply};
use ic_schemas::IcDatabase;
use ic_view::view::{Answer, Finding};
use serde_json::{Value, json};

use super::failure::ServerFailure;
use super::{NoReply, ViewQuery, call_all, rows};
use crate::server_status::query;

impl ViewQuery {
    /// Returns the paths between two addresses, subnets or zones.
    ///
    /// # Errors
    /// If no server replies.
    pub async fn trace(&self, from: &str, to: &str) -> Result<TraceReply, NoReply> {
        let servers = self.servers.of(IcDatabase::Southbound);
        let best = self.server_view(servers, None).await?;
        best.iter().for_each(|reply| self.name_server(reply));
        let (server, findings) = best.map(|it| (it.server, it.view.findings)).unzip();
        let params = json!([{"from": from, "to": to}]);
        let mut earlier = None;
        for (server, call) in call_all(server.flatten().as_slice(), TRACE, &params, self.limit) {
            let reply = call.await.unwrap_or_else(|error| Err(error.to_string()));
            let reply =
                reply.map_err(|why| NoReply::Servers(vec![ServerFailure { server, why }]))?;
            match reply.and_then(|json| read_reply(&json)) {
                Some((reply, true)) => return Ok(reply),
                Some((reply, false)) => earlier = Some(reply),
                None => {}
            }
        }
        // An `ovsdb-server` and an older ovn-ic-db lack the method, or its third answer.
        let replies = query::query_all(&self.servers, self.limit).await;
        let mut rows = rows::read_both(&self.servers, &replies, self.limit).await;
        // A server with the method has the guard, too.
        if earlier.is_none() {
            rows::publish_withheld(&mut rows);
        }
        let [northbound, southbound] = rows;
        let mut analysis = Analysis::default();
        match southbound {
            Ok(southbound) => analysis.apply(southbound.rows),
            Err(why) => return earlier.ok_or(NoReply::Rows(why)),
        }
        match northbound {
            Ok(northbound) => analysis.apply(northbound.rows),
            Err(_) => analysis.set_northbound_unknown(),
        }
        let findings: Vec<Finding> = findings.unwrap_or_else(|| {
            let issues = analysis.issues();
            issues.iter().map(|it| it.clone().into_finding(0)).collect()
        });
        let mut trace = analysis.trace(rows::now(), from, to);
        trace.iter_mut().for_each(|it| it.check_against(&findings));
        Ok(trace.into())
    }
}

/// Reads a server's reply, and returns whether it is final. A server without `answer` says "a path" or "no path" also
/// where the rows cannot show it, so only a missing link with a finding is.
fn read_reply(json: &[u8]) -> Option<(TraceReply, bool)> {
    let value: Value = serde_json::from_slice(json).ok()?;
    let has_answer = value.get("answer").is_some();
    match serde_json::from_value(value).ok()? {
        TraceReply::Trace(mut trace) if !has_answer => {
            trace.answer = if trace.has_path {
                Answer::Path
            } else {
                Answer::NoPath
            };
            let is_final = !trace.has_path && trace.finding.is_some();
            Some((TraceReply::Trace(trace), is_final))
        }
        reply => Some((reply, true)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn replies_of_other_versions_have_an_answer() {
        for (json, answer, expected) in [
            (r#"{"has_path": true}"#, Answer::Path, false),
            (r#"{"has_path": false}"#, Answer::NoPath, false),
            (
                r#"{"has_path": false, "finding": "k"}"#,
                Answer::NoPath,
                true,
            ),
            (
                r#"{"has_path": true, "answer": "path"}"#,
                Answer::Path,
                true,
            ),
            (
                r#"{"has_path": false, "answer": "later"}"#,
                Answer::Unknown,
                true,
            ),
        ] {
            let Some((TraceReply::Trace(trace), is_final)) = read_reply(json.as_bytes()) else {
                panic!("{json}");
            };
            assert_eq!((trace.answer, is_final), (answer, expected), "{json}");
        }
    }
}
