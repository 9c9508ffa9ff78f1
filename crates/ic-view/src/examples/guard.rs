//! Three zones and a guard that withholds routes and refuses hosts.

use std::sync::Arc;

use super::build::{NOW, at};
use super::healthy::healthy;
use crate::view::{
    GuardMode, GuardView, GuardedZone, Refusal, RefusalKind, View, WithheldReason, WithheldRoute,
};

/// Returns a view with a guard in this mode.
pub fn guarded(mode: GuardMode) -> View {
    let routes = [("10.40.0.0/16", None), ("fd00:10:16::/112", Some("az1"))];
    let routes = routes.map(|(network, owner)| WithheldRoute {
        network: network.to_owned(),
        reason: WithheldReason::NotAllowed,
        owner: owner.map(str::to_owned),
    });
    let zone = GuardedZone {
        name: "az2".to_owned(),
        routes: 2,
        withheld_count: routes.len(),
        withheld: routes.into(),
        withheld_since: Some(at("18T13:38:32")),
        ..GuardedZone::default()
    };
    let refusals = [
        (RefusalKind::Connection, "192.0.2.31", "", 700_000),
        (
            RefusalKind::Raft,
            "2001:db8:85a3:1a00:1319:8a2e:370:7348",
            "",
            37_000,
        ),
        (
            RefusalKind::Write,
            "192.168.72.10",
            "delete Gateway az1-worker1 of zone az1",
            0,
        ),
    ];
    let refusals = refusals.map(|(kind, host, what, age)| Refusal {
        kind,
        host: host.to_owned(),
        what: what.to_owned(),
        enforced: mode == GuardMode::Enforce,
        count: 1_200,
        first: at("18T13:38:32"),
        last: NOW - age,
        ..Refusal::default()
    });
    View {
        guard: Some(GuardView {
            mode,
            zones: vec![Arc::new(zone)],
            refusals: refusals.into(),
            ..GuardView::default()
        }),
        ..healthy()
    }
}
