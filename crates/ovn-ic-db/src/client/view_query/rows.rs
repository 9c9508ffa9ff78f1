//! Makes the view from the rows of servers that do not have it: an `ovsdb-server`, or an older ovn-ic-db. They do not
//! tell who has written a row, so it is unknown which zones are connected.

use std::time::Duration;

use anyhow::Context;
use ic_node::view::RowReader;
use ic_schemas::IcDatabase;
use ic_view::input::{Commit, RowChange};
use ic_view::observer::Observer;
use ic_view::view::{Timestamp, View};
use tokio::time::timeout;

use super::reports::Reports;
use crate::client::server_status::{Summary, query};
use crate::client::{LeaderRequirement, ServerAddresses, ServerConnection, fetch};

/// Findings of rows count after some time, as `ovn-ic` needs a moment for related rows. The rows are taken to be this
/// old, in milliseconds, so that all findings count.
const ROW_AGE: Timestamp = 3_600_000;

/// Reads the rows of both databases, and makes the view. It contains all subnets of `zone`.
///
/// # Errors
/// If the rows of the southbound database cannot be read.
pub async fn read_view(
    servers: &ServerAddresses,
    zone: Option<&str>,
    limit: Duration,
) -> anyhow::Result<View> {
    let [northbound, southbound] = IcDatabase::BOTH.map(|database| read(servers, database, limit));
    let replies = query::query_all(servers, limit);
    let (northbound, southbound, replies) = tokio::join!(northbound, southbound, replies);
    let mut rows = southbound?;
    // Without the northbound database, the view has zones but no subnets of transit switches.
    rows.extend(northbound.unwrap_or_default());
    let databases = IcDatabase::BOTH.into_iter().zip(&replies);
    let summaries = databases.map(|(database, replies)| Summary::of(database.database(), replies));
    let reports = Reports::of(&summaries.collect::<Vec<_>>());
    let now = jiff::Timestamp::now().as_millisecond();
    Ok(make_view(now.try_into()?, rows, &reports, zone))
}

/// Reads the rows of a database that matter for the view.
async fn read(
    servers: &ServerAddresses,
    database: IcDatabase,
    limit: Duration,
) -> anyhow::Result<Vec<RowChange>> {
    let name = database.database();
    let requirement = LeaderRequirement::Any;
    let mut server = ServerConnection::find(servers.of(database), name, requirement, limit).await?;
    let fetched = timeout(limit, fetch(&mut server, |_| {})).await;
    let fetched = fetched.with_context(|| format!("{}: timed out", server.remote))??;
    let reader = RowReader::new(fetched.version.schema());
    let mut rows = Vec::new();
    for (table, data) in fetched.version.tables() {
        for row in data.rows() {
            rows.extend(
                reader
                    .read(table, row)
                    .map(|read| (row.uuid().as_u128(), Some(read))),
            );
        }
    }
    Ok(rows)
}

fn make_view(now: Timestamp, rows: Vec<RowChange>, reports: &Reports, zone: Option<&str>) -> View {
    let mut observer = Observer::new(reports.own.host.clone());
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
    for finding in &mut view.findings {
        finding.since = now;
    }
    view.events.clear();
    view
}
