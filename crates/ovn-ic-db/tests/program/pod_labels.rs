//! Tests of the labels that the program sets on its pod, with a simulated Kubernetes API server.

use std::time::Duration;

use anyhow::{Result, ensure};
use tempfile::TempDir;
use test_harness::kubernetes::{ApiServer, Behaviour};
use test_harness::node::Node;
use test_harness::wait::wait_for;

const POD: &str = "ovn-ic-server-7c5-x2x";
const FAILED: &str = "updating leader labels failed";
const TIMED_OUT: &str = "does not answer within";
const NOT_RESET: &str = "pod labels not reset before exit";
const BOTH: [Option<bool>; 2] = [Some(true); 2];
const NEITHER: [Option<bool>; 2] = [Some(false); 2];

/// Starts the API server, and returns a program with the environment of a pod.
fn in_pod() -> Result<(TempDir, ApiServer, Node)> {
    let directory = tempfile::tempdir()?;
    let api = ApiServer::start(&directory.path().join("account"))?;
    api.add_pod(POD);
    let variables = api.variables(POD);
    let program = Node::new()?;
    let program = variables
        .iter()
        .fold(program, |program, (name, value)| program.set(name, value));
    Ok((directory, api, program))
}

fn wait_for_labels(program: &mut Node, api: &ApiServer, wanted: [Option<bool>; 2]) -> Result<()> {
    program.wait(&format!("the labels {wanted:?}"), |_| {
        Ok((api.leads(POD) == wanted).then_some(()))
    })
}

/// Waits for `count` more requests that meet a condition on their method and status code.
fn wait_for_requests(
    program: &mut Node,
    api: &ApiServer,
    count: usize,
    pleases: impl Fn(&str, u16) -> bool,
) -> Result<()> {
    let before = api.seen().len();
    program.wait("requests", |_| {
        let seen = api.seen();
        let more = seen.iter().skip(before);
        let found = more.filter(|seen| pleases(&seen.method, seen.code)).count();
        Ok((found >= count).then_some(()))
    })
}

/// Stops the program, and checks that it resets its labels. It gives up after two seconds and says so, which can happen
/// on a busy machine. It is started again then.
fn stop_and_check_reset(program: &mut Node, api: &ApiServer) -> Result<()> {
    wait_for("an exit without a timeout", || {
        program.stop()?;
        if !program.said().contains(NOT_RESET) {
            return Ok(Some(()));
        }
        program.start()?;
        wait_for_labels(program, api, BOTH).map(|()| None)
    })?;
    ensure!(api.leads(POD) == NEITHER, "{:?}", api.leads(POD));
    Ok(())
}

fn patches(api: &ApiServer) -> usize {
    let seen = api.seen();
    seen.iter().filter(|seen| seen.method == "PATCH").count()
}

#[test]
fn standalone_server_has_leader_labels_until_it_stops() -> Result<()> {
    let (_directory, api, mut program) = in_pod()?;
    program.start()?;
    wait_for_labels(&mut program, &api, BOTH)?;
    // The program reads the labels, and only writes if they are wrong.
    wait_for_requests(&mut program, &api, 1, |method, _| method == "GET")?;
    let written = patches(&api);
    wait_for_requests(&mut program, &api, 2, |method, _| method == "GET")?;
    ensure!(patches(&api) == written, "{:?}", api.seen());
    // Changes of the leader labels are reverted. Other labels are left as they are.
    api.edit(POD, |labels| {
        labels.remove("ovn-ic-nb-leader");
        labels.insert("app".to_owned(), "ovn-ic-server".to_owned());
    });
    wait_for_labels(&mut program, &api, BOTH)?;
    api.edit(POD, |labels| {
        labels.insert("ovn-ic-sb-leader".to_owned(), "false".to_owned());
    });
    wait_for_labels(&mut program, &api, BOTH)?;
    stop_and_check_reset(&mut program, &api)?;
    api.edit(POD, |labels| assert_eq!(labels["app"], "ovn-ic-server"));
    ensure!(api.complaints().is_empty(), "{:?}", api.complaints());
    Ok(())
}

