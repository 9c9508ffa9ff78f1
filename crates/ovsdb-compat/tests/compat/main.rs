//! Relays and standbys in the test process. `tests/system/ovn/replication` combines them with `ovsdb-server`.

mod busy_backup;
mod relay;
mod role_change;
