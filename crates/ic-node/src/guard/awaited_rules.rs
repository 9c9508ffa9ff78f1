//! Protects a recreated database with the other database's rules until it has its own copy.

use std::sync::Arc;

use ic_files::inspection;
use ic_files::local_file::LocalFile;
use ic_guard::judge::{RulesCache, has_never_had_rules};
use ic_guard::rules::{MODE_KEY, Mode, Rules};
use ovsdb_engine::Version;
use ovsdb_server::database_handles::DatabaseHandle;
use ovsdb_util::blocking::run_blocking;

use super::Guard;

/// If only one database file has rules, gives them to that database's guard before the file is loaded. The database
/// without rules may be served first, and must not be open to everyone while the other one is loading.
pub(crate) fn expect_rules(guards: &[Arc<Guard>], files: &[LocalFile; 2]) {
    let may_have_rules = |file: &LocalFile| match file {
        LocalFile::Standalone(file) => !has_never_had_rules(file.version()),
        LocalFile::Clustered(file) => inspection::mentions(file.replayed(), MODE_KEY),
        LocalFile::Missing(_) | LocalFile::Removed(_) | LocalFile::Damaged(_) => false,
    };
    run_blocking(|| {
        let with_rules = guards
            .iter()
            .zip(files)
            .filter(|(_, file)| may_have_rules(file));
        let [(guard, file)] = Vec::from_iter(with_rules)[..] else {
            return;
        };
        let version = match file {
            LocalFile::Standalone(file) => Some(file.version().clone()),
            LocalFile::Clustered(file) => inspection::latest_version(file.replayed()),
            LocalFile::Missing(_) | LocalFile::Removed(_) | LocalFile::Damaged(_) => None,
        };
        *guard.rules_in_file.lock() = version.map(|it| RulesCache::default().rules_of(&it));
    });
}

impl Guard {
    /// Returns the rules found in the file while the database is still loading, and `None` afterwards.
    pub(super) fn loading_rules(&self) -> Option<Arc<Rules>> {
        self.rules_in_file.lock().clone()
    }

    /// Drops the rules found in the file once the database has loaded them, or newer ones.
    pub(super) fn check_loaded(&self) {
        let Some(expected) = self.loading_rules() else {
            return;
        };
        let is_current = self.handle().is_some_and(|handle| match handle {
            DatabaseHandle::Standalone(_) => true,
            DatabaseHandle::Member(it) => {
                it.database().is_some() && it.leadership().borrow().connected
            }
        });
        if is_current || self.rules() == expected {
            *self.rules_in_file.lock() = None;
        }
    }

    /// Returns the enforced rules that have not been copied to this database yet, if any. Until they are, only
    /// operators may write: even legitimate zones would add routes that no rule withholds.
    pub(super) fn awaited_rules(&self, version: &Version) -> Option<Arc<Rules>> {
        if !has_never_had_rules(version) {
            return None;
        }
        let sibling = self.sibling.get()?.upgrade()?;
        let rules = sibling.loading_rules().unwrap_or_else(|| sibling.rules());
        (rules.mode() == Mode::Enforce).then_some(rules)
    }
}

#[cfg(test)]
mod tests {
    use ic_rows::testing::databases::{execute, version};
    use ic_schemas::{IcDatabase, SchemaPolicy};
    use ovsdb_net::address::Host;
    use ovsdb_net::in_memory_stream::InMemoryStream;
    use ovsdb_net::stream::{Connection, Stream};
    use ovsdb_server::commit_log::InMemoryLog;
    use ovsdb_server::listener::Listener;
    use ovsdb_server::remote_context::{RemoteContext, RemoteLookup, SessionOptions};
    use ovsdb_server::remotes::ServedPort;
    use ovsdb_server::service::Service;
    use serde_json::json;
    use tokio::io::Interest;

    use super::*;

    const RULES: [(&str, &str); 3] = [
        ("guard.mode", "enforce"),
        ("guard.operator.a", "from=10.0.0.2"),
        ("guard.zone.az1", "from=10.0.0.3"),
    ];

    /// Returns the next bytes from the server, or an empty string at the end of the session.
    async fn receive(stream: &InMemoryStream) -> String {
        let _ = stream.ready(Interest::READABLE).await;
        let mut buffer = [0; 4096];
        let length = stream.try_read(&mut buffer).expect("readable");
        String::from_utf8_lossy(&buffer[..length]).into_owned()
    }

