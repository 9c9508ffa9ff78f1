//! The form that requests a trace, and the trace's result.

use ic_view::format::age;
use ic_view::text::Text;
use ic_view::view::{Answer, Check, Trace, View, Way};
use maud::{Markup, html};

use crate::elements::{name, text, visible};
use crate::{commands, marks};

/// What was typed into the form, and the trace or why there is none.
#[derive(Debug)]
pub struct TraceQuery {
    pub from: String,
    pub to: String,
    pub result: Result<Trace, Text>,
}

/// Returns the empty form. Without zones, only its place.
pub fn form(view: &View) -> Markup {
    if view.zones.is_empty() {
        place()
    } else {
        section(None)
    }
}

/// Returns a page with a trace in the place of its empty form. So all readers can share one rendering of the rest.
pub fn with_trace(page: &str, query: &TraceQuery) -> String {
    // Texts of users are escaped, so they cannot look like either.
    let empty = [section(None), place()].map(Markup::into_string);
    let parts = empty
        .iter()
        .find_map(|empty| page.split_once(empty.as_str()));
    match parts {
        Some((before, after)) => [before, &section(Some(query)).into_string(), after].concat(),
        None => page.to_owned(),
    }
}

fn place() -> Markup {
    html! { div #trace {} }
}

fn section(query: Option<&TraceQuery>) -> Markup {
    let fields = [
        ("From", "from", query.map(|query| &query.from)),
        ("To", "to", query.map(|query| &query.to)),
    ];
    html! {
        section.wide.trace #trace aria-labelledby="trace-heading" {
            h2 #trace-heading { "Trace a path" }
            form method="get" action="#trace" {
                @for (label, field, value) in fields {
                    label {
                        span.soft { (label) } " "
                        input name=(field) value=[value.map(|value| visible(value.trim()))] required placeholder="address, subnet or zone"
                            autocapitalize="off" autocomplete="off" spellcheck="false";
                    }
                }
                button { "Trace" }
            }
            @match query.map(|query| &query.result) {
                Some(Ok(trace)) => (result(trace)),
                Some(Err(why)) => div.result role="status" { h3.warn { (text(why)) } },
                None => {},
            }
        }
    }
}

fn result(trace: &Trace) -> Markup {
    let is_unknown = trace.answer == Answer::Unknown;
    html! {
        div.result.unknown[is_unknown] role="status" {
            h3.health.crit[trace.answer == Answer::NoPath].warn[is_unknown] { (text(&trace.text)) }
            div.ways { @for one in &trace.ways { (way(trace, one)) } }
            @if !trace.remedy.is_empty() {
                p {
                    (text(&trace.remedy))
                    // Until the link has a start, its finding is not in the list.
                    @if let Some(key) = trace.finding.as_ref().filter(|_| has_start(trace)) {
                        " " a href={ "#" (marks::anchor(key)) } { "Finding" }
                    }
                }
            }
            @for command in &trace.commands { (commands::command(&command.at, &command.line)) }
            @if !trace.checks.is_empty() {
                p { (Check::INTRODUCTION) }
                dl.checks {
                    @for check in &trace.checks {
                        dt.soft { (check.question) }
                        dd { (commands::command(&check.at, &check.line)) }
                    }
                }
            }
        }
    }
}

fn has_start(trace: &Trace) -> bool {
    let legs = trace.ways.iter().flat_map(|way| &way.legs);
    legs.flat_map(|leg| &leg.links)
        .any(|link| link.since.is_some())
}

fn way(trace: &Trace, way: &Way) -> Markup {
    html! {
        div {
            @for (place, leg) in way.legs.iter().enumerate() {
                h4 {
                    @match way.leg_label(place) {
                        Some((word, zone)) => { (word) " " (name(zone)) },
                        None => "or",
                    }
                }
                dl.links {
                    @for one in &leg.links {
                        (link(one.kind.name(), one.is_missing, html! {
                            (text(&one.text))
                            @if let Some(since) = one.since { ", for " (age(trace.time, since)) }
                        }))
                    }
                }
            }
            @if let Some(missing) = &way.missing {
                @if way.legs.is_empty() { h4 { "To " (name(&way.to)) } }
                dl.links { (link("route", true, text(missing))) }
            }
            @for note in &way.notes { p.soft { (text(note)) } }
        }
    }
}

fn link(kind: &str, is_missing: bool, content: Markup) -> Markup {
    html! {
        div.missing[is_missing] {
            dt { @if is_missing { span.vh { "not in the databases: " } } (kind) }
            dd { (content) }
        }
    }
}
