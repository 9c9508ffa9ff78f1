//! Relays and standbys in the test process. `tests/system/ovn/replication` combines them with `ovsdb-server`.

#[expect(dead_code, reason = "the tests with ovsdb-server use the rest")]
mod fixture;
mod relay;
mod role_change;