    /// Returns the reply to a client that connected before the southbound database had data. `place` is the global
    /// table that holds the rules; `None` puts them in a northbound file that is not loaded yet. The node is 10.0.0.1.
    async fn early_reply(host: &str, operation: &str, place: Option<&str>) -> String {
        let services = IcDatabase::BOTH.map(|it| (it, Service::new().expect("a service")));
        let nodes = Vec::from_iter(Host::parse("10.0.0.1"));
        let guards = services
            .each_ref()
            .map(|(it, service)| Guard::install(it.database(), service, &Arc::default(), &nodes));
        Guard::pair(&guards[0], &guards[1]);
        *guards[0].rules_in_file.lock() = place.is_none().then(|| Arc::new(Rules::parse(RULES)));
        let southbound = &services[1].1;
        southbound.set_starting(true);
        let (stream, far) = InMemoryStream::pair();
        let connection = Connection {
            stream: Stream::InMemory(far),
            peer: format!("tcp:{host}:1"),
        };
        let _session = southbound.begin(
            connection,
            &RemoteContext::new("test", SessionOptions::default()),
        );
        stream
            .try_write(br#"{"id":0,"method":"echo","params":[]}"#)
            .expect("sent");
        assert_ne!(receive(&stream).await, "");
        let request =
            format!(r#"{{"id":1,"method":"transact","params":["OVN_IC_Southbound",{operation}]}}"#);
        stream.try_write(request.as_bytes()).expect("sent");
        tokio::task::yield_now().await;
        for (database, service) in &services {
            let mut data = version(*database, SchemaPolicy::Newest);
            if let Some(table) = place.filter(|it| data.schema().find(it).is_some()) {
                let insert = json!({"op": "insert", "table": table, "row": {"external_ids": ["map", RULES]}});
                data = execute(&data, &insert.to_string());
            }
            service.add(data, Box::new(InMemoryLog));
        }
        southbound.set_starting(false);
        receive(&stream).await
    }

    #[tokio::test]
    async fn only_operators_write_before_the_rules_are_copied() {
        let insert = r#"{"op":"insert","table":"Availability_Zone","row":{"name":"az1"}}"#;
        for place in [Some("IC_NB_Global"), None] {
            assert!(
                early_reply("10.0.0.2", insert, place)
                    .await
                    .contains("uuid")
            );
            for host in ["10.0.0.3", "10.0.0.4"] {
                assert_eq!(early_reply(host, insert, place).await, "", "{host}");
            }
        }
        assert!(
            early_reply("10.0.0.1", insert, None)
                .await
                .contains("permission error")
        );
    }

    #[tokio::test]
    async fn paused_port_answers_only_nodes_and_serves_no_rows() {
        let database = IcDatabase::Southbound;
        let service = Service::new().expect("a service");
        let nodes = Vec::from_iter(Host::parse("10.0.0.1"));
        let _guard = Guard::install(database.database(), &service, &Arc::default(), &nodes);
        let data = version(database, SchemaPolicy::Newest);
        service.add(data, Box::new(InMemoryLog));
        let listeners = Listener::open_all(&[[127, 0, 0, 1].into()], 0).expect("a port");
        let port = ServedPort::new(Default::default(), &listeners, SessionOptions::default());
        let select = r#"["OVN_IC_Southbound",{"op":"select","table":"Route","where":[]}]"#;
        for (host, method, params, is_answered) in [
            ("10.0.0.1", "echo", "[]", true),
            ("10.0.0.1", "list_dbs", "[]", true),
            ("10.0.0.1", "transact", select, false),
            ("10.0.0.1", "get_schema", r#"["_Server"]"#, false),
            ("10.0.0.1", "ovn_ic_db.interconnection", "[]", false),
            ("10.0.0.2", "echo", "[]", false),
        ] {
            port.set_paused(true, &service);
            let (stream, far) = InMemoryStream::pair();
            let connection = Connection {
                stream: Stream::InMemory(far),
                peer: format!("tcp:{host}:1"),
            };
            let remote = Arc::clone(&port).remote_of(&connection);
            let _session = service.begin(connection, &remote);
            let request = format!(r#"{{"id":1,"method":"{method}","params":{params}}}"#);
            stream.try_write(request.as_bytes()).expect("sent");
            for _ in 0..50 {
                tokio::task::yield_now().await;
            }
            let has_reply = stream.try_read(&mut [0; 4096]).is_ok();
            assert_eq!(has_reply, is_answered, "{host} {method}");
            port.set_paused(false, &service);
            if !is_answered {
                assert_ne!(receive(&stream).await, "", "{host} {method}");
            }
        }
    }

    #[tokio::test]
    async fn early_client_in_no_rule_reads_nothing_after_a_restart() {
        let (select, place) = (
            r#"{"op":"select","table":"Route","where":[]}"#,
            Some("IC_SB_Global"),
        );
        assert!(
            early_reply("10.0.0.3", select, place)
                .await
                .contains("rows")
        );
        assert_eq!(early_reply("10.0.0.4", select, place).await, "");
    }
}
