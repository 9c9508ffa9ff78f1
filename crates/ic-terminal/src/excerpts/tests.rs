//! Compares the screens of excerpts with those of whole views, both as a command receives them.

use ic_view::examples;
use ic_view::view::{Connection, FindingKind, GuardedZone, RuleHosts, Selection, ShownRule};

use super::*;
use crate::{doctor, members, status};

fn json(view: &View) -> String {
    serde_json::to_string(view).expect("JSON")
}

fn received(view: &View) -> View {
    serde_json::from_str(&json(view)).expect("a view")
}

fn doctor_screen(view: &View) -> String {
    let mut checks = unseen::checks(view);
    unseen::add_key_flags(&mut checks, view.guard.as_ref(), &view.zones);
    doctor(view, &checks, true)
}

/// Returns a view in which each zone has a long name, gateways that need a sentence, and findings of all sorts. The
/// texts also name a zone and a gateway that are not their subjects, and the verdict names the last finding's switch.
fn troubled(count: usize) -> View {
    let name = |number: usize| format!("zone-with-a-name-that-is-too-long-for-a-list-{number:04}");
    let host = |number: usize| format!("שער-{number:04}");
    let switch =
        |number: usize| format!("switch-with-a-name-that-is-too-long-for-a-list-{number:04}");
    let mut view = examples::tunnels_down();
    let (model, finding) = (
        Arc::clone(&view.zones[0]),
        examples::findings().findings.remove(0),
    );
    let mut tunnels = Tunnels::clone(view.tunnels.as_deref().expect("tunnels"));
    tunnels.text = format!("All fail at {}.", host(count - 2)).into();
    for path in &mut tunnels.paths {
        path.note = format!("no answer from {}", host(count - 3)).into();
    }
    (view.zones, view.findings, tunnels.zones) = Default::default();
    for number in 0..count {
        let mut zone = Zone::clone(&model);
        (zone.name, zone.gateways[0].host) = (name(number), host(number));
        if number < 3 {
            zone.connection = Connection::Gone { since: 0 };
        }
        view.zones.push(Arc::new(zone));
        let mut finding = Finding {
            number: number + 1,
            what: format!("{} differs from {}", name(number), name(count - 1)).into(),
            evidence: format!("{} says so", host(count - 1 - number)).into(),
            remedy: format!("Repair {}.", switch(number)).into(),
            subjects: vec![
                Subject::Zone(name(number)),
                Subject::Zone(name(1)),
                Subject::Switch(switch(number)),
            ],
            ..finding.clone()
        };
        if number == count - 1 {
            finding.subjects.push(Subject::Member(view.server.clone()));
        }
        view.findings.push(finding.clone());
        finding.number = 0;
        view.pending.push(finding.clone());
        view.accepted.push(Acceptance {
            key: finding.key.clone(),
            finding: (number % 3 != 1).then_some(finding),
            ..Acceptance::default()
        });
        tunnels.zones.push(ZoneTunnels {
            zone: name(number),
            silent_publishers: vec![host(number)],
            other_gateways: vec![OtherGateway {
                gateway: format!("standby-{number}"),
                state: Reach::ALL[number % 3],
                note: "no answer".into(),
            }],
            ..ZoneTunnels::default()
        });
    }
    view.tunnels = Some(Arc::new(tunnels));
    view.verdict.text = format!("{} and {} fail.", switch(count - 1), name(count - 4)).into();
    view
}

fn views() -> Vec<(&'static str, View)> {
    let mut lost = examples::healthy();
    lost.zones.clear();
    let empty = lost.clone();
    lost.findings = troubled(30).findings;
    lost.findings[25].kind = FindingKind::StaleData;

    let mut with_keys = examples::healthy();
    let hosts = RuleHosts {
        certificates: vec!["az1".to_owned()],
        ..RuleHosts::default()
    };
    let zone = GuardedZone {
        name: with_keys.zones[0].name.clone(),
        rule: Some(ShownRule {
            hosts,
            ..ShownRule::default()
        }),
        ..GuardedZone::default()
    };
    with_keys.guard = Some(GuardView {
        zones: vec![Arc::new(zone)],
        ..GuardView::default()
    });
    assert!(doctor_screen(&with_keys).contains("ZONE_KEY"));

    let mut selected = examples::five_hundred();
    selected.selection = Some(Selection {
        switch: "ts".to_owned(),
        ..Selection::default()
    });

    let mut views = examples::all();
    views.extend([
        ("empty", empty),
        ("lost", lost),
        ("with-keys", with_keys),
        ("selected", selected),
    ]);
    views.extend([5, 8, 9, 20, 21, 60].map(|count| ("troubled", troubled(count))));
    views
}

#[test]
fn excerpt_gives_the_screen_of_the_whole_view() {
    for (name, view) in views() {
        let whole = received(&view);
        assert_eq!(
            status(&received(&for_status(&view))),
            status(&whole),
            "{name}"
        );
        assert_eq!(
            doctor_screen(&received(&for_doctor(&view))),
            doctor_screen(&whole),
            "{name}"
        );
        assert_eq!(members(&received(&view.brief())), members(&whole), "{name}");
    }
}

#[test]
fn excerpt_has_what_the_choice_of_a_server_needs() {
    let about_members = |view: &View| {
        let lists = [&view.findings, &view.pending].map(|findings| findings.iter().collect());
        let lists: [Vec<&Finding>; 2] = lists;
        let lists = lists
            .into_iter()
            .chain([view.accepted_findings().collect()]);
        Vec::from_iter(lists.map(|findings| {
            let findings = findings
                .into_iter()
                .filter(|finding| finding.is_about_member());
            Vec::from_iter(findings.map(|finding| finding.kind))
        }))
    };
    for (name, view) in views() {
        for part in [
            view.brief(),
            view.names(),
            for_status(&view),
            for_doctor(&view),
        ] {
            assert_eq!(part.totals(), view.totals(), "{name}");
            assert_eq!(about_members(&part), about_members(&view), "{name}");
            assert_eq!(
                (&part.members, &part.databases),
                (&view.members, &view.databases),
                "{name}"
            );
        }
    }
}

#[test]
fn excerpts_for_the_choice_and_for_status_do_not_grow_with_the_zones() {
    let [small, large] = [100, 1000].map(troubled);
    for excerpt in [View::brief, for_status] {
        let [small, large] = [&small, &large].map(|view| json(&excerpt(view)).len());
        // One listed zone has the numbers of all findings.
        assert!(large < small + 900 * 5, "{small}, {large}");
    }
}
