//! The form that requests a trace, and the trace's result.

use ic_view::format::age;
use ic_view::text::Text;
use ic_view::view::{Answer, Check, Trace, View, Way};
use maud::{Markup, html};

use crate::elements::{name, text, visible};
use crate::{commands, marks};

/// How the form's section begins.
const SECTION_START: &str = r#"<section class="wide trace""#;

/// What was typed into the form, and the trace or why there is none.
#[derive(Debug)]
pub struct TraceQuery {
    pub from: String,
    pub to: String,
    /// The switch that selects the source's router. `None` if none was given.
    pub switch: Option<String>,
    pub result: Result<Trace, Text>,
}

/// Returns the empty form. Without zones, only its place.
pub fn form(view: &View) -> Markup {
    if view.zones.is_empty() {
        return place();
    }
    section(
        None,
        view.selection.as_ref().map(|selection| &selection.switch),
    )
}

/// Returns a page with a trace in the place of its empty form. So all readers can share one rendering of the rest.
pub fn with_trace(page: &str, query: &TraceQuery) -> String {
    // Texts of users are escaped, so they cannot look like these tags.
    let form = page
        .split_once(SECTION_START)
        .and_then(|(before, rest)| Some((before, rest.split_once("</section>")?.1)));
    match form.or_else(|| page.split_once(&place().into_string())) {
        Some((before, after)) => {
            let section = section(Some(query), query.switch.as_ref());
            [before, &section.into_string(), after].concat()
        }
        None => page.to_owned(),
    }
}

fn place() -> Markup {
    html! { div #trace {} }
}

fn section(query: Option<&TraceQuery>, switch: Option<&String>) -> Markup {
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
                        input name=(field) value=[value.map(|value| visible(value))] required placeholder="address, subnet or zone"
                            autocapitalize="off" autocomplete="off" spellcheck="false";
                    }
                }
                label {
                    span.soft { "On" } " "
                    input name="switch" value=[switch.map(|switch| visible(switch))] placeholder="any transit switch"
                        autocapitalize="off" autocomplete="off" spellcheck="false";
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
            (routers(trace))
            div.ways { @for one in &trace.ways { (way(trace, one)) } }
            @for note in &trace.notes { p.soft { (text(note)) } }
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

/// Returns the routers that the source can be behind. Each leads to the same trace from it alone.
fn routers(trace: &Trace) -> Markup {
    let href = |switch: &str| {
        let mut query = form_urlencoded::Serializer::new(String::new());
        query.extend_pairs([
            ("from", &*trace.from),
            ("to", &*trace.to),
            ("switch", switch),
        ]);
        format!("?{}#trace", query.finish())
    };
    html! {
        @if !trace.routers.is_empty() {
            ul {
                @for router in &trace.routers {
                    li {
                        a href=(href(&router.switch)) { (name(&router.switch)) } " " (text(&router.place())) ": "
                        span.crit[router.answer == Answer::NoPath].warn[router.answer == Answer::Unknown] { (text(&router.text)) }
                    }
                }
                @if let Some(unlisted) = trace.unlisted_routers() { li.soft { (text(&unlisted)) } }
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
                        (link(one.kind.name(), one.is_missing, leg.is_dead(one), html! {
                            (text(&one.text))
                            @if let Some(since) = one.since { ", for " (age(trace.time, since)) }
                        }))
                    }
                }
            }
            @if let Some(missing) = &way.missing {
                @if way.legs.is_empty() { h4 { "To " (name(&way.to)) } }
                dl.links { (link("route", true, false, text(missing))) }
            }
            @for note in &way.notes { p.soft { (text(note)) } }
        }
    }
}

fn link(kind: &str, is_missing: bool, is_dead: bool, content: Markup) -> Markup {
    html! {
        div.missing[is_missing].dead[is_dead] {
            dt { @if is_missing { span.vh { "not in the databases: " } } (kind) }
            dd { (content) }
        }
    }
}
