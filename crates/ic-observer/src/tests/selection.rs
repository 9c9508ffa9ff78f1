//! Tests of the view of one transit switch.

use ic_rows::testing::rows::changes;
use ic_view::view::{Timestamp, View};

use crate::observer::Observer;
use crate::reports::member::Commit;

/// A time after the delay of all findings about rows.
const LATER: Timestamp = 40_000;

/// Returns an observer of red in az1 and az2, and of two other tenants in az2 and az3 whose ports in az2 are unbound.
fn observe(more: &str) -> Observer {
    let mut rows = String::new();
    for zone in 1..=3 {
        rows += &format!("zone az{zone}\ngateway az{zone} az{zone}-gw 192.0.2.{zone}\n");
    }
    rows += "tenant red az1 1 10.0.1.1/24\ntenant red az2 2 10.0.2.1/24\n";
    for (name, net) in [("blue", 7), ("green", 8)] {
        rows += &format!(
            "tenant {name} az2 2 10.{net}.2.1/24 none\ntenant {name} az3 3 10.{net}.3.1/24\n"
        );
    }
    let (mut observer, rows) = (Observer::new("s".to_owned()), changes(&(rows + more)));
    observer.commit(Commit {
        time: 1,
        origin: None,
        rows,
    });
    observer.tick(1);
    observer.tick(LATER);
    observer
}

fn keys(view: &View) -> Vec<&str> {
    view.findings
        .iter()
        .map(|finding| finding.key.as_str())
        .collect()
}

#[test]
fn view_of_a_switch_has_nothing_of_other_tenants() {
    let mut observer = observe("");
    let whole = observer.view(LATER);
    assert_eq!(keys(&whole), ["unbound-az2"]);
    for (switch, zones, findings, others) in [
        ("red", ["az1", "az2"], 0, ["blue", "green", "10.7."]),
        ("green", ["az2", "az3"], 1, ["blue", "\"red", "10.0."]),
    ] {
        let view = observer.switch(LATER, switch);
        assert_eq!(
            Vec::from_iter(view.zones.iter().map(|zone| &zone.name)),
            zones
        );
        assert!(
            view.zones
                .iter()
                .all(|zone| (zone.ports.len(), zone.subnet_count) == (1, 1))
        );
        assert_eq!(view.findings.len(), findings);
        assert_eq!(
            view.selection.as_ref().map(|it| it.other_findings),
            Some(1 - findings)
        );
        let json = serde_json::to_string(&view).expect("JSON");
        assert!(others.iter().all(|other| !json.contains(other)), "{json}");
    }
    let (all, green) = (
        &whole.findings[0],
        &observer.switch(LATER, "green").findings[0],
    );
    assert_eq!(
        (&all.key, all.number, &all.fingerprint),
        (&green.key, green.number, &green.fingerprint)
    );
}

#[test]
fn finding_about_a_whole_zone_is_kept_for_each_of_its_switches() {
    let mut observer = observe("gateway az1 spare 192.0.2.1x");
    assert_eq!(
        keys(&observer.switch(LATER, "red")),
        ["invalid-address-az1"]
    );
    assert_eq!(keys(&observer.switch(LATER, "blue")), ["unbound-az2"]);
}

#[test]
fn subnets_beyond_the_summary_of_a_zone_are_found() {
    let routes = (0..30).map(|net| format!("route az2 red 10.1.{net}.1/24 169.254.100.2\n"));
    let view = observe(&routes.collect::<String>()).switch(LATER, "green");
    assert_eq!(view.zones[0].subnets[0].network, "10.8.2.0/24");
}
