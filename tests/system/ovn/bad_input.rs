//! Clients that send invalid input. Each gets the reply that `ovsdb-server` gives, or its connection is closed. Other
//! clients are still served, and no data is lost.

use anyhow::{Result, ensure};
use serde_json::json;
use test_harness::client::Received;
use test_harness::programs::Program;
use test_harness::server::{Options, Server, Source};
use test_harness::witness::{SCHEMA, Witness, said_to};

const MIB: u64 = 1 << 20;

fn start(program: Program) -> Result<Server> {
    Server::start(
        program,
        &Source::SchemaText(SCHEMA.into()),
        &Options::default(),
    )
}

fn transact(operation: &str) -> Vec<u8> {
    format!("{{\"method\":\"transact\",\"params\":[\"d\",{operation}],\"id\":1}}").into_bytes()
}

fn nested(open: &str, close: &str, depth: usize) -> Vec<u8> {
    let text = format!("{}{}", open.repeat(depth), close.repeat(depth));
    format!("{{\"method\":\"echo\",\"params\":[{text}],\"id\":1}}").into_bytes()
}

/// Returns requests that both servers must answer alike, or close the connection for.
fn requests() -> Vec<Vec<u8>> {
    let values = [
        "1e400",
        "-1e400",
        "1e-400",
        "99999999999999999999",
        "-9223372036854775808",
        "-9223372036854775809",
        "9223372036854775807",
        "9223372036854775808",
        "1e3",
        "1.0",
        "1.5",
        "-0",
        "01",
        "0x10",
        "+1",
        ".5",
        "1.",
        "nan",
        "true",
        "null",
        "\"1\"",
        "[]",
        "{}",
        "[\"set\",[1,1]]",
        "[\"set\",[1],2]",
        "[\"uuid\",\"x\"]",
        "[\"named-uuid\",\"x\"]",
        "[\"map\",[[1,2]]]",
    ];
    let mut requests: Vec<Vec<u8>> = values
        .iter()
        .map(|value| transact(&format!("{{\"op\":\"insert\",\"table\":\"t\",\"row\":{{\"i\":{value}}}}},{{\"op\":\"abort\"}}")))
        .collect();
    for operation in [
        r#"{"op":"insert","op":"select","table":"t","where":[["i",">",0]]}"#,
        r#"{"op":"insert","table":"t","row":{"i":1,"i":2}},{"op":"select","table":"t","where":[["i","<",3],["i",">",0]],"columns":["i"]},{"op":"abort"}"#,
        r#"{"op":"insert","table":"t","row":{"i":1},"nosuch":1}"#,
        r#"{"op":"insert","table":"t","row":{"nosuch":1}}"#,
        r#"{"op":"insert","table":"nosuch","row":{}}"#,
        r#"{"op":"insert","table":"t"}"#,
        r#"{"op":"insert","row":{}}"#,
        r#"{"op":"nosuch"}"#,
        r#"{"op":7}"#,
        r#"{}"#,
        r#"7"#,
        r#"{"op":"select","table":"t","where":[["i","nosuch",1]]}"#,
        r#"{"op":"select","table":"t","where":[["nosuch","==",1]]}"#,
        r#"{"op":"select","table":"t","where":[["i","=="]]}"#,
        r#"{"op":"mutate","table":"t","where":[],"mutations":[["s","+=",1]]}"#,
        r#"{"op":"mutate","table":"t","where":[],"mutations":[["i","nosuch",1]]}"#,
        r#"{"op":"wait","table":"t","where":[],"columns":["i"],"until":"?","rows":[],"timeout":0}"#,
        r#"{"op":"wait","table":"t","where":[],"columns":["i"],"until":"==","rows":[],"timeout":-1}"#,
        r#"{"op":"assert","lock":"nosuch"}"#,
        r#"{"op":"comment","comment":7}"#,
        r#"{"op":"insert","table":"t","row":{"s":"\u0000"}},{"op":"abort"}"#,
        r#"{"op":"insert","table":"t","row":{"s":"\ud83d\ude00 \u00e9"}},{"op":"abort"}"#,
    ] {
        requests.push(transact(operation));
    }
    for (method, params) in [
        ("nosuch", "[]"),
        ("", "[]"),
        ("transact", "[]"),
        ("transact", "[7]"),
        ("transact", "[\"nosuch\"]"),
        ("transact", "[\"d\"]"),
        ("get_schema", "[]"),
        ("get_schema", "[1,2]"),
        ("get_schema", "[\"nosuch\"]"),
        ("list_dbs", "[1]"),
        ("monitor", "[\"d\",1,7]"),
        ("monitor", "[\"nosuch\",1,{}]"),
        ("monitor", "[\"d\",1,{\"nosuch\":{}}]"),
        ("monitor_cond", "[\"d\",1,{\"t\":{\"nosuch\":1}}]"),
        ("monitor_cond_since", "[\"d\",1,{\"t\":{}}]"),
        ("monitor_cond_change", "[1,2]"),
        ("monitor_cancel", "[]"),
        ("monitor_cancel", "[7]"),
        ("lock", "[]"),
        ("lock", "[7]"),
        ("lock", "[\"0 bad\"]"),
        ("unlock", "[\"never\"]"),
        ("steal", "[1,2]"),
        ("set_db_change_aware", "[7]"),
        ("set_db_change_aware", "[]"),
        ("convert", "[\"d\"]"),
        ("convert", "[\"d\",{}]"),
        ("convert", "[\"d\",7]"),
        ("get_server_id", "[1]"),
    ] {
        requests
            .push(format!("{{\"method\":\"{method}\",\"params\":{params},\"id\":1}}").into_bytes());
    }
    for text in [
        "{\"method\":\"echo\",\"params\":[],\"id\":1,\"more\":2}",
        "{\"method\":\"echo\",\"params\":[1],\"params\":[2],\"id\":1}",
        "{\"method\":\"echo\",\"params\":{},\"id\":1}",
        "{\"method\":\"echo\",\"params\":\"x\",\"id\":1}",
        "{\"method\":\"echo\",\"id\":1}",
        "{\"method\":7,\"params\":[],\"id\":1}",
        "{\"params\":[],\"id\":1}",
        "{\"id\":1}",
        "{\"result\":1,\"error\":null,\"id\":1}",
        "{\"result\":null,\"error\":null,\"id\":1}",
        "{\"result\":1,\"error\":2,\"id\":1}",
        "{}",
        "[]",
        "[1]",
        "]",
        "}",
        "7",
        "null",
        "\"text\"",
        "garbage",
        "{\"a\"}",
        "{\"a\":}",
        "{\"a\":1,}",
        "{a:1}",
        "{'a':1}",
        "[1 2]",
        "/* */{}",
        "\u{feff}{}",
        "{\"a\":\"\t\"}",
        "{\"a\":\"\\x\"}",
        "{\"a\":\"\\u12\"}",
        "tru e",
        "\0",
        "{\"method\":\"echo\"\0}",
    ] {
        requests.push(text.as_bytes().to_vec());
    }
    requests.extend(non_utf8_requests());
    // The parser of the test client accepts at most 128 levels.
    for depth in [10, 100, 1_500, 10_000] {
        requests.push(nested("[", "]", depth));
        requests.push(nested("{\"a\":", "}", depth).replace_empty());
    }
    requests
}