#[test]
fn api_failures_are_logged_once_and_retried() -> Result<()> {
    let (_directory, api, mut program) = in_pod()?;
    program.start()?;
    wait_for_labels(&mut program, &api, BOTH)?;
    let moods = [403, 404, 409, 429, 500, 503].map(Behaviour::Refuses);
    let moods =
        moods
            .into_iter()
            .chain([Behaviour::Closes, Behaviour::Babbles, Behaviour::Ignores]);
    for mood in moods {
        let said = program.said().len();
        api.set_behaviour(mood);
        api.edit(POD, |labels| labels.clear());
        wait_for_requests(&mut program, &api, 3, |_, _| true)?;
        program.add_switch(&format!("{mood:?}"))?;
        api.set_behaviour(Behaviour::Well);
        api.edit(POD, |labels| labels.clear());
        wait_for_labels(&mut program, &api, BOTH)?;
        // The line about the success follows all lines about failures.
        let all = program.wait("the success in the log", |program| {
            let all = program.said();
            let after = all[said..].rsplit_once(FAILED);
            Ok(after
                .is_some_and(|(_, rest)| rest.contains(&format!("pod {POD}: labels")))
                .then_some(all))
        })?;
        // On a busy machine, a request can also time out, which is another kind of failure.
        let is_failure = |line: &&str| line.contains(FAILED) && !line.contains(TIMED_OUT);
        let logged = all[said..].lines().filter(is_failure).count();
        ensure!(
            logged == 1,
            "{mood:?}: said {logged} times: {}",
            &all[said..]
        );
        if let Behaviour::Refuses(code) = mood {
            ensure!(all[said..].contains(&format!("answers {code} ")), "{all}");
        }
    }
    // A request without a reply ends by a timeout.
    api.set_behaviour(Behaviour::Hangs);
    wait_for_requests(&mut program, &api, 1, |_, code| code == 0)?;
    program.wait("the end of its patience", |program| {
        let said = program.said();
        Ok(said.contains(TIMED_OUT).then_some(()))
    })?;
    api.set_behaviour(Behaviour::Well);
    api.edit(POD, |labels| labels.clear());
    wait_for_labels(&mut program, &api, BOTH)?;
    ensure!(api.complaints().is_empty(), "{:?}", api.complaints());
    program.stop()
}

#[test]
fn retry_after_of_the_api_is_respected() -> Result<()> {
    let (_directory, api, mut program) = in_pod()?;
    program.start()?;
    wait_for_labels(&mut program, &api, BOTH)?;
    api.set_behaviour(Behaviour::Busy(3));
    wait_for_requests(&mut program, &api, 1, |_, code| code == 429)?;
    api.set_behaviour(Behaviour::Well);
    api.edit(POD, |labels| labels.clear());
    wait_for_labels(&mut program, &api, BOTH)?;
    let seen = api.seen();
    for pair in seen.windows(2).filter(|pair| pair[0].code == 429) {
        let pause = pair[1].time - pair[0].time;
        ensure!(
            pause >= Duration::from_secs(3),
            "asked again after {pause:?}"
        );
    }
    program.stop()
}

#[test]
fn labels_are_set_after_api_outage_and_token_rotation() -> Result<()> {
    let (_directory, mut api, mut program) = in_pod()?;
    api.end();
    program.start()?;
    program.wait("the complaint", |program| {
        let said = program.said();
        Ok(said.contains(FAILED).then_some(()))
    })?;
    program.zones()?;
    api.start_again()?;
    wait_for_labels(&mut program, &api, BOTH)?;

    api.rotate("second")?;
    wait_for_requests(&mut program, &api, 1, |_, code| code == 200)?;
    api.edit(POD, |labels| labels.clear());
    wait_for_labels(&mut program, &api, BOTH)?;
    stop_and_check_reset(&mut program, &api)?;
    ensure!(api.complaints().is_empty(), "{:?}", api.complaints());
    Ok(())
}

#[test]
fn hanging_api_delays_shutdown_only_briefly() -> Result<()> {
    let (_directory, api, program) = in_pod()?;
    let mut program = program.set("OVN_LEADER_PROBE_INTERVAL", "3600");
    program.start()?;
    wait_for_labels(&mut program, &api, BOTH)?;
    api.set_behaviour(Behaviour::Hangs);
    program.stop()?;
    // The program exits before its request times out and is repeated.
    let seen = api.seen();
    ensure!(
        seen.iter().filter(|seen| seen.code == 0).count() <= 1,
        "{seen:?}"
    );
    ensure!(program.said().contains(NOT_RESET));
    ensure!(program.run_files()?.is_empty(), "the databases are closed");
    Ok(())
}

#[test]
fn missing_service_account_is_a_warning() -> Result<()> {
    let mut outside = Node::new()?.set("POD_NAME", POD);
    outside.start()?;
    outside.wait_for_output("KUBERNETES_SERVICE_HOST is not set")?;
    outside.stop()?;
    let mut without = Node::new()?
        .set("POD_NAME", POD)
        .set("POD_NAMESPACE", "kube-system")
        .set("KUBERNETES_SERVICE_HOST", "127.0.0.1")
        .set("OVN_IC_DB_SERVICE_ACCOUNT", "/nowhere");
    without.start()?;
    without.wait_for_output("/nowhere: no such directory")?;
    without.stop()?;
    let (code, said) = Node::new()?.set("POD_NAME", "../x").run_to_end()?;
    ensure!(
        code == 2 && said.contains("POD_NAME=../x"),
        "{code}: {said}"
    );
    Ok(())
}
