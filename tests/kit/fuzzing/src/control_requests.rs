//! Handles requests to control sockets.

use std::io;
use std::sync::{Arc, LazyLock};

use ovsdb::json::{Document, JsonKind};
use ovsdb_daemon::control::cluster_control;
use ovsdb_daemon::control::vlog;
use ovsdb_daemon::control::{CommandOutput, Commands};
use ovsdb_daemon::logging::log_control::{LogControl, ModuleLevels};
use ovsdb_daemon::logging::names::{Destination, Facility, Level};
use ovsdb_raft::wire::Address;
use ovsdb_server::local_members::LocalMembers;
use ovsdb_server::remote::Remote;
use tokio::runtime::{Builder, Runtime};

static RUNTIME: LazyLock<Runtime> =
    LazyLock::new(|| Builder::new_current_thread().build().expect("a runtime"));

static COMMANDS: LazyLock<Commands> = LazyLock::new(|| {
    let mut commands = Commands::new("fuzzed 1.0");
    vlog::register(&mut commands, Arc::new(NoLog));
    cluster_control::register(&mut commands, &Arc::new(LocalMembers::default()));
    commands.register("remotes", Some("REMOTE..."), 1, 5, |remotes| {
        std::future::ready(parse_remotes(&remotes))
    });
    commands
});

/// Checks that the reply to a request has its id, and either a result or an error. Invalid requests close the
/// connection.
pub fn run(data: &[u8]) {
    let Ok(request) = Document::parse(data) else {
        return;
    };
    let Ok(reply) = RUNTIME.block_on(COMMANDS.answer(request.root())) else {
        return;
    };
    let reply = Document::parse(reply).expect("a reply is JSON");
    let member = |name| reply.root().member(name).expect("a member");
    let id = request.root().members();
    let ids: Vec<_> = id.filter(|(name, _)| name.is_string("id")).collect();
    let expected = ids.last().map(|(_, id)| id.canonical());
    assert_eq!(Some(member("id").canonical()), expected);
    let kinds = (member("result").kind(), member("error").kind());
    assert!(matches!(
        kinds,
        (JsonKind::String, JsonKind::Null) | (JsonKind::Null, JsonKind::String)
    ));
}

/// Parses the names of remotes, and checks that a printed address parses as the same.
fn parse_remotes(remotes: &[String]) -> CommandOutput {
    let mut known = Vec::new();
    for remote in remotes {
        if let Ok(remote) = remote.parse::<Remote>() {
            known.push(format!("{remote:?}"));
        }
        if let Ok(address) = remote.parse::<Address>() {
            let again = address.to_string();
            assert_eq!(again.parse(), Ok(address));
            known.push(again);
        }
    }
    if known.is_empty() {
        Err("no remote".to_owned())
    } else {
        Ok(known.join("\n"))
    }
}

/// A log with one module and no file.
struct NoLog;

impl LogControl for NoLog {
    fn modules(&self) -> &'static [&'static str] {
        &["all"]
    }

    fn levels(&self) -> Vec<ModuleLevels> {
        vec![ModuleLevels {
            module: "all".to_owned(),
            console: Level::Off,
            syslog: Level::Error,
            file: Level::Info,
            limited: true,
        }]
    }

    fn set_level(&self, _: Option<&str>, _: Option<Destination>, _: Level) {}

    fn pattern(&self, _: Destination) -> (String, String) {
        ("%m".to_owned(), String::new())
    }

    fn set_pattern(&self, _: Option<Destination>, _: &str) {}

    fn set_facility(&self, _: Facility) {}

    fn limit_rate(&self, _: Option<&str>, _: bool) {}

    fn say(&self, _: &str) {}

    fn reopen(&self) -> Option<io::Result<()>> {
        None
    }

    fn close(&self) {}
}
