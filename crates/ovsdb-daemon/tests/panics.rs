//! A panic ends the process, unless the databases do not depend on the code. Each test runs in a child process.

use std::os::unix::process::ExitStatusExt;
use std::process::Command;
use std::sync::Arc;

use ovsdb::Schema;
use ovsdb_daemon::logging::{DatabaseName, Logging, Shape};
use ovsdb_engine::Version;
use ovsdb_server::commit_log::{CommitCallback, CommitLog, InMemoryLog, Proposal};
use ovsdb_server::listener::Listener;
use ovsdb_server::remote::Remote;
use ovsdb_server::remote_context::{RemoteContext, SessionOptions};
use ovsdb_server::service::Service;
use ovsdb_testkit::client::Client;
use ovsdb_util::panics::{contain, restart_after_panic};
use rustix::process::{Resource, Rlimit, Signal, setrlimit};
use serde_json::{Value, json};
use tokio::runtime::{Handle, Runtime};
use tracing::level_filters::LevelFilter;

const CHILD: &str = "PANIC_TEST_CHILD";
const SOCKET: &str = "db.sock";

/// Runs the calling test again in a process that logs like a server, and checks how that ends.
fn check(is_fatal: bool, scenario: impl FnOnce()) {
    if std::env::var_os(CHILD).is_some() {
        let (current, maximum) = (Some(0), Some(0));
        setrlimit(Resource::Core, Rlimit { current, maximum }).unwrap();
        let names = ["nb", "sb"].map(|short| DatabaseName { short, full: short });
        Logging::start(LevelFilter::INFO, Shape::Text, names, false).unwrap();
        let runtime = Runtime::new().unwrap();
        let _entered = runtime.enter();
        return scenario();
    }
    let directory = tempfile::tempdir().unwrap();
    let output = Command::new(std::env::current_exe().unwrap())
        .args(["--exact", std::thread::current().name().unwrap()])
        .env(CHILD, "1")
        .current_dir(&directory)
        .output()
        .unwrap();
    if is_fatal {
        assert_eq!(
            output.status.signal(),
            Some(Signal::ABORT.as_raw()),
            "{output:?}"
        );
        let log = String::from_utf8_lossy(&output.stderr);
        let is_cause = |it: &str| it.contains("the server exits") && it.ends_with("broken");
        assert!(log.lines().any(is_cause), "{log}");
    } else {
        let report = String::from_utf8_lossy(&output.stdout);
        assert!(report.contains("ok. 1 passed"), "{output:?}");
    }
}

fn serve(log: impl CommitLog + 'static) -> Arc<Service> {
    let schema = br#"{"name":"D","tables":{"T":{"columns":{"n":{"type":"integer"}}}}}"#;
    let version = Version::empty(Arc::new(Schema::from_text(schema).unwrap()));
    let service = Service::new().unwrap();
    service.add(version, Box::new(log)).unwrap();
    let listener = Listener::open(&Remote::Unix(SOCKET.into())).unwrap();
    let remote = RemoteContext::new("", SessionOptions::default());
    tokio::spawn(service.clone().accept(Arc::new(listener), remote));
    service
}

fn connect() -> Client {
    Client::unix(SOCKET.as_ref()).unwrap()
}

fn insert(client: &mut Client) -> anyhow::Result<Value> {
    let results = client.transact("D", &[json!({"op": "insert", "table": "T", "row": {}})])?;
    Ok(results[0]["uuid"][0].clone())
}

#[test]
fn panic_in_a_task_is_fatal_even_if_a_contained_one_spawned_it() {
    check(true, || {
        let outer = contain(async { tokio::spawn(async { panic!("broken") }).await });
        drop(Handle::current().block_on(tokio::spawn(outer)));
    });
}

#[test]
fn panic_in_a_thread_is_fatal() {
    check(true, || {
        drop(std::thread::spawn(|| panic!("broken")).join())
    });
}

#[test]
fn panic_is_logged_although_no_thread_can_be_started() {
    check(true, || {
        // The limit does not apply to root. Other users cannot change their ID, and need not.
        let _ = nix::unistd::setuid(65534.into());
        let (current, maximum) = (Some(0), Some(0));
        setrlimit(Resource::Nproc, Rlimit { current, maximum }).unwrap();
        assert!(std::thread::Builder::new().spawn(|| ()).is_err());
        panic!("broken");
    });
}

#[test]
fn panic_in_a_commit_is_fatal_although_a_session_runs_it() {
    struct BrokenLog;
    impl CommitLog for BrokenLog {
        fn propose(&self, _: Proposal) {
            panic!("broken");
        }
        fn resume(&self) {}
        fn convert(&self, _: u64, _: Version, _: CommitCallback) {}
    }
    check(true, || {
        serve(BrokenLog);
        drop(insert(&mut connect()));
    });
}

#[test]
fn panic_in_a_session_ends_only_that_session_and_frees_its_lock() {
    check(false, || {
        serve(InMemoryLog).set_resume_check(Box::new(|_| panic!("broken")));
        let (mut failing, mut other) = (connect(), connect());
        failing.call("lock", json!(["l"])).unwrap();
        let monitor = json!(["D", ["monid", "D"], {}, uuid::Uuid::max().to_string()]);
        assert!(failing.call("monitor_cond_since", monitor).is_err());
        assert_eq!(other.call("lock", json!(["l"])).unwrap()["locked"], true);
        assert_eq!(insert(&mut other).unwrap(), "uuid");
    });
}

#[test]
fn panic_in_a_method_of_the_diagnostics_is_an_error_reply() {
    check(false, || {
        serve(InMemoryLog).set_program_methods(&["view"], Arc::new(|_| panic!("broken")));
        let mut client = connect();
        let error = client.call("view", json!([])).unwrap_err();
        assert!(format!("{error:#}").contains("internal error"), "{error:#}");
        assert_eq!(insert(&mut client).unwrap(), "uuid");
    });
}

#[test]
fn task_of_the_diagnostics_restarts_after_a_panic() {
    check(false, || {
        let mut starts = 0;
        let task = restart_after_panic(|| {
            starts += 1;
            async move {
                assert!(starts > 1, "broken");
                starts
            }
        });
        assert_eq!(Handle::current().block_on(task), 2);
    });
}