/// Returns requests with bytes that are not UTF-8 at every position where a string is allowed, such as names typed in a
/// Latin-1 terminal. Column values are rejected and names are unknown. IDs and the parameters of an `echo` are returned
/// unchanged.
fn non_utf8_requests() -> Vec<Vec<u8>> {
    let mut requests = Vec::new();
    for bytes in [
        &b"Z\xfcrich"[..],
        b"\x80",
        b"\xc3",
        b"\xc3\x28",
        b"\xc0\xaf",
        b"\xe2\x82z",
        b"\xed\xa0\x80",
        b"\xf0\x9f\x98",
        b"\xf4\x90\x80\x80",
        b"a\\n\xff",
    ] {
        for operations in [
            r#"{"op":"insert","table":"t","row":{"s":"@"}}"#,
            r#"{"op":"abort"},{"op":"insert","table":"t","row":{"s":"@"}}"#,
            r#"{"op":"select","table":"t","where":[["s","==","@"]]}"#,
        ] {
            requests.push((transact(operations), bytes));
        }
    }
    for text in [
        r#"{"method":"transact","params":["d",{"op":"comment","comment":"@"},{"op":"select","table":"t","where":[["i",">",0]]}],"id":1}"#,
        r#"{"method":"transact","params":["d",{"op":"insert","table":"t","row":{"@":1}}],"id":1}"#,
        r#"{"method":"transact","params":["d",{"op":"insert","table":"@","row":{}}],"id":1}"#,
        r#"{"method":"transact","params":["d",{"op":"@"}],"id":1}"#,
        r#"{"method":"transact","params":["d",{"op":"assert","lock":"@"}],"id":1}"#,
        r#"{"method":"transact","params":["@"],"id":1}"#,
        r#"{"method":"transact","params":["d",{"op":"abort"}],"id":"@"}"#,
        r#"{"method":"echo","params":["@",{"@":["@"]}],"id":"@"}"#,
        r#"{"method":"echo","params":["\x@"],"id":1}"#,
        r#"{"method":"echo","params":["\@"],"id":1}"#,
        r#"{"method":"echo","params":[@],"id":1}"#,
        r#"{"method":"echo","params":["\ud800"],"id":1}"#,
        r#"{"method":"echo","params":[],"id":1,"@":2}"#,
        r#"{"method":"@","params":[],"id":1}"#,
        r#"{"method":"@","params":["@"],"id":null}"#,
        r#"{"method":"lock","params":["@"],"id":1}"#,
        r#"{"method":"get_schema","params":["@"],"id":1}"#,
        r#"{"method":"monitor","params":["d","@",{"t":{"columns":["s"],"where":[]}}],"id":1}"#,
        r#"{"method":"monitor_cond","params":["d",1,{"t":[{"where":[["s","==","@"]]}]}],"id":1}"#,
        r#"{"method":"monitor_cond","params":["d","@",{"t":[{"where":[false]}]}],"id":1}{"method":"monitor_cancel","params":["@"],"id":2}"#,
        "@",
        "@{}",
    ] {
        requests.push((text.into(), b"Z\xfcrich"));
    }
    let fill = |(text, bytes): (Vec<u8>, &[u8])| {
        let parts: Vec<&[u8]> = text.split(|byte| *byte == b'@').collect();
        parts.join(bytes)
    };
    requests.into_iter().map(fill).collect()
}

