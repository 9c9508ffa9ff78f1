//! The less common set-ups of `ovn-ctl`, and who can write before and after the migration.

mod in_place;
mod later_rows;

use anyhow::Result;
use test_harness::programs::unpacked;

use crate::namespaces::daemons::takeover::{check_table, check_units};

#[test]
#[ignore = "too slow for make test: make migration-test"]
fn known_set_ups_keep_their_clients() -> Result<()> {
    check_table(
        "INSECURE --no-monitor -- -vraft      |                                            |           | 6 |
        INSECURE --db-ic-DB-addr=localhost    |                                            |           | 2 |
        INSECURE --db-ic-DB-addr=127.0.0.1    | pssl:PORT:192.0.2.1                        | a         | 4 |
        INSECURE --db-ic-DB-addr=192.0.2.1    | ptcp:PORT:192.0.2.2                        |           | 4 |
        INSECURE                              | pssl:1PORT                                 | a         | 6 |
        --ovn-ic-DB-db-ssl-ca-cert=@b/cacert  | pssl:PORT                                  | a         | 6 |
        KEYS                                  | pssl:PORT:192.0.2.1 ptcp:PORT:127.0.0.1    |           | 4 |
                                              | pssl:PORT:192.0.2.1 ptcp:PORT:127.0.0.1    | a         | 4 |
                                              | pssl:PORT                                  | nb/a sb/b | 6 |
                                              | pssl:PORT:localhost                        | a         | 2 |
                                              | nb/pssl:6645 sb/ptcp:6646                  | a         | 6 |",
    )
}

#[test]
#[ignore = "too slow for make test: make migration-test"]
fn rows_keep_serving_addresses_that_may_move() -> Result<()> {
    check_table(
        "    | ptcp:PORT:192.0.2.1 nb/ptcp:6645:192.0.2.2    |           | 3 |
             | pssl:PORT:192.0.2.1                           | nb/a sb/b | 2 |
             | nb/pssl:6645:192.0.2.1 sb/ptcp:6646:192.0.2.1 | a         | 2 |
             | ptcp:PORT:192.0.2.1 ptcp:PORT:192.0.2.9       |           | 2 |
        KEYS | pssl:PORT:192.0.2.1                           |           | 2 |
        KEYS | pssl:PORT:192.0.2.1 ptcp:PORT:192.0.2.2       |           | 4 |",
    )
}

#[test]
#[ignore = "too slow for make test: make migration-test"]
fn other_set_ups_start_after_the_printed_command() -> Result<()> {
    check_table(
        "--no-monitor                             |                                         |   | 0 | no TCP port
        INSECURE -- --sync-from=unix:none         |                                         |   | 0 | --sync-from
        -- --ca-cert=@b/cacert                    | pssl:PORT                               | a | 6 | --ca-cert
        KEYS --ovn-ic-sb-db-ssl-ca-cert=@b/cacert | pssl:PORT                               |   | 6 | trusted the CA
        KEYS                                      | nb/pssl:6645 sb/ptcp:6646               |   | 6 |
        --db-ic-DB-use-remote-in-db=no            | ptcp:PORT                               |   | 0 | ignored its row
                                                  | nb/pssl:6645                            | a | 3 | no TCP port
                                                  | pssl:PORT                               |   | 0 | keys are unknown
        INSECURE --db-ic-DB-addr=192.0.2.1        | ptcp:PORT:192.0.2.9                     |   | 2 | host lacks",
    )
}

#[test]
#[ignore = "too slow for make test: make migration-test"]
fn containers_of_kube_ovn_keep_their_clients() -> Result<()> {
    check_table(
        "RUNNING INSECURE                           |                     |   | 6 |
        RUNNING INSECURE --db-ic-DB-addr=[::]       |                     |   | 8 |
        STOPPED INSECURE --db-ic-DB-addr=[::]       |                     |   | 8 | addresses are unknown
        STOPPED INSECURE --db-ic-DB-addr=[::]       | pssl:1PORT          | a | 8 | addresses are unknown
        RUNNING INSECURE                            | ptcp:PORT           |   | 6 |
        RUNNING INSECURE --db-ic-DB-addr=192.0.2.1  |                     |   | 2 |
        RUNNING INSECURE --db-ic-DB-addr=192.0.2.1  | ptcp:PORT:192.0.2.2 |   | 4 |
        RUNNING INSECURE --db-ic-DB-addr=192.0.2.1  | pssl:PORT:192.0.2.2 | a | 4 |
        RUNNING INSECURE                            | pssl:1PORT          | a | 6 |
        RUNNING LATE KEPT INSECURE                  | pssl:PORT           | a | 6 | only one of them
        RUNNING LATE KEPT INSECURE                  | pssl:PORT:192.0.2.1 | a | 6 | only one of them
        RUNNING LATE KEPT INSECURE                  | pssl:PORT           |   | 6 | only one of them
        RUNNING SILENT INSECURE                     |                     |   | 6 |
        RUNNING SILENT KEYS                         | pssl:PORT           |   | 6 | has a pssl: row
        RUNNING KEYS                                | pssl:PORT           |   | 6 | rejects plaintext",
    )
}

#[test]
#[ignore = "needs the current OVN: make migration-test"]
fn units_of_the_current_ovn_are_known() -> Result<()> {
    ["26.03", "26.09"].iter().try_for_each(|release| {
        let units = format!("ovn-{release}/root/usr/lib/systemd/system");
        check_units(&unpacked(&units, "unpack-current-ovn.sh")?)
    })
}
