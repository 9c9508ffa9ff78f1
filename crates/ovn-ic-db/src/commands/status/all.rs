//! `ovn-ic-db status --all`, and `status --format json`: the servers of both databases, all their rows, and the view.

use std::io::Write;
use std::process::ExitCode;

use ic_client::flags::{OutputFormat, QueryFlags};
use ic_client::server_status::reply::ServerReply;
use ic_client::server_status::summary::by_usefulness;
use ic_client::server_status::{Summary, query};
use ic_client::view_query::{ViewQuery, rows};
use ic_client::{ServerAddresses, exit};
use ic_files::repair::describe_failed_start;
use ic_paths::listing::listing_with_issues;
use ic_protocol::methods::ViewPart;
use ic_rows::listing::Listing;
use ic_schemas::IcDatabase;
use ic_view::view::View;
use ovsdb_daemon::program;
use serde::Serialize;

use super::all_servers;
use crate::screen_output::{print_json, print_screen};

struct FullStatus {
    /// Northbound, then southbound.
    replies: [Vec<ServerReply>; 2],
    summaries: [Summary; 2],
    listing: Listing,
    /// `None` if no southbound server has replied.
    view: Option<View>,
}

#[derive(Serialize)]
struct DatabaseJson<'a> {
    database: &'a str,
    served: bool,
    answers: &'a [ServerReply],
}

#[derive(Serialize)]
struct InterconnectionJson<'a> {
    interconnection: &'a Listing,
    view: Option<&'a View>,
}

/// Runs the command. Returns exit status 0 if both databases are served with a known leader, and 1 if not.
pub fn main(flags: &QueryFlags, switch: Option<&str>) -> Result<ExitCode, ExitCode> {
    let query = ViewQuery {
        servers: ServerAddresses::from_flags(&flags.servers)?,
        limit: flags.read_limit(),
    };
    let status = program::block_on(FullStatus::query(&query, switch)).map_err(exit::failure)?;
    status.view.iter().try_for_each(super::check_selection)?;
    match flags.format {
        OutputFormat::Text => print_screen(&status.screen()),
        OutputFormat::Json => print_json(&status.json()),
    };
    for server in query.servers.of(IcDatabase::Southbound) {
        let _ = std::io::stderr().write_all(describe_failed_start(server).as_bytes());
    }
    if status.summaries.iter().all(|summary| summary.served) {
        Ok(ExitCode::SUCCESS)
    } else {
        Ok(ExitCode::FAILURE)
    }
}

impl FullStatus {
    /// The steps run one after the other: the servers would list the connections of the later ones as clients, and
    /// a silent server must cost its timeout only once.
    async fn query(query: &ViewQuery, switch: Option<&str>) -> FullStatus {
        let ViewQuery { servers, limit } = query;
        let replies = query::query_all(servers, *limit).await;
        let summaries = Summary::of_both(&replies);

        let [_, southbound] = &replies;
        let replied = by_usefulness(southbound, servers.of(IcDatabase::Southbound));
        let part = ViewPart {
            switch: switch.map(str::to_owned),
            ..ViewPart::default()
        };
        let chosen = query.choose_among(&replied, &part).await;
        let server_view = chosen.map(|chosen| chosen.map(|(reply, _)| reply));

        let mut rows = rows::read_both(servers, &replies, *limit).await;
        if matches!(server_view, Ok(None)) {
            rows::publish_withheld(&mut rows);
        }
        let [northbound, southbound] = &rows;
        let mut listing = listing_with_issues(northbound, southbound);
        let to_select = switch.map(|name| (name, rows.clone()));
        let mut view = match server_view {
            Ok(Some(reply)) => Some(reply.view),
            _ => rows::make_view(rows, &summaries, None).ok(),
        };
        if let Some((typed, rows)) = to_select {
            if let Some(whole) = view.take_if(|view| view.selection.is_none()) {
                view = rows::select(whole, rows, typed).ok();
            }
            let selection = view.as_ref().and_then(|view| view.selection.as_ref());
            listing.select_switch(selection.map_or(typed, |selection| &selection.switch));
            let findings = view
                .iter()
                .flat_map(|view| view.findings.iter().chain(&view.pending));
            let troubles = findings.map(|finding| finding.what.to_string());
            listing.troubles = listing.read_errors().chain(troubles).collect();
        }
        FullStatus {
            replies,
            summaries,
            listing,
            view,
        }
    }

    fn screen(&self) -> String {
        let [northbound, southbound] = self.summaries.each_ref().map(all_servers::screen);
        let interconnection = ic_terminal::status_all(&self.listing, self.view.as_ref());
        [northbound, southbound, interconnection].join("\n")
    }

    /// Returns what is written as an array of three objects.
    fn json(&self) -> impl Serialize {
        let [northbound, southbound] = [0, 1].map(|index| DatabaseJson {
            database: &self.summaries[index].database,
            served: self.summaries[index].served,
            answers: &self.replies[index],
        });
        let interconnection = InterconnectionJson {
            interconnection: &self.listing,
            view: self.view.as_ref(),
        };
        (northbound, southbound, interconnection)
    }
}
