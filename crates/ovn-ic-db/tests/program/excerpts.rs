//! Tests of what the commands ask for over the network, and of their fallback for a server of 0.12.0.

use std::net::{Ipv4Addr, TcpListener, TcpStream};
use std::sync::mpsc::{Receiver, Sender, channel};

use anyhow::{Context, Result, ensure};
use serde_json::{Deserializer, Value, json};
use test_harness::node::Node;

use crate::two_zones::with_two_zones;

/// Starts a proxy for the southbound port. Returns its address, and the requests that it has passed on, each as its
/// method and the excerpt's name. With `is_earlier`, it rejects the parameters that 0.12.0 does not know.
fn proxy(node: &Node, is_earlier: bool) -> Result<(String, Receiver<String>)> {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
    let (remote, port) = (format!("tcp:{}", listener.local_addr()?), node.port("sb")?);
    let (log, requests) = channel();
    std::thread::spawn(move || {
        for near in listener.incoming().flatten() {
            let log = log.clone();
            std::thread::spawn(move || relay(&near, port, is_earlier, &log));
        }
    });
    Ok((remote, requests))
}

fn relay(near: &TcpStream, port: u16, is_earlier: bool, log: &Sender<String>) -> Result<()> {
    let far = TcpStream::connect((Ipv4Addr::LOCALHOST, port))?;
    let (mut from, mut to) = (far.try_clone()?, near.try_clone()?);
    std::thread::spawn(move || std::io::copy(&mut from, &mut to));
    log.send("connect".to_owned())?;
    for request in Deserializer::from_reader(near).into_iter::<Value>() {
        let request = request?;
        let parameter = &request["params"][0];
        let is_new = ["gzip", "excerpt", "switch"]
            .iter()
            .any(|key| !parameter[key].is_null());
        if is_earlier && is_new {
            let error = "request params must be [] or [...]";
            serde_json::to_writer(
                near,
                &json!({"id": request["id"], "result": null, "error": error}),
            )?;
            continue;
        }
        if let Some(method) = request["method"].as_str() {
            let name = parameter["excerpt"].as_str().unwrap_or(method);
            let suffix = if parameter["gzip"] == true { ".gz" } else { "" };
            log.send(name.replace("ovn_ic_db.", "") + suffix)?;
        }
        serde_json::to_writer(&far, &request)?;
    }
    Ok(far.shutdown(std::net::Shutdown::Both)?)
}

#[test]
fn commands_ask_for_excerpts_on_one_connection_and_fall_back_to_the_whole_view() -> Result<()> {
    let node = with_two_zones()?;
    let nb = format!("tcp:127.0.0.1:{}", node.port("nb")?);
    for is_earlier in [false, true] {
        let (first, requests) = proxy(&node, is_earlier)?;
        // With two servers, a command has to choose.
        let (second, others) = proxy(&node, is_earlier)?;
        for (line, words, now, earlier) in [
            ("status", "10.2.0.0/16", "status.gz", "interconnection"),
            (
                "doctor",
                "ovn-ic-db ping",
                "choice.gz doctor.gz",
                "interconnection",
            ),
            (
                "doctor --json",
                "\"findings\"",
                "interconnection.gz",
                "interconnection",
            ),
            (
                "trace az1 az2",
                "az2",
                "choice.gz trace.gz",
                "interconnection trace",
            ),
            (
                "events",
                "server started",
                "choice.gz events.gz",
                "interconnection events",
            ),
            (
                "events AZ1",
                "did you mean az1?",
                "choice.gz events.gz names.gz",
                "interconnection events interconnection",
            ),
            (
                "cluster members",
                "Standalone",
                "choice.gz",
                "interconnection",
            ),
            ("zone list", "az2", "interconnection.gz", "interconnection"),
        ] {
            let line = format!("{line} --timeout 120 --nb {nb} --sb {first},{second}");
            let expected = format!("connect {}", if is_earlier { earlier } else { now });
            let (_, shown) = node.cli().run(&line)?;
            ensure!(shown.contains(words), "{line}: {shown}");
            let asked = [&requests, &others].map(|log| Vec::from_iter(log.try_iter()).join(" "));
            asked
                .iter()
                .find(|asked| asked.contains(&expected))
                .with_context(|| format!("{line}: {asked:?}"))?;
        }
    }
    Ok(())
}
