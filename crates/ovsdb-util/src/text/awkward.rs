//! Generates names for property tests.

use proptest::prelude::*;

/// Parts that mean something to a shell, to JSON or to the redaction.
const PARTS: &[&str] = &[
    "'",
    "\"",
    "\\",
    "\\n",
    "\n",
    "\u{200b}",
    "%s",
    "-",
    ";echo ran;#",
    "$(echo ran)",
    "`echo ran`",
    "-----BEGIN ",
    "-----BEGIN A-----",
    "-----END A-----",
    "LS0tLS1CRUdJTi",
    "[45, 45, 45, 45, 45, ",
    "MIxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx",
];

/// Returns arbitrary names. They lack only NUL, which OVSDB does not allow.
pub(super) fn name() -> impl Strategy<Value = String> {
    let part = prop_oneof![
        3 => prop::sample::select(PARTS).prop_map(str::to_owned),
        1 => "[^\\x00]{0,3}",
        1 => "[\\x01-\\x7f]{0,3}",
    ];
    prop::collection::vec(part, 0..6).prop_map(|parts| parts.concat())
}
