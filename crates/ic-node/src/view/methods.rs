//! The JSON-RPC methods for clients, on both client ports. `docs/dev/methods.md` describes them.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use ic_observer::observer::{Observer, TunnelMemory};
use ic_observer::reports::clients::ClientReport;
use ic_observer::reports::guard::GuardReport;
use ic_observer::reports::member::MemberReport;
use ic_protocol::compression;
use ic_protocol::methods::{
    ACCESS, EVENTS, EXPECTED, ExcerptKind, GUARD, INTERCONNECTION, MAX_TEXT, PORT_MTUS,
    PUBLICATIONS, PUBLISH, RECORD, REPORT, RESTORED_PORTS, SETTINGS, TRACE, TUNNEL_MEMORY,
    TraceReply, UNKNOWN_PARAMETERS, ViewPart,
};
use ic_settings::startup::StartupSettings;
use ic_terminal::excerpts;
use ic_tunnels::publication::{Batch, Publication, Receipt};
use ic_view::text::Text;
use ovsdb_server::program_methods::{MethodCall, MethodHandler, MethodResult, WOULD_BLOCK};
use ovsdb_util::LogRateLimiter;
use parking_lot::MutexGuard;
use serde::{Deserialize, Serialize};

use super::client_changes::local_author;
use super::handle::InterconnectionHandle;
use crate::clock::timestamp;

/// All methods.
pub const NAMES: &[&str] = &[
    INTERCONNECTION,
    TRACE,
    EVENTS,
    REPORT,
    RECORD,
    RESTORED_PORTS,
    ACCESS,
    GUARD,
    SETTINGS,
    EXPECTED,
    PUBLISH,
    PUBLICATIONS,
    TUNNEL_MEMORY,
    PORT_MTUS,
];

/// Maximum burst of events that clients can record. Further ones are rejected.
const MAX_RECORDS: u32 = 20;
/// Interval after which one more event can be recorded.
const RECORD_INTERVAL: Duration = Duration::from_secs(10);

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct AfterParameter {
    after: u64,
}

