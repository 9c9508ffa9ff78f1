//! A client that keeps a copy of the database by `monitor_cond_since`, across connections.

use std::path::Path;

use ovsdb::json::Document;
use ovsdb::{Uuid, atom};
use ovsdb_engine::Version;
use ovsdb_engine::updates::{self, UpdateEncoding};
use ovsdb_testkit::client::Client;
use serde_json::{Value, json};

#[derive(Default)]
pub struct ResumingClient {
    /// The rows with the last transaction ID; `None` before the first connection.
    copy: Option<Version>,
    connection: Option<Client>,
}

impl ResumingClient {
    pub fn last_id(&self) -> Uuid {
        self.copy.as_ref().map_or(Uuid::nil(), Version::id)
    }

    pub fn has_rows(&self) -> bool {
        self.copy.as_ref().is_some_and(|copy| copy.row_count() > 0)
    }

    /// Monitors all columns, including `_version`, on a server whose data is `served`. Returns whether the client
    /// resumed.
    pub fn connect(&mut self, socket: &Path, served: &Version) -> bool {
        let mut connection = Client::unix(socket).unwrap();
        let params = json!(["d", "m", {"t": [{}], "u": [{}]}, self.last_id()]);
        let reply = connection.call("monitor_cond_since", params).unwrap();
        let found = reply[0] == true;
        if !found {
            self.copy = Some(Version::empty(served.schema().clone()));
        }
        self.apply(&reply[1], &reply[2]);
        self.connection = Some(connection);
        self.catch_up(served);
        found
    }

    pub fn disconnect(&mut self) {
        self.connection = None;
    }

    /// Applies all updates if it is connected, and checks that the copy is then `served`.
    pub fn catch_up(&mut self, served: &Version) {
        let Some(connection) = &mut self.connection else {
            return;
        };
        connection.call("echo", json!([])).unwrap();
        for update in connection.notifications() {
            self.apply(&update["params"][1], &update["params"][2]);
        }
        let copy = self.copy.as_ref().unwrap();
        assert_eq!(copy.schema(), served.schema());
        let difference = copy.changes_to(served);
        assert!(difference.is_empty(), "{:#?}", difference.tables);
        assert_eq!(copy.id(), served.id());
    }

    fn apply(&mut self, id: &Value, updates: &Value) {
        let id = atom::parse_uuid(id.as_str().unwrap()).unwrap();
        let updates = Document::parse(updates.to_string()).unwrap();
        let copy = self.copy.take().unwrap();
        let applied = updates::apply(&copy, updates.root(), UpdateEncoding::Differences);
        self.copy = Some(applied.unwrap().0.with_id(id));
    }
}
