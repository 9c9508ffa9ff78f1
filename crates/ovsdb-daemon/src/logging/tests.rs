use ovsdb_testkit::environment::short_temp_dir;

use super::*;
use crate::logging::log_control::LogControl;
use std::path::Path;
use std::{fs, io};

const NB: Option<&str> = Some("nb");
const SB: Option<&str> = Some("sb");
const DATABASES: [DatabaseName; 2] = [
    DatabaseName {
        short: "nb",
        full: "OVN_IC_Northbound",
    },
    DatabaseName {
        short: "sb",
        full: "OVN_IC_Southbound",
    },
];

#[test]
fn databases_have_separate_log_files_that_can_be_rotated() -> io::Result<()> {
    let dir = tempfile::tempdir()?;
    let (nb, sb) = (dir.path().join("nb.log"), dir.path().join("sb.log"));
    let (logging, subscriber) = Logging::build(
        (LevelFilter::OFF, LevelFilter::INFO),
        Shape::Text,
        DATABASES,
        true,
    );
    tracing::subscriber::with_default(subscriber, || -> io::Result<()> {
        logging.open(NB, &nb)?;
        logging.open(SB, &sb)?;
        tracing::info!(db = "nb", rows = 3, "north");
        tracing::info!(db = "sb", "south");
        tracing::warn!("two\nlines");
        tracing::debug!("hidden");
        let control = logging.database_log(NB);
        assert_eq!(specification::set(&control, "vlog:file:dbg"), Ok(()));
        tracing::debug!("shown");
        fs::rename(&nb, dir.path().join("nb.log.1"))?;
        control.reopen().expect("a file")?;
        tracing::info!("after");
        logging.close(SB);
        tracing::info!("only north");
        Ok(())
    })?;
    logging.flush();
    let old = fs::read_to_string(dir.path().join("nb.log.1"))?;
    assert!(old.contains("|vlog|INFO|north rows=3\n"), "{old}");
    assert!(old.contains("|WARN|two\\nlines\n"), "{old}");
    assert!(old.contains("shown") && !old.contains("south") && !old.contains("hidden"));
    let new = fs::read_to_string(&nb)?;
    assert_eq!(new.lines().count(), 3, "{new}");
    let south = fs::read_to_string(&sb)?;
    assert!(south.contains("south") && !south.contains("north") && !south.contains("shown"));
    Ok(())
}

#[test]
fn single_log_file_has_lines_of_all_databases() -> io::Result<()> {
    let dir = tempfile::tempdir()?;
    let path = dir.path().join("all.log");
    let (logging, subscriber) = Logging::build(
        (LevelFilter::OFF, LevelFilter::INFO),
        Shape::Text,
        DATABASES,
        false,
    );
    assert!(logging.database_log(None).reopen().is_none());
    tracing::subscriber::with_default(subscriber, || -> io::Result<()> {
        logging.open(None, &path)?;
        tracing::info!(db = "nb", "north");
        tracing::info!(db = "sb", "south");
        Ok(())
    })?;
    logging.flush();
    let text = fs::read_to_string(&path)?;
    assert_eq!(text.lines().count(), 3, "{text}");
    let first = text.lines().next().unwrap_or_default();
    // 2026-01-31T12:00:00.123Z|00001|vlog|INFO|opened log file ...
    let parts: Vec<&str> = first.splitn(5, '|').collect();
    assert_eq!((parts[0].len(), parts[1]), (24, "00001"), "{first}");
    Ok(())
}

#[test]
fn log_continues_without_log_file() {
    let (logging, subscriber) = Logging::build(
        (LevelFilter::OFF, LevelFilter::INFO),
        Shape::Text,
        DATABASES,
        true,
    );
    let nowhere = Path::new("/proc/no/such/folder/file.log");
    assert!(logging.open(NB, nowhere).is_err());
    tracing::subscriber::with_default(subscriber, || tracing::info!("goes on"));
    assert!(logging.reopen(NB).is_some_and(|result| result.is_err()));
}

/// Runs `work` with a log file for each database. Returns the contents of both.
fn logged(shape: Shape, work: impl FnOnce(&Logging)) -> io::Result<[String; 2]> {
    let dir = tempfile::tempdir()?;
    let files = DATABASES.map(|database| dir.path().join(database.short));
    let (logging, subscriber) = Logging::build(
        (LevelFilter::OFF, LevelFilter::INFO),
        shape,
        DATABASES,
        true,
    );
    tracing::subscriber::with_default(subscriber, || -> io::Result<()> {
        for (database, file) in DATABASES.into_iter().zip(&files) {
            logging.open(Some(database.short), file)?;
        }
        work(&logging);
        Ok(())
    })?;
    logging.flush();
    let [north, south] = files.map(fs::read_to_string);
    Ok([north?, south?])
}

