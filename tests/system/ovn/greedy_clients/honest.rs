//! Large but legitimate workloads, which the memory limit must allow.

use std::io::{Read, Write};
use std::net::Shutdown;
use std::os::unix::net::UnixStream;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use test_harness::cluster::stranger::memory;
use test_harness::server::{Options, Server};
use test_harness::wait::DEADLINE;

use super::{MIB, allow_files, start};

/// Sends requests in pieces, and nothing after them.
pub fn send(server: &Server, pieces: &[&[u8]]) -> Result<UnixStream> {
    let mut stream = UnixStream::connect(server.socket())?;
    stream.set_read_timeout(Some(DEADLINE))?;
    pieces
        .iter()
        .try_for_each(|piece| stream.write_all(piece))?;
    stream.shutdown(Shutdown::Write)?;
    Ok(stream)
}

/// Reads all replies without parsing them. Returns their length and their beginning, which must not be an error.
pub fn receive(mut stream: UnixStream) -> Result<(u64, String)> {
    let mut beginning = String::new();
    let length = (&mut stream).take(200).read_to_string(&mut beginning)?;
    let is_error = beginning.contains(r#""result":null"#) || beginning.contains("exhausted");
    ensure!(length > 0 && !is_error, "the reply is {beginning:?}");
    let rest = std::io::copy(&mut stream, &mut std::io::sink())?;
    Ok((length as u64 + rest, beginning))
}

#[test]
fn message_of_the_maximum_size_is_handled_below_one_gibibyte() -> Result<()> {
    let server = start(&Options::default())?;
    let text = vec![b'x'; 255 << 20];
    let echo = [
        br#"{"id":0,"method":"echo","params":[""#.as_slice(),
        &text,
        br#""]}"#,
    ];
    ensure!(receive(send(&server, &echo)?)?.0 > 255 * MIB);
    let insert =
        br#"{"id":0,"method":"transact","params":["d",{"op":"insert","table":"t","row":{"s":""#;
    let (_, reply) = receive(send(&server, &[insert, &text, br#""}}]}"#])?)?;
    ensure!(reply.contains(r#""result":[{"uuid":"#), "{reply}");
    let (peak, _) = memory(server.pid().context("the server has exited")?)?;
    ensure!(peak < 1024 * MIB, "{} MiB were resident", peak / MIB);
    Ok(())
}

fn monitor_request(condition: Value) -> String {
    let params = json!(["d", 0, {"u": [{"where": condition}]}]);
    json!({"id": 0, "method": "monitor_cond", "params": params}).to_string()
}

/// Together the replies are six times the limit. The rows change while the zones connect.
#[test]
fn thousand_zones_that_connect_at_once_get_their_data() -> Result<()> {
    allow_files(8192)?;
    let server = super::memory::start("64MiB")?;
    let (mut writer, mut zones) = (server.client()?, Vec::new());
    let request = monitor_request(json!([]));
    for number in 0..1000 {
        zones.push(send(&server, &[request.as_bytes()])?);
        if number % 100 == 0 {
            writer.transact("d", &[json!({"op": "insert", "table": "u", "row": {}})])?;
        }
    }
    for zone in zones {
        ensure!(receive(zone)?.0 > 350_000);
    }
    Ok(())
}

#[test]
fn zones_with_different_monitors_take_turns() -> Result<()> {
    let server = super::memory::start("16MiB")?;
    std::thread::scope(|scope| {
        let connect = |number: usize| {
            let request = monitor_request(json!([["i", "!=", number]]));
            send(&server, &[request.as_bytes()])
        };
        let zones: Vec<UnixStream> = (0..150).map(connect).collect::<Result<_>>()?;
        let readers: Vec<_> = zones
            .into_iter()
            .map(|zone| scope.spawn(|| receive(zone)))
            .collect();
        for reader in readers {
            ensure!(reader.join().expect("no panic")?.0 > 350_000);
        }
        Ok(())
    })
}
