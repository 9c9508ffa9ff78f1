//! The server of a control socket, with `ovs-appctl` as its client.

use std::path::Path;
use std::process::Output;
use std::sync::Arc;

use ovsdb_daemon::control::{Commands, serve};
use ovsdb_server::listener::Listener;
use ovsdb_server::remote::Remote;
use test_harness::wait::DEADLINE;
use tokio::sync::Notify;

async fn appctl(path: &Path, args: &[&str]) -> Output {
    tokio::process::Command::new("ovs-appctl")
        .arg("-t")
        .arg(path)
        .args(args)
        .kill_on_drop(true)
        .output()
        .await
        .expect("ovs-appctl of the Debian package openvswitch-common")
}

#[tokio::test]
async fn ovs_appctl_is_served() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("c.ctl");
    let listener = Listener::open(&Remote::Unix(path.clone())).unwrap();
    let stop = Arc::new(Notify::new());
    let mut commands = Commands::new("program 1.0");
    commands.register("join", Some("WORD..."), 1, 3, |args| async move {
        Ok(args.join("+"))
    });
    commands.register("hidden", None, 0, 0, |_| async { Err("no".to_owned()) });
    let at_exit = stop.clone();
    commands.register("exit", Some("[--cleanup]"), 0, 1, move |_| {
        at_exit.notify_one();
        std::future::ready(Ok(String::new()))
    });
    let server = tokio::spawn(serve(listener, Arc::new(commands), async move {
        stop.notified().await
    }));
    for (args, out) in [
        (&["version"][..], "program 1.0\n"),
        (&["join", "a", "b \"c\"\n"], "a+b \"c\"\n"),
        (
            &["list-commands"],
            "The available commands are:\n  exit                    [--cleanup]\n  \
                 join                    WORD...\n  list-commands           \n  \
                 set-options             [--format text|json]\n  version                 \n",
        ),
    ] {
        let output = appctl(&path, args).await;
        assert!(output.status.success(), "{output:?}");
        assert_eq!(String::from_utf8_lossy(&output.stdout), out);
    }
    for (args, error) in [
        (
            &["foo"][..],
            "\"foo\" is not a valid command (use \"list-commands\" to see a list of valid commands)",
        ),
        (&["join"], "\"join\" command requires at least 1 arguments"),
        (
            &["exit", "a", "b"],
            "\"exit\" command takes at most 1 arguments",
        ),
        (&["hidden"], "no"),
    ] {
        let output = appctl(&path, args).await;
        assert_eq!(output.status.code(), Some(2), "{output:?}");
        let text = String::from_utf8_lossy(&output.stderr).into_owned();
        assert!(text.starts_with(&format!("{error}\n")), "{text}");
    }
    assert!(appctl(&path, &["exit"]).await.status.success());
    let ended = tokio::time::timeout(DEADLINE, server).await;
    ended.expect("ends").expect("no panic").expect("no error");
    assert!(!path.exists());
}
