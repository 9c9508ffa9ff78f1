//! Parses the file of `--config-file`.

use ovsdb_compat::configuration::{parse, write};

/// Checks that a printed configuration parses without a warning, and prints as the same text.
pub fn run(data: &[u8]) {
    let Ok(configuration) = parse(data, &mut Vec::new()) else {
        return;
    };
    let printed = write(&configuration);
    let mut warnings = Vec::new();
    let again = parse(&printed, &mut warnings).expect("a printed configuration is valid");
    assert!(warnings.is_empty(), "{warnings:?}");
    assert_eq!(again.remotes, configuration.remotes);
    assert_eq!(write(&again), printed);
}
