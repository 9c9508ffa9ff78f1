//! The document's sections, as the tests name them.

use anyhow::{Result, ensure};
use ovn_ic_db_tests::operations::headings;

/// Constants of their names, and all of them in the document's order.
macro_rules! sections {
    ($($name:ident = $heading:literal;)*) => {
        $(pub const $name: &str = $heading;)*
        const ALL: &[(&str, &str)] = &[$((stringify!($name), $heading)),*];
    };
}

sections! {
    PREPARE = "Prepare a host";
    INSTALL_ONE = "Install one node";
    INSTALL_THREE = "Install three nodes";
    MOVE_PREPARE = "Move from the old container";
    MOVE_EACH = "Move from the old container / Move one node at a time";
    MOVE_ALL = "Move from the old container / Move three nodes at once";
    MOVE_BACK = "Move from the old container / Back to the old container";
    MOVE_BACK_TO_COPY = "Move from the old container / Back to the copy";
    UPGRADE = "Upgrade";
    UPGRADE_BACK = "Upgrade / Back to the version before";
    BACKUP = "Backup";
    RESTORE = "Restore";
    ALL_LOST = "All nodes are lost";
    MAJORITY_LOST = "A majority is lost";
    TLS_ON = "TLS: turn it on";
    TLS_EXCHANGE = "TLS: exchange certificates";
    TLS_ONLY = "TLS: reject plain connections";
    LOST_DISK = "With the same address";
    OTHER_ADDRESS = "With another address";
    END_WARNING = "With another address / End the warning";
}

/// The tests, which name the sections that they follow.
const TESTS: [&str; 4] = [
    include_str!("disasters.rs"),
    include_str!("everyday.rs"),
    include_str!("moves.rs"),
    include_str!("tls.rs"),
];

#[test]
fn every_procedure_is_known_here_and_followed() -> Result<()> {
    let headings = headings()?;
    let known: Vec<&str> = ALL.iter().map(|(_, heading)| *heading).collect();
    ensure!(headings == known, "{headings:#?}");
    for (name, heading) in ALL {
        let mut words = TESTS
            .iter()
            .flat_map(|test| test.split(|c: char| !c.is_ascii_alphanumeric() && c != '_'));
        ensure!(words.any(|word| word == *name), "nobody follows {heading}");
    }
    Ok(())
}