#[derive(Default, Deserialize)]
#[serde(deny_unknown_fields)]
struct EventsParameter {
    after: u64,
    #[serde(default)]
    gzip: bool,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct TraceParameter {
    from: String,
    to: String,
    switch: Option<String>,
    #[serde(default)]
    gzip: bool,
}

/// Returns the function that answers the methods.
pub fn handler(interconnection: InterconnectionHandle) -> MethodHandler {
    let records = LogRateLimiter::with(MAX_RECORDS, RECORD_INTERVAL);
    Arc::new(move |call| answer(&interconnection, &records, call))
}

fn answer(
    interconnection: &InterconnectionHandle,
    records: &LogRateLimiter,
    call: &MethodCall,
) -> MethodResult {
    if ![RECORD, RESTORED_PORTS].contains(&&*call.method) {
        interconnection.check_current()?;
    }
    if [RECORD, RESTORED_PORTS, PUBLISH].contains(&&*call.method) && !call.may_write {
        return Err("not allowed: the client may only read".to_owned());
    }
    match &*call.method {
        INTERCONNECTION => {
            let part = parameter(call, r#"{"zone": NAME}] or [{"switch": NAME}"#)?;
            view_part(interconnection, &part.unwrap_or_default())
        }
        TRACE => {
            let ends = parameter::<TraceParameter>(call, r#"{"from": END, "to": END}"#)?;
            let ends = ends.ok_or_else(|| format!("{TRACE} needs both ends"))?;
            let trace = interconnection.trace(&ends.from, &ends.to, ends.switch.as_deref());
            encoded(&TraceReply::from(trace), ends.gzip)
        }
        EVENTS => {
            let EventsParameter { after, gzip } =
                parameter(call, r#"{"after": NUMBER}"#)?.unwrap_or_default();
            encoded(&interconnection.events_after(after), gzip)
        }
        REPORT => {
            if parameter::<serde::de::IgnoredAny>(call, "")?.is_some() {
                return Err(format!("{REPORT} has no parameters"));
            }
            let report = interconnection.report();
            json(&if call.is_paused {
                without_zones(report)
            } else {
                report
            })
        }
        PUBLISH => publish(interconnection, call, || Some(interconnection.observer())),
        PUBLICATIONS if call.is_paused => json(&Batch::default()),
        PUBLICATIONS => {
            let after =
                parameter::<AfterParameter>(call, r#"{"after": NUMBER}"#)?.map_or(0, |it| it.after);
            let batch = interconnection.observer().publications(timestamp(), after);
            json(&batch)
        }
        TUNNEL_MEMORY if call.is_paused => json(&TunnelMemory::default()),
        TUNNEL_MEMORY => {
            let memory = interconnection.observer().tunnel_memory(timestamp());
            json(&memory)
        }
        PORT_MTUS => {
            let mtus = interconnection.observer().port_mtus();
            json(&mtus)
        }
        RECORD => {
            let text = parameter::<String>(call, "a text")?;
            let text = text.filter(|text| !text.trim().is_empty());
            let text = text.ok_or_else(|| format!("{RECORD} needs a text"))?;
            if text.chars().count() > MAX_TEXT {
                return Err(format!("the text is longer than {MAX_TEXT} characters"));
            }
            if records.allow().is_none() {
                return Err("too many recorded texts, try again later".to_owned());
            }
            let author = local_author(&call.host, call.via.as_deref(), call.uid);
            interconnection.record(&call.host, Text::from(text), author);
            Ok(Bytes::from_static(b"{}"))
        }
        RESTORED_PORTS => {
            let ports = parameter(call, "[PORT, ...]")?;
            interconnection.add_restored_ports(ports.unwrap_or_default());
            Ok(Bytes::from_static(b"{}"))
        }
        other => Err(format!("unknown method {other}")),
    }
}

/// Answers [`INTERCONNECTION`].
fn view_part(interconnection: &InterconnectionHandle, part: &ViewPart) -> MethodResult {
    let view = match (&part.zone, &part.switch, part.excerpt) {
        (None, None, None) if part.gzip => return interconnection.packed_json(),
        (None, None, None) => return interconnection.json(),
        (None, None, Some(_)) => interconnection.view(),
        (None, Some(switch), _) => Arc::new(interconnection.switch(switch)),
        (Some(zone), None, _) => {
            let view = interconnection.zone(zone);
            Arc::new(view.ok_or_else(|| format!("no zone {zone}"))?)
        }
        (Some(_), Some(_), _) => {
            return Err(format!(
                "{INTERCONNECTION} takes a zone or a switch, not both"
            ));
        }
    };
    let excerpt = part.excerpt.map(|kind| match kind {
        ExcerptKind::Choice => view.brief(),
        ExcerptKind::Names => view.names(),
        ExcerptKind::Status => excerpts::for_status(&view),
        ExcerptKind::Doctor => excerpts::for_doctor(&view),
    });
    encoded(excerpt.as_ref().unwrap_or(&*view), part.gzip)
}

/// Returns the function that takes a publication if it need not wait for the observer, and can simply accept it.
pub fn quick_publish(interconnection: InterconnectionHandle) -> MethodHandler {
    Arc::new(move |call| {
        if !call.may_write || interconnection.check_current().is_err() {
            return Err(WOULD_BLOCK.to_owned());
        }
        publish(&interconnection, call, || {
            let observer = interconnection.try_observer();
            observer.filter(|it| it.expects_publications())
        })
    })
}

fn publish<'a>(
    interconnection: &InterconnectionHandle,
    call: &MethodCall,
    observer: impl FnOnce() -> Option<MutexGuard<'a, Observer>>,
) -> MethodResult {
    let parameters = Publication::from_params(&call.params);
    let publication = only_parameter(call, parameters, "a publication")?;
    let zone = publication.as_ref().map(|it| it.zone.clone());
    if let Some(publication) = publication {
        let mut observer = observer().ok_or(WOULD_BLOCK)?;
        observer.publish(timestamp(), publication)?;
    }
    interconnection.publishers().add(timestamp(), call, zone);
    let view = interconnection.view();
    let served = view.databases.last().is_some_and(|it| it.served);
    json(&Receipt { served })
}

/// Returns a report without the parts that come from the rows or name zones.
fn without_zones(report: MemberReport) -> MemberReport {
    MemberReport {
        sightings: Vec::new(),
        clients: Some(ClientReport::default()),
        findings: Vec::new(),
        guard: GuardReport {
            has_guard: report.guard.has_guard,
            ..GuardReport::default()
        },
        transactions_of_hold: None,
        blocked_deletion: None,
        restore: None,
        ..report
    }
}

/// Returns the only parameter of a call, or `None` if it has none.
fn parameter<T: for<'a> Deserialize<'a>>(
    call: &MethodCall,
    expected: &str,
) -> Result<Option<T>, String> {
    only_parameter(call, serde_json::from_str(&call.params), expected)
}

fn only_parameter<T>(
    call: &MethodCall,
    parameters: serde_json::Result<Vec<T>>,
    expected: &str,
) -> Result<Option<T>, String> {
    match parameters {
        Ok(mut parameters) if parameters.len() <= 1 => Ok(parameters.pop()),
        _ => Err(format!(
            "{} {UNKNOWN_PARAMETERS} [] or [{expected}]",
            call.method
        )),
    }
}

/// Returns a value as JSON text.
pub fn json(value: &impl Serialize) -> MethodResult {
    let text = serde_json::to_vec(value).map_err(|error| error.to_string())?;
    Ok(text.into())
}

/// Returns a JSON text as a caller with `"gzip": true` gets it.
pub(super) fn packed(json: &[u8]) -> MethodResult {
    let packed = compression::pack(json).map_err(|error| error.to_string())?;
    Ok(packed.into())
}

fn encoded(value: &impl Serialize, gzip: bool) -> MethodResult {
    let text = json(value)?;
    if gzip { packed(&text) } else { Ok(text) }
}

/// Returns a handler that answers [`SETTINGS`], and passes other calls on.
pub fn with_settings(settings: StartupSettings, others: MethodHandler) -> MethodHandler {
    Arc::new(move |call| {
        if call.method == SETTINGS {
            json(&settings)
        } else {
            others(call)
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn report_for_a_paused_port_describes_only_the_node() {
        let node = MemberReport {
            host: "10.0.0.1".to_owned(),
            clients: Some(ClientReport::default()),
            ..MemberReport::default()
        };
        let whole = MemberReport {
            transactions_of_hold: Some(Default::default()),
            ..node.clone()
        };
        assert_eq!(without_zones(whole), node);
    }

    #[test]
    fn wrong_calls_are_rejected() {
        let observer = Observer::new("10.0.0.1".to_owned());
        let interconnection = InterconnectionHandle::new(observer);
        let handler = handler(interconnection.clone());
        let call = |method: &str, params: &str, may_write| {
            let answer = handler(&MethodCall {
                method: method.to_owned(),
                params: params.to_owned(),
                host: "10.0.0.9".to_owned(),
                via: None,
                uid: None,
                may_write,
                is_paused: false,
                peer: None,
            });
            match answer {
                Ok(json) => String::from_utf8_lossy(&json).into_owned(),
                Err(error) => format!("error: {error}"),
            }
        };
        let long = format!("[\"{}\"]", "ü".repeat(MAX_TEXT + 1));
        for (method, params, expected) in [
            (INTERCONNECTION, "[]", "{\"server\":\"10.0.0.1\""),
            (INTERCONNECTION, r#"[{"zone":"az1"}]"#, "error: no zone az1"),
            (
                INTERCONNECTION,
                "[7]",
                r#"error: ovn_ic_db.interconnection request params must be [] or [{"zone": NAME}]"#,
            ),
            (
                INTERCONNECTION,
                r#"[{"excerpt":"status"}]"#,
                "{\"server\":\"10.0.0.1\"",
            ),
            (
                INTERCONNECTION,
                r#"[{"excerpt":"later"}]"#,
                "error: ovn_ic_db.interconnection request params must be",
            ),
            (
                INTERCONNECTION,
                r#"[{"zone":"a","switch":"b"}]"#,
                "error: ovn_ic_db.interconnection takes a zone or",
            ),
            (INTERCONNECTION, r#"[{"gzip":true}]"#, "\"H4sI"),
            (
                INTERCONNECTION,
                r#"[{"excerpt":"doctor","gzip":true}]"#,
                "\"H4sI",
            ),
            (EVENTS, r#"[{"after":0,"gzip":true}]"#, "\"H4sI"),
            (TRACE, r#"[{"from":"a","to":"b","gzip":true}]"#, "\"H4sI"),
            (TRACE, "[]", "error: ovn_ic_db.trace needs both ends"),
            (TRACE, r#"[{"from":"az1","to":""}]"#, "{\"invalid\":"),
            (EVENTS, "[]", "[]"),
            (EVENTS, r#"[{"after":-1}]"#, "error: ovn_ic_db.events"),
            (EVENTS, r#"[{"after":1},{}]"#, "error: ovn_ic_db.events"),
            (REPORT, "[]", "{\"host\""),
            (REPORT, "[1]", "error: ovn_ic_db.report has no parameters"),
            (PUBLISH, "[]", r#"{"served":false}"#),
            (PUBLISH, "[{}]", "error: ovn_ic_db.publish request params"),
            (
                PUBLISH,
                r#"[{"zone":"az1","gateway":"gw"}]"#,
                "error: it is starting or has no quorum",
            ),
            (
                PUBLICATIONS,
                r#"[{"after":7}]"#,
                r#"{"last":0,"publications":[]}"#,
            ),
            (PORT_MTUS, "[]", "{}"),
            (RECORD, "[]", "error: ovn_ic_db.record needs a text"),
            (RECORD, r#"[" "]"#, "error: ovn_ic_db.record needs a text"),
            (
                RECORD,
                &long,
                "error: the text is longer than 200 characters",
            ),
            (RECORD, r#"["restored"]"#, "{}"),
        ] {
            let answer = call(method, params, true);
            assert!(answer.starts_with(expected), "{method} {params}: {answer}");
        }
        for (method, params) in [(RECORD, r#"["restored"]"#), (PUBLISH, "[]")] {
            let refused = call(method, params, false);
            assert!(refused.starts_with("error: not allowed"), "{refused}");
        }
        for _ in 1..MAX_RECORDS {
            assert_eq!(call(RECORD, r#"["restored"]"#, true), "{}");
        }
        let refused = call(RECORD, r#"["restored"]"#, true);
        assert!(refused.contains("too many"), "{refused}");
    }
}
