//! The whole comparison of later rows with `ovsdb-server`, on one node and on three.

use anyhow::Result;

use crate::namespaces::daemons::later_rows::{
    ALL_ADDRESSES, ONE_ADDRESS, OPTION, OTHER_PORT, TLS, UNUSED_KEYS, compare,
};

const LATER_ROWS: [&str; 10] = [
    "",
    "ptcp:PORT",
    "ptcp:PORT:[::]",
    "ptcp:PORT:B",
    "pssl:PORT",
    "pssl:PORT:A",
    "pssl:PORT:A ptcp:PORT:B",
    "ptcp:OTHER:A",
    "pssl:OTHER",
    "pssl:OTHER ptcp:PORT:A",
];

macro_rules! comparisons {
    ($($name:ident: $old:expr, $rows:expr;)*) => {$(
        mod $name {
            use super::*;

            #[test]
            #[ignore = "too slow for make test: make migration-test"]
            fn on_one_node() -> Result<()> {
                compare($old, 1, &$rows)
            }

            #[test]
            #[ignore = "too slow for make test: make migration-test"]
            fn on_three_nodes() -> Result<()> {
                compare($old, 3, &$rows)
            }
        }
    )*};
}

comparisons! {
    after_a_row_for_all_addresses: ALL_ADDRESSES, LATER_ROWS;
    after_a_row_for_one_address: ONE_ADDRESS, LATER_ROWS;
    after_a_row_for_another_port: OTHER_PORT, LATER_ROWS;
    after_tls_with_keys_in_options: TLS, LATER_ROWS;
    after_an_option: OPTION, LATER_ROWS;
    after_unused_keys_in_options: UNUSED_KEYS, ["pssl:PORT", "ptcp:PORT:B", "ptcp:OTHER:A"];
}
