//! Requests a trace from the server with the best view, or computes the trace from the rows.

use ic_paths::TraceRequest;
use ic_protocol::methods::{ExcerptKind, TRACE, TraceReply, UNKNOWN_PARAMETERS};
use ic_view::view::{Answer, Finding};
use serde_json::{Value, json};

use super::failure::ServerFailure;
use super::{NoReply, ViewQuery, reply_within, rows};
use crate::server_status::query;

impl ViewQuery {
    /// Returns the paths between two addresses, subnets or zones. `switch` selects the source's router.
    ///
    /// # Errors
    /// If no server replies.
    pub async fn trace(
        &self,
        from: &str,
        to: &str,
        switch: Option<&str>,
    ) -> Result<TraceReply, NoReply> {
        let best = self.choose(&ExcerptKind::Choice.into()).await?;
        let has_view = best.is_some();
        let parameter = match switch {
            Some(switch) => json!({"from": from, "to": to, "switch": switch}),
            None => json!({"from": from, "to": to}),
        };
        let (mut findings, mut earlier) = (None, None);
        if let Some((best, mut connection)) = best {
            self.name_server(&best);
            // An excerpt lacks the findings about paths.
            if best.view.excerpt.is_none() {
                findings = Some(best.view.findings);
            }
            let reply = reply_within(self.limit, connection.call(TRACE, parameter)).await;
            let server = connection.server;
            let reply = match reply {
                Err(why) if why.contains(UNKNOWN_PARAMETERS) => None,
                reply => {
                    reply.map_err(|why| NoReply::Servers(vec![ServerFailure { server, why }]))?
                }
            };
            match reply.and_then(|json| read_reply(&json)) {
                Some((reply, true)) => return Ok(reply),
                Some((reply, false)) => earlier = Some(reply),
                None => {}
            }
        }
        // An `ovsdb-server` and an older ovn-ic-db lack the method, its third answer, or the switch.
        let replies = query::query_all(&self.servers, self.limit).await;
        let mut rows = rows::read_both(&self.servers, &replies, self.limit).await;
        // A server with a view has the guard, too.
        if !has_view {
            rows::publish_withheld(&mut rows);
        }
        let mut analysis = match rows::analyze(rows) {
            Ok(analysis) => analysis,
            Err(why) => return earlier.ok_or(NoReply::Rows(why)),
        };
        let findings: Vec<Finding> = findings.unwrap_or_else(|| {
            let issues = analysis.issues();
            issues.iter().map(|it| it.clone().into_finding(0)).collect()
        });
        let request = TraceRequest {
            from,
            to,
            switch,
            ..TraceRequest::default()
        };
        let trace = analysis.traces(rows::now(), &request).map(|mut all| {
            for (_, trace) in &mut all.traces {
                trace.check_against(&findings);
            }
            all.combined()
        });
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
