//! `ovn-ic-db events`: shows what has happened recently.

mod feed;

use std::io::Write;
use std::process::ExitCode;
use std::time::Duration;

use ic_client::exit;
use ic_client::flags::OutputFormat;
use ic_client::view_query::ViewQuery;
use ic_terminal::{EventLog, plain};
use ic_view::view::Event;
use ovsdb_daemon::program;
use tokio::time::sleep;

use crate::command_line::EventsFlags;
use crate::commands::zone::find_zone;
use crate::screen_output::{has_colours, print_json, print_screen};
use crate::stop_signals::StopSignals;
pub use feed::EventFeed;

/// Pause between two queries for new events.
const INTERVAL: Duration = Duration::from_secs(1);

/// Runs the command. Returns exit status 0 if the events were shown.
pub fn main(flags: &EventsFlags) -> Result<ExitCode, ExitCode> {
    let query = ViewQuery::from_flags(&flags.query)?.at_target();
    program::block_on(show(query, flags)).map_err(exit::failure)??;
    Ok(ExitCode::SUCCESS)
}

async fn show(query: ViewQuery, flags: &EventsFlags) -> Result<(), ExitCode> {
    let mut feed = EventFeed::new(query, flags.since, flags.name.clone());
    let events = feed.next().await.map_err(|failure| failure.print())?;
    if let (Some(name), []) = (&flags.name, events.as_slice()) {
        warn_if_unknown(&mut feed, name).await;
    }
    if !flags.follow {
        match flags.query.format {
            OutputFormat::Text => print_screen(&ic_terminal::events(&events)),
            OutputFormat::Json => print_json(&events),
        };
        return Ok(());
    }
    let mut signals = StopSignals::catch().map_err(exit::failure)?;
    let mut printer = EventPrinter::default();
    printer.print(&events, flags.query.format)?;
    let mut is_connected = true;
    loop {
        let next = async {
            sleep(INTERVAL).await;
            feed.next().await
        };
        tokio::select! {
            () = signals.received() => return Ok(()),
            events = next => match events {
                Ok(events) => {
                    is_connected = true;
                    printer.print(&events, flags.query.format)?;
                }
                // All servers may be restarting, so the command goes on. Each outage is reported once.
                Err(failure) => {
                    if is_connected {
                        failure.print();
                    }
                    is_connected = false;
                }
            }
        }
    }
}

/// Warns of a name that may be misspelled. It is not an error, as a zone of that name may connect later.
async fn warn_if_unknown(feed: &mut EventFeed, name: &str) {
    if let Some(view) = feed.names().await
        && !view.members.iter().any(|it| it.host == name)
        && !view.switches.iter().any(|it| it.name == name)
        && let Err(error) = find_zone(&view, name)
    {
        program::notice(&format!("warning: {error}"));
    }
}

/// Prints events as they arrive.
#[derive(Default)]
struct EventPrinter(EventLog);

impl EventPrinter {
    /// Prints events: as lines, or each as a JSON text on a line of its own.
    fn print(&mut self, events: &[Event], format: OutputFormat) -> Result<(), ExitCode> {
        let text = match format {
            OutputFormat::Text => {
                let lines = self.0.lines(events);
                if has_colours() { lines } else { plain(&lines) }
            }
            OutputFormat::Json => {
                let lines = events.iter().map(serde_json::to_string);
                let lines: Vec<String> = lines.collect::<Result<_, _>>().map_err(exit::failure)?;
                let lines = lines
                    .into_iter()
                    .map(|line| ovsdb_util::text::json(line) + "\n");
                lines.collect()
            }
        };
        // Without a reader, the command ends.
        let mut out = std::io::stdout();
        let written = out.write_all(text.as_bytes()).and_then(|()| out.flush());
        written.map_err(|error| program::printed(Err(error)))
    }
}
