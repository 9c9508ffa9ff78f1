//! `ovn-ic-db status --watch`: shows the current status on the whole terminal until a signal ends the command.

use std::io::{self, IsTerminal, Write};
use std::process::ExitCode;
use std::time::Duration;

use console::Term;
use ic_client::exit;
use ic_client::flags::{OutputFormat, QueryFlags};
use ic_client::view_query::ViewQuery;
use ic_protocol::methods::ExcerptKind;
use ic_terminal::plain;
use ovsdb_daemon::program;
use tokio::signal::unix::{SignalKind, signal};
use tokio::time::sleep;

use crate::screen_output::{fit_screens, has_colours, print_screen};
use crate::stop_signals::StopSignals;

/// Pause between two queries.
const INTERVAL: Duration = Duration::from_secs(1);

/// Switches to the terminal's other screen, hides the cursor, and cuts long lines instead of wrapping them.
const ENTER: &str = "\x1b[?1049h\x1b[?25l\x1b[?7l";
/// Undoes [`ENTER`].
const LEAVE: &str = "\x1b[?7h\x1b[?25h\x1b[?1049l";

/// The terminal's other screen. The former screen is back when this is dropped.
struct OtherScreen;

impl OtherScreen {
    fn enter() -> io::Result<OtherScreen> {
        write_now(ENTER)?;
        Ok(OtherScreen)
    }
}

impl Drop for OtherScreen {
    fn drop(&mut self) {
        let _ = write_now(LEAVE);
    }
}

fn write_now(text: &str) -> io::Result<()> {
    let mut out = io::stdout();
    out.write_all(text.as_bytes())?;
    out.flush()
}

/// Runs the command. Returns exit status 0 after a signal. The last status stays on the terminal.
pub fn main(flags: &QueryFlags, switch: Option<&str>) -> Result<ExitCode, ExitCode> {
    let query = ViewQuery::from_flags(flags)?;
    if switch.is_some()
        && let Ok(Ok(first)) =
            program::block_on(query.view_of_switch(switch, Some(ExcerptKind::Choice)))
    {
        super::check_selection(&first.view)?;
    }
    if flags.format == OutputFormat::Json || !io::stdout().is_terminal() {
        return Ok(program::printed(
            program::block_on(append(&query, switch, flags.format)).flatten(),
        ));
    }
    let last = program::block_on(watch(&query, switch)).flatten();
    let last = last.map_err(exit::failure)?;
    Ok(print_screen(&last))
}

/// Prints each status that differs from the one before, until a signal arrives. As JSON, a line has the view, or null if
/// no server replies.
async fn append(query: &ViewQuery, switch: Option<&str>, format: OutputFormat) -> io::Result<()> {
    let mut signals = StopSignals::catch()?;
    let kind = match format {
        OutputFormat::Text => Some(ExcerptKind::Status),
        OutputFormat::Json => None,
    };
    let print = async {
        let mut last = String::new();
        loop {
            let reply = query.view_of_switch(switch, kind).await;
            let view = reply.map(|reply| reply.view);
            let text = match (format, view) {
                (OutputFormat::Json, view) => {
                    ovsdb_util::text::json(serde_json::to_string(&view.ok())?)
                }
                (OutputFormat::Text, Ok(view)) => plain(&ic_terminal::status(&view)),
                (OutputFormat::Text, Err(failure)) => plain(&failure.screen()),
            };
            if text != last {
                write_now(&format!("{text}\n"))?;
                last = text;
            }
            sleep(INTERVAL).await;
        }
    };
    tokio::select! {
        () = signals.received() => Ok(()),
        failed = print => failed,
    }
}

/// Shows the status until a signal arrives. Returns the last one.
async fn watch(query: &ViewQuery, switch: Option<&str>) -> io::Result<String> {
    let mut signals = StopSignals::catch()?;
    let terminal = Term::stdout();
    let has_colours = has_colours();
    let _screen = OtherScreen::enter()?;
    let mut resized = signal(SignalKind::window_change())?;
    let next_reply = async |pause| {
        sleep(pause).await;
        query
            .view_of_switch(switch, Some(ExcerptKind::Status))
            .await
    };
    // A change of the size is shown at once, and does not interrupt the query.
    let mut next = Box::pin(next_reply(Duration::ZERO));
    let (mut reply, mut status, mut frame) = (None, String::new(), String::new());
    loop {
        tokio::select! {
            () = signals.received() => return Ok(status),
            // The terminal may have cut or moved what it shows.
            _ = resized.recv() => frame.clear(),
            new = &mut next => {
                reply = Some(new);
                next.set(next_reply(INTERVAL));
            }
        }
        fit_screens();
        status = match &reply {
            Some(Ok(reply)) => reply.preface() + &ic_terminal::status(&reply.view),
            Some(Err(failure)) => failure.screen(),
            None => String::new(),
        };
        let shown = if has_colours {
            status.clone()
        } else {
            plain(&status)
        };
        let filled = fill(&shown, usize::from(terminal.size().0));
        if filled != frame {
            write_now(&filled)?;
            frame = filled;
        }
    }
}

/// Returns the text that replaces the whole screen of `height` lines. Each line is cleared just before it is written, as
/// an empty screen in between would flicker.
fn fill(text: &str, height: usize) -> String {
    let mut lines: Vec<String> = text.lines().map(|line| format!("\x1b[K{line}")).collect();
    if lines.len() > height {
        let hidden = lines.len() - height.saturating_sub(1);
        lines.truncate(lines.len() - hidden);
        lines.push(format!("\x1b[Kand {hidden} more lines"));
    }
    let end = if lines.len() < height { "\n\x1b[J" } else { "" };
    format!("\x1b[H{}{end}", lines.join("\n"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_text_is_cut_at_the_end_of_the_screen() {
        let fill = |text, height| fill(text, height).replace('\x1b', "^");
        assert_eq!(fill("a\n", 2), "^[H^[Ka\n^[J");
        assert_eq!(fill("a\nb\n", 2), "^[H^[Ka\n^[Kb");
        assert_eq!(fill("a\nb\nc\n", 2), "^[H^[Ka\n^[Kand 2 more lines");
        assert_eq!(fill("a\nb\n", 0), "^[H^[Kand 2 more lines");
    }
}