/// Gives the innermost object a value, because `{"a":}` is not JSON.
trait ReplaceEmpty {
    fn replace_empty(self) -> Self;
}

impl ReplaceEmpty for Vec<u8> {
    fn replace_empty(self) -> Self {
        String::from_utf8_lossy(&self)
            .replace(":}", ":1}")
            .into_bytes()
    }
}

#[test]
fn invalid_requests_get_replies_of_ovsdb_server() -> Result<()> {
    let ovsdb_server = start(Program::OvsdbServer)?;
    let ovn_ic_db = start(Program::OvnIcDb)?;
    let mut witness = Witness::start(&ovn_ic_db)?;
    let mut differences = Vec::new();
    for request in requests() {
        let [expected, found] = [
            said_to(&ovsdb_server, &request)?,
            said_to(&ovn_ic_db, &request)?,
        ];
        if expected != found {
            let text = String::from_utf8_lossy(&request);
            differences.push(format!(
                "{text:.300}\n ovsdb-server {expected:?}\n ovn-ic-db    {found:?}"
            ));
        }
        witness.check()?;
    }
    assert!(
        differences.is_empty(),
        "{} replies differ:\n{}",
        differences.len(),
        differences.join("\n")
    );
    assert_eq!(witness.others()?, 0, "an invalid request changed data");
    Ok(())
}

#[test]
fn random_bytes_do_not_disturb_other_clients() -> Result<()> {
    let server = start(Program::OvnIcDb)?;
    let mut witness = Witness::start(&server)?;
    let before = server.resident_bytes()?;
    let mut random = fastrand::Rng::with_seed(5);
    let alphabet = b"{}[]\":,\\u0019 eE+-.truefalsn\x00\xff";
    for round in 0..200 {
        let mut client = server.client()?;
        let bytes: Vec<u8> = (0..random.usize(1..20_000))
            .map(|_| match round % 2 {
                0 => random.u8(..),
                _ => alphabet[random.usize(..alphabet.len())],
            })
            .collect();
        // The server may close the connection before it has read everything.
        let _ = client.send_bytes(&bytes);
        if round % 10 == 0 {
            witness.check()?;
        }
    }
    witness.check()?;
    let grown = server.resident_bytes()?.saturating_sub(before);
    assert!(grown < 32 * MIB, "memory grew by {grown} bytes");
    Ok(())
}

#[test]
fn truncated_message_changes_nothing() -> Result<()> {
    let server = start(Program::OvnIcDb)?;
    let mut witness = Witness::start(&server)?;
    let message = transact(r#"{"op":"insert","table":"t","row":{"i":7,"s":"\u00e9\ud83d\ude00"}}"#);
    for end in 0..message.len() {
        let mut client = server.client()?;
        client.send_bytes(&message[..end])?;
    }
    witness.check()?;
    // A client that closes only its sending side gets no reply to an incomplete message either.
    let mut client = server.client()?;
    client.send_bytes(&message[..message.len() - 1])?;
    client.finish_sending()?;
    assert_eq!(client.receive_within(client.deadline)?, Received::Closed);
    assert_eq!(witness.others()?, 0);
    // The complete message succeeds, even if each byte is sent by itself.
    let mut client = server.client()?;
    for byte in &message {
        client.send_bytes(&[*byte])?;
    }
    client.reply(&json!(1))?;
    assert_eq!(witness.others()?, 1);
    witness.check()?;
    Ok(())
}

#[test]
fn endless_message_closes_connection() -> Result<()> {
    let server = start(Program::OvnIcDb)?;
    let mut witness = Witness::start(&server)?;
    let before = server.resident_bytes()?;
    let mut client = server.client()?;
    client.send_bytes(
        b"{\"method\":\"transact\",\"params\":[\"d\",{\"op\":\"comment\",\"comment\":\"",
    )?;
    let piece = vec![b'x'; MIB as usize];
    let mut peak = 0;
    let mut closed = false;
    for sent in 1..=400 {
        if client.send_bytes(&piece).is_err() {
            closed = true;
            break;
        }
        if sent % 16 == 0 {
            peak = peak.max(server.resident_bytes()?);
            witness.check()?;
        }
    }
    ensure!(closed, "the server accepted 400 MiB of one message");
    let grown = peak.saturating_sub(before);
    assert!(grown < 600 * MIB, "memory grew by {} MiB", grown / MIB);
    witness.check()?;
    Ok(())
}