#[test]
fn span_or_field_selects_log_file() -> io::Result<()> {
    let [north, south] = logged(Shape::Text, |_| {
        let span = of_database("sb");
        span.in_scope(|| tracing::info!("one"));
        tracing::info!(parent: &span, "two");
        // The event's own field takes precedence over the span's.
        span.in_scope(|| tracing::info!(db = "nb", "three"));
        tracing::info!(db = "OVN_IC_Southbound", "four");
        tracing::info!(db = "other", "five");
        tracing::info!(db = "other", "other: six");
    })?;
    let words = |text: &str| {
        let lines = text.lines().skip(1);
        let words = lines.map(|line| line.rsplit('|').next().unwrap_or_default().to_owned());
        words.collect::<Vec<_>>()
    };
    assert_eq!(words(&north), ["three", "five db=other", "other: six"]);
    let all = ["one", "two", "four", "five db=other", "other: six"];
    assert_eq!(words(&south), all);
    Ok(())
}

#[test]
fn lines_on_shared_destinations_name_the_database() {
    let text = |message: &str, database| {
        let parts = Parts {
            message: message.to_owned(),
            tag: DatabaseTag {
                database: DATABASES.into_iter().find(|it| Some(it.short) == database),
                other: None,
            },
            ..Parts::default()
        };
        parts.named_text(line::MAX_LENGTH)
    };
    assert_eq!(text("text", SB), "text db=sb");
    assert_eq!(text("text", None), "text");
    let named = "OVN_IC_Northbound: text";
    assert_eq!(text(named, NB), named);
}

#[test]
fn pattern_applies_to_one_log_file() -> io::Result<()> {
    let [north, south] = logged(Shape::Text, |logging| {
        let north = logging.database_log(NB);
        assert_eq!(specification::set(&north, "PATTERN:file:%A|%p|%m"), Ok(()));
        let pattern = ("%A|%p|%m".to_owned(), "none".to_owned());
        assert_eq!(north.pattern(names::Destination::File), pattern);
        tracing::warn!("a warning");
    })?;
    assert!(north.ends_with("\novn-ic-db|WARN|a warning\n"), "{north}");
    assert!(south.ends_with("|vlog|WARN|a warning\n"), "{south}");
    Ok(())
}

#[test]
fn levels_apply_to_single_modules() -> io::Result<()> {
    let [north, _] = logged(Shape::Text, |logging| {
        let north = logging.database_log(NB);
        for spec in ["file:off", "jsonrpc:file:dbg", "vlog:FILE:info"] {
            assert_eq!(specification::set(&north, spec), Ok(()));
        }
        tracing::debug!(target: "jsonrpc", "shown");
        tracing::debug!(target: "ovsdb_server::session", "hidden");
        tracing::info!(target: "ovsdb_daemon::logging", "shown, too");
        tracing::info!("and this");
        assert_eq!(specification::set(&north, "jsonrpc:file:info"), Ok(()));
        assert!(!tracing::enabled!(target: "jsonrpc", Level::DEBUG));
    })?;
    let lines: Vec<&str> = north.lines().skip(1).map(|line| &line[25..]).collect();
    let expected = [
        "00003|jsonrpc|DBG|shown",
        "00004|vlog|INFO|shown, too",
        "00005|vlog|INFO|and this",
    ];
    assert_eq!(lines, expected);
    Ok(())
}

#[test]
fn frequent_warnings_are_dropped_if_module_is_limited() -> io::Result<()> {
    let [north, south] = logged(Shape::Text, |logging| {
        let warn = || {
            for _ in 0..100 {
                tracing::warn!("again");
            }
        };
        warn();
        let north = logging.database_log(NB);
        north.limit_rate(Some("vlog"), false);
        warn();
    })?;
    let written = 1 + 60 + 100;
    assert_eq!(north.lines().count(), written, "{north}");
    assert_eq!(south.lines().count(), written);
    Ok(())
}

