//! Tests with more tenants than a trace lists.

use ic_view::view::{Answer, Trace};

use super::{analysis, request};
use crate::analysis::Analysis;

/// Returns three zones whose tenants all have the same addresses. That with the number `dead` has no gateway in az2.
fn tenants(count: usize, dead: Option<usize>) -> Analysis {
    let mut rows = String::new();
    for zone in 1..=3 {
        rows += &format!("zone az{zone}\ngateway az{zone} az{zone}-gw 192.0.2.{zone}\n");
        for tenant in 0..count {
            let gateway = if (zone, Some(tenant)) == (2, dead) {
                "none"
            } else {
                ""
            };
            rows += &format!("tenant t{tenant} az{zone} {zone} 10.0.{zone}.1/24 {gateway}\n");
        }
    }
    analysis(&(rows + "tenant alone az2 2 10.9.0.1/24"))
}

fn trace(analysis: &mut Analysis, from: &str, to: &str, switch: Option<&str>) -> Trace {
    let routers = analysis.traces(0, &request(from, to, switch));
    routers.expect("a trace").combined()
}

#[test]
fn each_of_many_tenants_is_judged_and_the_dead_one_is_listed() {
    let sound = trace(&mut tenants(40, None), "10.0.1.5", "10.0.2.5", None);
    assert_eq!(
        (sound.answer, sound.routers.len(), sound.router_count),
        (Answer::Path, 8, 40)
    );
    for dead in [0, 17, 39] {
        let (mut analysis, name) = (tenants(40, Some(dead)), format!("t{dead}"));
        for (from, to) in [
            ("10.0.1.5", "10.0.2.5"),
            ("az1", "10.0.2.5"),
            ("10.0.2.5", "az3"),
            ("169.254.100.1", "169.254.100.2"),
        ] {
            let all = trace(&mut analysis, from, to, None);
            assert_eq!(
                (all.answer, all.routers.len()),
                (Answer::Unknown, 8),
                "{from} {to}"
            );
            let broken = all
                .routers
                .iter()
                .filter(|router| router.answer == Answer::NoPath);
            assert_eq!(Vec::from_iter(broken.map(|router| &router.switch)), [&name]);
            assert_eq!(
                trace(&mut analysis, from, to, Some(&name)).answer,
                Answer::NoPath
            );
            assert_eq!(
                trace(&mut analysis, from, to, Some("t5")).answer,
                Answer::Path
            );
        }
        assert_eq!(
            trace(&mut analysis, "10.0.1.5", "10.0.3.5", None).answer,
            Answer::Path
        );
    }
}

#[test]
fn zones_count_the_subnets_of_the_tenants_that_both_have() {
    for (count, dead, answer, note) in [
        (40, None, Answer::Path, "each of the 40 subnets"),
        (40, Some(39), Answer::NoPath, "39 of 40 subnets"),
        (1200, Some(999), Answer::NoPath, "1199 of 1200 subnets"),
    ] {
        let trace = trace(&mut tenants(count, dead), "az1", "az2", None);
        let notes = trace.ways[0]
            .notes
            .iter()
            .map(ToString::to_string)
            .collect::<String>();
        assert!(
            trace.answer == answer && notes.contains(note),
            "{}: {notes}",
            trace.text
        );
    }
}

#[test]
fn work_grows_no_faster_than_the_number_of_tenants() {
    for (from, to) in [("10.0.1.5", "10.0.2.5"), ("az1", "az2")] {
        let [few, many] = [50, 500].map(|count| {
            let mut analysis = tenants(count, None);
            analysis.issues();
            let before = analysis.examined_rows();
            assert!(trace(&mut analysis, from, to, None).has_path);
            analysis.examined_rows() - before
        });
        assert!(many <= 11 * few, "{from} {to}: {few} and {many} rows");
    }
}

#[test]
fn tenant_with_a_dead_tunnel_stands_for_no_other() {
    let mut analysis = tenants(40, None);
    for (from, to) in [("10.0.1.5", "10.0.2.5"), ("az1", "az2")] {
        let mut request = request(from, to, None);
        request
            .dead_paths
            .insert(("lsp-t39-az2t39", "lsp-t39-az1t39"));
        let routers = analysis.traces(0, &request).expect("a trace");
        let mut switches = routers
            .traces
            .iter()
            .map(|(_, trace)| &trace.ways[0].legs[0].switch);
        assert!(switches.any(|switch| switch == "t39"), "{from} {to}");
    }
}
