//! Damaged database files: `ovn-ic-db repair`, and the messages that the server and `status` show about them.
//!
//! A repair keeps the records before the damage, and saves the whole file under another name. Records after the damage
//! may have been acknowledged, so a server never drops them on its own.

mod cut;
mod failed_start;
pub mod pending_hold;

use std::path::{Path, PathBuf};

use ovsdb_util::text::shell_word;

use crate::inspection::{Recovered, readable_log};
use crate::local_file::is_clustered;

pub use cut::{Repaired, cut, cut_member_file, cut_standalone_file, replace_tail_by_mark};
pub use failed_start::{describe_failed_start, note_start};

/// What a repair does, for messages.
pub const EFFECT: &str = "keeps all before the damage, and a copy of the whole file";

/// Returns the command that repairs a file.
pub fn command_for(file: &Path) -> String {
    format!("ovn-ic-db repair {}", shell_word(file))
}

/// Returns a warning if a member's file has usable entries after its damage, which a repair drops. Blocks.
pub fn dropped_entries(file: &Path, recovered: &Recovered) -> Option<String> {
    let usable = recovered.file.member.as_ref()?.entries.last().index;
    let kept = readable_log(file).ok()?.0.entries.last().index;
    (kept < usable).then(|| {
        format!(
            "a repair drops the entries {} to {usable} after the damage, unless another member has them; check the other \
             nodes first, and only if none has them or a quorum, stop all servers: `ovn-ic-db cluster recover --yes {}` keeps them",
            kept + 1,
            shell_word(file)
        )
    })
}

/// Returns what to do about a file with readable records, if its server cannot ask other members.
pub fn advice(file: &Path) -> String {
    if is_clustered(file) {
        // The readable part does not tell: the entries that add other members may be among the lost ones.
        format!(
            "if its cluster has other members, start it with NODE_IPS and LOCAL_IP, and it gets the data from them; check \
             the other nodes first, and only if it is the only member, `ovn-ic-db cluster recover --yes {}` {EFFECT}",
            shell_word(file)
        )
    } else {
        format!("`{}` {EFFECT}", command_for(file))
    }
}

/// Returns the path of the empty file that requests a repair. It is a file so that the command works whether or not the
/// server runs. The offset keeps it from applying to later damage.
pub fn request_path(file: &Path, offset: u64) -> PathBuf {
    let mut name = ovsdb_file::resolve(file).into_os_string();
    name.push(format!(".repair-{offset}"));
    name.into()
}