#[test]
fn json_lines_contain_standard_members_and_fields() -> io::Result<()> {
    let long = "x".repeat(20_000);
    let [north, _] = logged(Shape::Json, |_| {
        tracing::info!(
            db = "nb",
            rows = 3,
            name = "a\"b\n",
            time = "forged",
            "two\nlines"
        );
        tracing::warn!(db = "other", flag = true, debug = ?Some(1), "{long}");
    })?;
    let lines: Vec<serde_json::Value> = north
        .lines()
        .map(|line| serde_json::from_str(line).expect("an object"))
        .collect();
    assert_eq!(lines.len(), 3, "{north}");
    let mut first = lines[1].clone();
    let time = first["time"].take();
    let time = time.as_str().unwrap_or_default();
    assert!(time.len() == 24 && time.ends_with('Z'), "{time}");
    assert_eq!(
        first,
        serde_json::json!({
            "time": null, "level": "info", "db": "nb", "module": module_path!(),
            "message": "two\nlines", "rows": 3, "name": "a\"b\n"
        })
    );
    let second = &lines[2];
    assert_eq!(second["db"], "other");
    assert_eq!(second["flag"], true);
    assert_eq!(second["debug"], "Some(1)");
    let message = second["message"].as_str().unwrap_or_default();
    assert_eq!(message.len(), line::MAX_LENGTH + "...".len());
    Ok(())
}

#[test]
fn last_problem_is_recorded_even_if_not_logged() -> io::Result<()> {
    logged(Shape::Text, |logging| {
        let [north, south] = [NB, SB].map(|database| logging.database_log(database));
        assert_eq!(specification::set(&north, "off"), Ok(()));
        tracing::info!(db = "nb", "well");
        assert_eq!(north.problem(), None);
        tracing::warn!(db = "nb", "first");
        tracing::error!(db = "nb", code = 7, "second {}", "y".repeat(1000));
        let problem = north.problem().expect("a problem");
        assert_eq!(problem.level, "error");
        assert!(problem.message.starts_with("second yyy"), "{problem:?}");
        assert_eq!(problem.message.len(), 300 + "...".len());
        assert_eq!(south.problem(), None);
        tracing::warn!("both");
        let both = [north.problem(), south.problem()].map(|problem| problem.map(|p| p.message));
        assert_eq!(both, [Some("both".to_owned()), Some("both".to_owned())]);
    })?;
    Ok(())
}

#[test]
fn syslog_and_target_receive_messages() -> io::Result<()> {
    let dir = tempfile::tempdir_in(short_temp_dir())?;
    let path = dir.path().join("log");
    let system = std::os::unix::net::UnixDatagram::bind(&path)?;
    let target = std::net::UdpSocket::bind("127.0.0.1:0")?;
    let timeout = Some(std::time::Duration::from_secs(10));
    system.set_read_timeout(timeout)?;
    target.set_read_timeout(timeout)?;
    let levels = (LevelFilter::OFF, LevelFilter::INFO);
    let (logging, subscriber) = Logging::build(levels, Shape::Text, DATABASES, false);
    logging.set_subprogram("monitor");
    tracing::subscriber::with_default(subscriber, || {
        let log = logging.database_log(None);
        let method = format!("unix:{}", path.display());
        let address = target.local_addr()?.to_string();
        assert_eq!(logging.open_syslog(Some(&method), Some(&address)), Ok(()));
        assert_eq!(specification::set(&log, "syslog:info"), Ok(()));
        tracing::warn!(db = "nb", "first\nline");
        assert_eq!(specification::set(&log, "FACILITY:local1"), Ok(()));
        tracing::info!("second");
        let wrong = logging.open_syslog(Some("tcp:1"), None);
        assert_eq!(wrong, Err("unsupported syslog method 'tcp:1'".to_owned()));
        io::Result::Ok(())
    })?;
    let mut bytes = [0; 2000];
    let mut receive = || -> io::Result<[String; 2]> {
        let length = system.recv(&mut bytes)?;
        let system = String::from_utf8_lossy(&bytes[..length]).into_owned();
        let length = target.recv(&mut bytes)?;
        Ok([
            system,
            String::from_utf8_lossy(&bytes[..length]).into_owned(),
        ])
    };
    let process = std::process::id();
    for (priorities, level, text) in [
        ([28, 132], "WARN", "first\\nline db=nb"),
        ([141, 141], "INFO", "second"),
    ] {
        let [system, target] = receive()?;
        let begin = format!("<{}>ovs|0000", priorities[0]);
        assert!(system.starts_with(&begin), "{system}");
        let end = format!("|vlog(monitor)|{level}|{text}");
        assert!(system.ends_with(&end), "{system}");
        let begin = format!("<{}>1 20", priorities[1]);
        assert!(target.starts_with(&begin), "{target}");
        let end = format!(" ovsdb-server {process} vlog - \u{feff}{text}");
        assert!(target.ends_with(&end), "{target}");
    }
    Ok(())
}
