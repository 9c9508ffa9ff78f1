use ovsdb_engine::updates::UpdateEncoding;

use ovsdb::json::Document;

use super::*;

const NAME: &str = "D";
const SCHEMA: &str =
    r#"{"name":"D","version":"1.0.0","tables":{"T":{"columns":{"n":{"type":"integer"}}}}}"#;
const SERVER: &str = r#"{"name":"_Server","version":"1.2.0","tables":{"Database":{"columns":{
    "name":{"type":"string"},"model":{"type":"string"},"connected":{"type":"boolean"},
    "leader":{"type":"boolean"},"schema":{"type":{"key":"string","min":0,"max":1}},
    "cid":{"type":{"key":"uuid","min":0,"max":1}},"index":{"type":{"key":"integer","min":0,"max":1}}}}}}"#;
const ID: &str = "00000000-0000-0000-0000-000000000005";

/// Records all callbacks, and sends the queued transactions.
#[derive(Default)]
struct Recorder {
    events: Vec<String>,
    queued: Vec<&'static str>,
}

impl SyncHandler for Recorder {
    fn on_initial_data(
        &mut self,
        schema: &Arc<Schema>,
        initial: InitialData<'_>,
    ) -> Result<(), Error> {
        let InitialData {
            updates,
            is_incremental,
            transaction_id,
            encoding,
        } = initial;
        let id = transaction_id.as_u128();
        let version = &schema.version;
        self.events.push(format!(
            "begin {version} {is_incremental} {id} {encoding:?} {updates:?}"
        ));
        Ok(())
    }

    fn on_update(
        &mut self,
        updates: Json<'_>,
        encoding: UpdateEncoding,
        id: Uuid,
    ) -> Result<(), Error> {
        if updates.is_empty() {
            return Err(Error::new(ovsdb::Tag::OvsdbError, "does not fit"));
        }
        let id = id.as_u128();
        self.events
            .push(format!("update {id} {encoding:?} {updates:?}"));
        Ok(())
    }

    fn on_reply(&mut self, id: u64, reply: Result<Json<'_>, Json<'_>>) {
        self.events.push(format!("reply {id} {reply:?}"));
    }

    fn send_requests(&mut self, requests: &mut Requests, out: &mut Outgoing) {
        for params in self.queued.drain(..) {
            requests.send(out, "transact", params.as_bytes());
        }
    }

    fn on_schema_change(&mut self) {
        self.events.push("schema change".to_owned());
    }

    fn on_disconnect(&mut self) {
        self.events.push("disconnect".to_owned());
    }

    fn on_unavailable(&mut self) {}
}

/// The protocol with a socket, whose other end the test reads as the server.
struct TestSync {
    sync: DatabaseSync<Recorder>,
    stream: ovsdb_net::stream::Stream,
    server_end: std::os::unix::net::UnixStream,
    out: Outgoing,
}

impl TestSync {
    fn start() -> TestSync {
        TestSync::with("tcp:1.2.3.4:1,tcp:1.2.3.4:2")
    }

    fn with(remotes: &str) -> TestSync {
        let remotes = SourceRemotes::parse(remotes, std::path::Path::new("/"));
        let (stream, server_end) = tokio::net::UnixStream::pair().expect("sockets");
        let server_end = server_end.into_std().expect("socket");
        server_end.set_nonblocking(true).expect("socket");
        let mut test = TestSync {
            sync: DatabaseSync::new(NAME, &remotes, Recorder::default()),
            stream: ovsdb_net::stream::Stream::Unix(stream),
            server_end,
            out: Outgoing::default(),
        };
        test.sync.on_connect(&mut test.out);
        test
    }

    /// Returns the requests that were sent since the last call, without IDs.
    fn sent(&mut self) -> Vec<String> {
        use std::io::Read as _;
        self.sync.process_pending(&mut self.out).expect("goes on");
        self.out.send(&self.stream).expect("sent");
        let mut sent = vec![0; 64 << 10];
        let count = self.server_end.read(&mut sent).unwrap_or(0);
        let sent = String::from_utf8_lossy(&sent[..count]).into_owned();
        let messages = sent.split("{\"id\":").skip(1);
        messages
            .map(|message| {
                let (_, rest) = message.split_once(',').expect("more");
                rest.trim_end_matches('}').replace("\"method\":", "")
            })
            .collect()
    }

