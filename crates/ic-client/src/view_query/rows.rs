//! Reads the rows of any OVSDB server, and builds the view for servers that do not provide one: `ovsdb-server`, or an
//! older ovn-ic-db. Those servers do not report which client wrote a row, so it is unknown which zones are connected.

use std::time::Duration;

use ic_observer::observer::Observer;
use ic_observer::reports::member::Commit;
use ic_paths::analysis::Analysis;
use ic_rows::listing::{DatabaseRows, RowsResult};
use ic_rows::row::{Row, RowChange};
use ic_schemas::IcDatabase;
use ic_view::view::{Timestamp, View};
use ic_zones::interconnection::Interconnection;
use ovsdb_net::address::Address;

use super::failure::ServerFailure;
use super::reports::Reports;
use super::{NoReply, ViewQuery};
use crate::port_monitor::rows_of;
use crate::server_status::reply::{ReplyContent, ServerReply};
use crate::server_status::summary::by_usefulness;
use crate::server_status::{Summary, query};
use crate::{ServerAddresses, ServerConnection, fetch, within};

/// Findings of rows count after some time, as `ovn-ic` needs a moment for related rows. The rows are taken to be this
/// old, in milliseconds, so that all findings count.
const ROW_AGE: Timestamp = 3_600_000;

impl ViewQuery {
    /// Reads the ports, gateways and routes from the best server of the southbound database.
    ///
    /// # Errors
    /// If no server replies.
    pub async fn interconnection(&self) -> Result<Interconnection, NoReply> {
        let database = IcDatabase::Southbound;
        let (servers, replies) =
            query::query_until_leader(&self.servers, database, self.limit).await;
        let failures = replies.iter().zip(&servers).map(failure_of);
        if let Some(failures) = failures.collect() {
            return Err(NoReply::Servers(failures));
        }
        let southbound = read_database(&servers, database, &replies, self.limit);
        Ok(Interconnection::new(
            &southbound.await.map_err(NoReply::Rows)?.rows,
        ))
    }
}

/// Returns why a server has not replied, or `None` if it has.
fn failure_of((reply, server): (&ServerReply, &Address)) -> Option<ServerFailure> {
    let ReplyContent::Error(why) = &reply.content else {
        return None;
    };
    Some(ServerFailure {
        server: server.clone(),
        // The message itself begins with "No answer".
        why: why.replace("no answer within", "timed out after"),
    })
}

/// Queries the servers, reads their rows, and makes the view as [`make_view`] does.
pub(super) async fn read_view(
    servers: &ServerAddresses,
    zone: Option<&str>,
    limit: Duration,
) -> Result<View, String> {
    let replies = query::query_all(servers, limit).await;
    let mut rows = read_both(servers, &replies, limit).await;
    publish_withheld(&mut rows);
    make_view(rows, &Summary::of_both(&replies), zone)
}

/// Reads the rows of both databases, each from the best server in `replies`. Tries the next one if a server fails or
/// does not reply within `limit`.
pub async fn read_both(
    servers: &ServerAddresses,
    [northbound, southbound]: &[Vec<ServerReply>; 2],
    limit: Duration,
) -> [RowsResult; 2] {
    let read = |database, replies| read_database(servers.of(database), database, replies, limit);
    let rows = tokio::join!(
        read(IcDatabase::Northbound, northbound),
        read(IcDatabase::Southbound, southbound),
    );
    rows.into()
}

async fn read_database(
    servers: &[Address],
    database: IcDatabase,
    replies: &[ServerReply],
    limit: Duration,
) -> RowsResult {
    let name = database.database();
    let mut failure = format!("no server responds for {name}");
    for server in by_usefulness(replies, servers) {
        let remote = server.to_string();
        failure = match within(limit, read_server(&server, name)).await {
            Ok(Ok(rows)) => return Ok(DatabaseRows { remote, rows }),
            Ok(Err(error)) => format!("{remote}: {}", error.root_cause()),
            Err(late) => format!("{remote}: {late}"),
        };
    }
    Err(failure)
}

async fn read_server(server: &Address, database: &str) -> anyhow::Result<Vec<RowChange>> {
    let mut server = ServerConnection::open(server, database).await?;
    let version = fetch(&mut server, |_| {}).await?.version;
    Ok(rows_of(&version)
        .into_iter()
        .map(|(id, row)| (id, Some(row)))
        .collect())
}

/// Turns withheld routes into ordinary ones. A server without the view has no guard either, and publishes the marked routes.
pub fn publish_withheld([_, southbound]: &mut [RowsResult; 2]) {
    for (_, row) in southbound.iter_mut().flat_map(|it| &mut it.rows) {
        if let Some(Row::Withheld(route)) = row {
            *row = Some((**route).clone());
        }
    }
}

/// Analyzes the rows.
///
/// # Errors
/// If those of the southbound database could not be read.
pub(super) fn analyze([northbound, southbound]: [RowsResult; 2]) -> Result<Analysis, String> {
    let mut analysis = Analysis::default();
    analysis.apply(southbound?.rows);
    match northbound {
        Ok(northbound) => analysis.apply(northbound.rows),
        Err(_) => analysis.set_northbound_unknown(),
    }
    Ok(analysis)
}

/// Limits a whole view to a transit switch. Such a view does not count the tunnels by switch, so they are left out.
///
/// # Errors
/// If the rows of the southbound database could not be read.
pub fn select(view: View, rows: [RowsResult; 2], switch: &str) -> Result<View, String> {
    Ok(ic_observer::selection::select(
        view,
        &mut analyze(rows)?,
        switch,
        |_| None,
    ))
}

/// Returns the current time.
pub(super) fn now() -> Timestamp {
    Timestamp::try_from(jiff::Timestamp::now().as_millisecond()).unwrap_or(0)
}

/// Makes the view from rows. It contains all subnets of `zone`.
///
/// # Errors
/// If the rows of the southbound database could not be read.
pub fn make_view(
    [northbound, southbound]: [RowsResult; 2],
    summaries: &[Summary],
    zone: Option<&str>,
) -> Result<View, String> {
    let mut rows = southbound?.rows;
    let reports = Reports::of(summaries);
    let mut observer = Observer::new(reports.own.host.clone());
    match northbound {
        Ok(northbound) => rows.extend(northbound.rows),
        Err(_) => observer.set_northbound_unknown(),
    }
    let now = now();
    let start = now.saturating_sub(ROW_AGE);
    observer.commit(Commit {
        time: start,
        origin: None,
        rows,
    });
    for time in [start, now] {
        for report in [&reports.own].into_iter().chain(&reports.others) {
            let mut report = report.clone();
            report.time = time;
            observer.report(time, report);
        }
        for (host, why) in &reports.failures {
            observer.member_lost(time, host, why);
        }
        observer.tick(time);
    }
    let whole = zone.and_then(|zone| observer.zone(now, zone));
    let mut view = whole.unwrap_or_else(|| observer.view(now));
    // It is not known how long a finding has lasted, nor what has happened.
    let accepted = view
        .accepted
        .iter_mut()
        .filter_map(|it| it.finding.as_mut());
    for finding in view.findings.iter_mut().chain(accepted) {
        finding.since = now;
    }
    view.events.clear();
    Ok(view)
}
