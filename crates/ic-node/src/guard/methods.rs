//! Who may call the program's JSON-RPC methods, and the method that tells a client what it is.

use std::net::IpAddr;
use std::sync::Arc;

use ic_guard::rules::Mode;
use ovsdb_raft::wire::extension::GUARD_2;
use ovsdb_server::program_methods::{MethodCall, MethodHandler};
use serde::{Deserialize, Serialize};

use super::{Caller, Guard};
use crate::view::{RECORD, json};

/// Returns an [`AccessReport`] about the database of the port.
pub const ACCESS: &str = "ovn_ic_db.access";

/// What a command has to know before it relies on its connection, or enforces the rules.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct AccessReport {
    pub caller: Caller,
    /// See [`Guard::members_without_guard`].
    pub members_without_guard: Vec<String>,
    /// Whether all members read the rules of [`ic_guard::rules::Rules::later_keys`].
    pub knows_later_rules: bool,
    /// See [`Guard::unlisted_member_sources`].
    pub unlisted_member_sources: Vec<IpAddr>,
}

impl Guard {
    /// Returns a handler that answers [`ACCESS`], and passes other calls on if the client may make them.
    pub(crate) fn protect(self: &Arc<Self>, handler: MethodHandler) -> MethodHandler {
        let guard = Arc::clone(self);
        Arc::new(move |call| {
            let caller = guard.caller(&guard.rules(), call.peer.as_deref());
            if call.method == ACCESS {
                return json(&AccessReport {
                    caller,
                    members_without_guard: guard.members_without_guard(),
                    knows_later_rules: guard.members_without(GUARD_2, false).is_empty(),
                    unlisted_member_sources: guard.unlisted_member_sources(),
                });
            }
            match (caller.filtered, caller.member) {
                (false, false) if caller.reader && guard.rules().mode() == Mode::Enforce => {
                    handler(&MethodCall {
                        may_write: false,
                        ..call.clone()
                    })
                }
                (false, _) => handler(call),
                // A command on one member records its event at all of them.
                (true, true) => handler(&MethodCall {
                    may_write: call.may_write && call.method == RECORD,
                    ..call.clone()
                }),
                // The view and the events name the withheld routes of all zones.
                (true, false) => Err(format!(
                    "not allowed: the guard answers only operators, readers and members, and {} is none of them; run the command on the server's host, or add this host with `ovn-ic-db guard reader` or `ovn-ic-db guard operator`",
                    call.host
                )),
            }
        })
    }
}