    fn receive(&mut self, text: &str) -> Result<(), DisconnectAction> {
        let document = Document::parse(text).expect("JSON");
        let message = Message::parse(document.root()).expect("message");
        self.sync.on_message(&message, &mut self.out)
    }

    /// Sends the server's result for the pending request.
    fn reply(&mut self, result: &str) -> Result<(), DisconnectAction> {
        let id = self.sync.pending.expect("a request");
        self.receive(&format!(r#"{{"id":{id},"result":{result},"error":null}}"#))
    }

    /// Sends an error for the pending request.
    fn reply_error(&mut self) -> Result<(), DisconnectAction> {
        let id = self.sync.pending.expect("a request");
        self.receive(&format!(r#"{{"id":{id},"result":null,"error":"no"}}"#))
    }

    fn row(model: &str, connected: bool) -> String {
        format!(
            r#"{{"Database":{{"{ID}":{{"initial":{{"name":"D","model":"{model}","connected":{connected},"index":7,"schema":"old"}}}}}}}}"#
        )
    }

    /// Replies to all requests until the handler has its first data.
    fn complete_sync(&mut self, since: bool, id: u64, contents: &str) {
        self.reply(SERVER).expect("schema");
        self.reply(&TestSync::row("clustered", true)).expect("row");
        self.reply(SCHEMA).expect("schema");
        let id = Uuid::from_u128(id.into());
        self.reply(&format!(r#"[{since},"{id}",{contents}]"#))
            .expect("contents");
    }

    fn take_events(&mut self) -> Vec<String> {
        std::mem::take(&mut self.sync.handler.events)
    }
}

#[tokio::test]
async fn data_and_updates_arrive_and_requests_are_sent() {
    let mut test = TestSync::start();
    test.sync.handler.queued.push(r#"["D"]"#);
    assert_eq!(test.sent(), [r#""get_schema","params":["_Server"]"#]);
    test.complete_sync(false, 3, "{}");
    let requests = test.sent();
    assert_eq!(requests[0], r#""set_db_change_aware","params":[true]"#);
    assert!(requests[1].starts_with(r#""monitor_cond","params":["_Server",["monid","_Server"]"#));
    let nil = "00000000-0000-0000-0000-000000000000";
    assert_eq!(requests[2], r#""get_schema","params":["D"]"#);
    let contents =
        format!(r#""monitor_cond_since","params":["D",["monid","D"],{{"T":[{{}}]}},"{nil}"]"#);
    assert_eq!(requests[3], contents);
    assert_eq!(requests[4], r#""transact","params":["D"]"#);
    test.receive(&format!(
        r#"{{"id":null,"method":"update3","params":[["monid","D"],"{ID}",{{"T":{{}}}}]}}"#
    ))
    .expect("update");
    test.receive(r#"{"id":6,"result":[],"error":null}"#)
        .expect("reply");
    assert_eq!(
        test.take_events(),
        [
            "begin 1.0.0 false 3 Differences {}",
            "update 5 Differences {\"T\":{}}",
            "reply 6 Ok([])"
        ]
    );
    // The next connection requests only the changes since the last transaction.
    test.sync.on_disconnect();
    test.sync.on_connect(&mut test.out);
    assert_eq!(test.take_events(), ["disconnect"]);
    test.complete_sync(true, 9, "{}");
    assert!(test.sent().iter().any(|request| request.contains(ID)));
    assert_eq!(test.take_events(), ["begin 1.0.0 true 9 Differences {}"]);
}

#[tokio::test]
async fn unsupported_methods_fall_back_to_older_ones() {
    let mut test = TestSync::start();
    test.reply_error().expect("goes on");
    test.reply(SCHEMA).expect("schema");
    test.reply_error().expect("goes on");
    test.reply(r#"{"T":{}}"#).expect("contents");
    let requests = test.sent();
    let methods: Vec<_> = requests
        .iter()
        .filter_map(|request| request.split('"').nth(1))
        .collect();
    let expected = ["get_schema", "get_schema", "monitor_cond", "monitor"];
    assert_eq!(methods, expected);
    assert_eq!(
        test.take_events(),
        ["begin 1.0.0 false 0 Values {\"T\":{}}"]
    );
    let result = {
        let mut test = TestSync::start();
        test.reply_error().expect("goes on");
        test.reply_error()
    };
    assert!(matches!(result, Err(DisconnectAction::ReconnectLater(_))));
}

#[tokio::test]
async fn unusable_server_is_disconnected() {
    let mut test = TestSync::start();
    test.reply(SERVER).expect("schema");
    let result = test.reply(&TestSync::row("clustered", false));
    assert!(
        matches!(result, Err(DisconnectAction::ReconnectLater(why)) if why.contains("disconnected"))
    );
    let mut test = TestSync::start();
    test.complete_sync(false, 0, "{}");
    let disconnected = format!(
        r#"{{"id":null,"method":"update2","params":[["monid","_Server"],{{"Database":{{"{ID}":{{"modify":{{"connected":false}}}}}}}}]}}"#
    );
    assert!(matches!(
        test.receive(&disconnected),
        Err(DisconnectAction::ReconnectNow(_))
    ));
    // Another member must not have a lower log index than the first one.
    test.sync.on_connect(&mut test.out);
    test.reply(SERVER).expect("schema");
    let row = TestSync::row("clustered", true).replace("\"index\":7", "\"index\":6");
    assert!(
        matches!(test.reply(&row), Err(DisconnectAction::ReconnectLater(why)) if why.contains("stale"))
    );
}

#[tokio::test]
async fn schema_change_requests_schema_and_all_rows_again() {
    let mut test = TestSync::start();
    test.complete_sync(false, 3, "{}");
    test.sent();
    test.receive(r#"{"id":null,"method":"monitor_canceled","params":[["monid","D"]]}"#)
        .expect("goes on");
    test.reply(SERVER).expect("schema");
    test.reply(&TestSync::row("clustered", true)).expect("row");
    test.reply(&SCHEMA.replace("1.0.0", "2.0.0"))
        .expect("schema");
    let requests = test.sent();
    assert_eq!(
        requests[0],
        r#""monitor_cancel","params":[["monid","_Server"]]"#
    );
    let all = requests
        .iter()
        .any(|request| request.contains("00000000-0000-0000-0000-000000000000"));
    assert!(all, "{requests:?}");
    test.reply(&format!(r#"[false,"{ID}",{{}}]"#))
        .expect("contents");
    let events = test.take_events();
    assert_eq!(
        events[1..],
        ["schema change", "begin 2.0.0 false 5 Differences {}"]
    );
}

#[tokio::test]
async fn invalid_update_makes_next_connection_request_all_rows() {
    let mut test = TestSync::start();
    test.complete_sync(false, 3, "{}");
    let wrong = format!(r#"{{"id":null,"method":"update3","params":[["monid","D"],"{ID}",{{}}]}}"#);
    assert!(matches!(
        test.receive(&wrong),
        Err(DisconnectAction::ReconnectLater(_))
    ));
    assert_eq!(test.sync.last_applied, None);
    let short = r#"{"id":null,"method":"update3","params":[["monid","D"]]}"#;
    assert!(matches!(
        test.receive(short),
        Err(DisconnectAction::ReconnectLater(_))
    ));
}

#[tokio::test]
async fn single_unusable_remote_is_waited_for() {
    let mut test = TestSync::with("tcp:1.2.3.4:1");
    test.reply(SERVER).expect("schema");
    test.reply(&TestSync::row("relay", false)).expect("waits");
    test.sent();
    let update = |change: &str| {
        format!(
            r#"{{"id":null,"method":"update2","params":[["monid","_Server"],{{"Database":{{"{ID}":{{"modify":{{{change}}}}}}}}}]}}"#
        )
    };
    test.receive(&update(r#""index":8"#)).expect("waits");
    assert!(test.sent().is_empty());
    test.receive(&update(r#""connected":true"#))
        .expect("goes on");
    assert_eq!(test.sent(), [r#""get_schema","params":["D"]"#]);
}
