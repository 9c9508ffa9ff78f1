//! The members that hold the databases, and the load of this server in the last hour.

use ic_view::format;
use ic_view::view::{FindingKind, LoadSeries, Member, Role};
use maud::{Markup, html};

use crate::Page;
use crate::elements::{address, visible};
use crate::marks::{class, marks};
use crate::policy::short_hash;
use crate::verdict::{is_joining, quorum};

/// Distance of zero from the upper edge of a curve, which is 32 high.
const BOTTOM: f64 = 30.0;
/// Distance of the highest value from the upper edge.
const TOP: f64 = 4.0;

/// Returns the members and the load.
pub fn databases(page: &Page) -> Markup {
    let view = page.view;
    html! {
        section #databases aria-labelledby="databases-heading" {
            h2 #databases-heading {
                "Databases "
                span.soft.health {
                    @match quorum(&view.databases) {
                        Some(quorum) => { "quorum " (quorum) }
                        None if is_joining(&view.databases) => { "joining the cluster" }
                        None => { "standalone" }
                    }
                }
            }
            table.members {
                thead {
                    tr {
                        @for heading in ["Member", "Northbound", "Southbound", "Lag", "Heard", "Disk free"] {
                            th scope="col" { (heading) }
                        }
                    }
                }
                tbody { @for one in &view.members { (member(page, one)) } }
            }
            @if !view.load.is_empty() {
                h3.vh { "The last hour" }
                dl.load { @for series in &view.load { (load(page, series)) } }
            }
        }
    }
}

fn member(page: &Page, member: &Member) -> Markup {
    let findings = page.marks.member(&member.host);
    let role = |role: Option<Role>| role.map_or("-", Role::name);
    let lag = member.lag.map_or("-".to_owned(), format::count);
    let heard = member.last_message.map_or("-".to_owned(), format::duration);
    let free = member.disk_free.map_or("-".to_owned(), format::size);
    html! {
        tr id={ "row-" (short_hash(&member.host)) } {
            th scope="row" {
                (address(&member.host))
                (marks(findings.iter().copied()))
                @if !member.note.is_empty() {
                    " "
                    @match findings.first() {
                        Some(finding) => b.(class(finding.severity)) { (visible(&member.note)) },
                        None => span.soft { (visible(&member.note)) },
                    }
                }
            }
            td.health data-is="northbound" { (role(member.northbound)) }
            td.health data-is="southbound" { (role(member.southbound)) }
            td.health data-is="lag" { (lag) }
            td.health data-is="heard" { (heard) }
            td.health data-is="disk free" { (free) }
        }
    }
}

fn load(page: &Page, series: &LoadSeries) -> Markup {
    let label = match series.name.as_str() {
        "changes" => "Changes",
        "transactions" => "Transactions",
        "latency" => "Answer time, p99",
        "sync" => "Disk sync, p99",
        other => other,
    };
    // Two clusters under one name overwrite each other's rows, which is most of the changes.
    let twins = page.view.findings.iter();
    let twins = twins.filter(|one| one.kind == FindingKind::ZoneTwice && series.name == "changes");
    let value = |value: f64| format!("{} {}", format::quantity(value), visible(&series.unit));
    let values = || series.values.iter().copied();
    let current = values().next_back().filter(|it| it.is_finite());
    let highest = values().filter(|it| it.is_finite()).reduce(f64::max);
    let label = visible(label);
    html! {
        div {
            dt { (label) (marks(twins)) }
            dd.health {
                b { (current.map_or("-".to_owned(), value)) }
                @if let Some(highest) = highest {
                    @if current.map(value) != Some(value(highest)) {
                        " " span.soft { "(peak " (value(highest)) ")" }
                    }
                    svg viewBox="0 0 100 32" preserveAspectRatio="none" aria-hidden="true" {
                        path d="M0 31H100" {}
                        polyline points=(points(series, highest)) {}
                    }
                }
            }
        }
    }
}

/// Returns the curve of a series. Values below the lowest full scale stay low, so that what is normal looks calm.
fn points(series: &LoadSeries, highest: f64) -> String {
    let lowest_scale = if series.unit == "ms" { 10.0 } else { 1.0 };
    let scale = highest.max(lowest_scale);
    let steps = series.values.len().saturating_sub(1).max(1) as f64;
    let values = series.values.iter().enumerate();
    let points = values
        .filter(|(_, value)| value.is_finite())
        .map(|(index, value)| {
            let across = index as f64 / steps * 100.0;
            let up = value.max(0.0) / scale * (BOTTOM - TOP);
            format!("{across:.1},{:.1}", BOTTOM - up)
        });
    points.collect::<Vec<_>>().join(" ")
}
