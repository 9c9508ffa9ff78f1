//! Access control for the program's JSON-RPC methods, and the method that tells a client its access rights.

use std::sync::Arc;

use ic_guard::rules::Mode;
use ic_protocol::methods::{ACCESS, AccessReport, Caller, PORT_MTUS, PUBLISH, RECORD};
use ovsdb_server::program_methods::{MethodCall, MethodHandler};
use serde::Deserialize;

use super::Guard;
use crate::view::json;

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
                    unlisted_member_sources: guard.unlisted_member_sources(),
                });
            }
            if call.method == PUBLISH && guard.rules().mode() == Mode::Enforce {
                return check_publisher(&caller, call).and_then(|()| handler(call));
            }
            if call.method == PUBLISH
                && let Some(peer) = &call.peer
            {
                guard.report_publisher(peer);
            }
            // Gateways ask for these, and the rows show them the other gateways anyway.
            if call.method == PORT_MTUS && !caller.zones.is_empty() {
                return handler(call);
            }
            match (caller.filtered, caller.member) {
                (false, false) if caller.reader && guard.rules().mode() == Mode::Enforce => {
                    handler(&MethodCall {
                        may_write: false,
                        ..call.clone()
                    })
                }
                (false, _) => handler(call),
                // A command that runs on one member records its event on all members.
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

/// Checks that a client speaks only for its own zones. The observer then checks that the gateway is of that zone.
fn check_publisher(caller: &Caller, call: &MethodCall) -> Result<(), String> {
    #[derive(Deserialize)]
    struct Sender {
        zone: String,
    }
    let senders: Vec<Sender> = serde_json::from_str(&call.params)
        .map_err(|_| format!("{PUBLISH} request params must be [] or [a publication]"))?;
    if caller.operator
        || (!caller.zones.is_empty() && senders.iter().all(|it| caller.zones.contains(&it.zone)))
    {
        return Ok(());
    }
    Err(format!(
        "not allowed: the guard takes results only from the hosts of the gateway's zone, and {} is none of them; add it to the zone's rule with `ovn-ic-db guard zone`",
        call.host
    ))
}
