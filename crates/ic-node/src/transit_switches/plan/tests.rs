use super::*;

fn switch(name: &str, ids: &[(&str, &str)]) -> TransitSwitch {
    TransitSwitch {
        uuid: "6f6ce6a8-2f9c-4a4a-a4f8-8d3a4b3f0d10".into(),
        name: name.into(),
        external_ids: ids
            .iter()
            .map(|(key, value)| ((*key).into(), (*value).into()))
            .collect(),
    }
}

fn generated(name: &str) -> TransitSwitch {
    switch(name, &[("subnet", "s"), ("vendor", "kube-ovn")])
}

fn number(count: u32) -> DesiredSwitches {
    DesiredSwitches::Number {
        count,
        families: Families::V4,
    }
}

fn one(explicit: bool) -> DesiredSwitches {
    DesiredSwitches::One {
        name: "ts".into(),
        subnet: "169.254.100.0/24".into(),
        explicit,
    }
}

#[test]
fn subnets_are_numbered_by_family() {
    assert_eq!(Families::V4.subnet(0), "169.254.100.0/24");
    assert_eq!(Families::V6.subnet(0), "fe80:a9fe:64::/112");
    assert_eq!(Families::V4.subnet(MAX_SWITCHES - 1), "169.254.255.0/24");
    assert_eq!(
        Families::Dual.subnet(1),
        "169.254.101.0/24,fe80:a9fe:65::/112"
    );
}

#[test]
fn plan_has_one_log_line_per_change() {
    let foreign = switch("ts2", &[]);
    type Case = (DesiredSwitches, Vec<TransitSwitch>, &'static [&'static str]);
    let cases: [Case; 12] = [
        (DesiredSwitches::Nothing, vec![], &[]),
        (
            one(false),
            vec![],
            &[r#"created transit switch "ts", subnet 169.254.100.0/24"#],
        ),
        (one(false), vec![generated("ts")], &[]),
        (
            one(true),
            vec![generated("ts")],
            &[r#"set the subnet of transit switch "ts" to 169.254.100.0/24"#],
        ),
        (
            one(true),
            vec![switch("ts", &[("subnet", "169.254.100.0/24")])],
            &[],
        ),
        (
            number(2),
            vec![],
            &[
                r#"created transit switch "ts", subnet 169.254.100.0/24"#,
                r#"created transit switch "ts1", subnet 169.254.101.0/24"#,
            ],
        ),
        (number(2), vec![generated("ts"), generated("ts1")], &[]),
        (
            number(1),
            vec![
                generated("ts"),
                generated("ts1"),
                generated("ts10"),
                generated("ts2"),
            ],
            &[
                r#"deleted transit switch "ts10""#,
                r#"deleted transit switch "ts2""#,
                r#"deleted transit switch "ts1""#,
            ],
        ),
        (
            number(0),
            vec![generated("ts")],
            &[r#"deleted transit switch "ts""#],
        ),
        // Rows without a mark and names without a number are not changed.
        (
            number(1),
            vec![
                generated("ts"),
                foreign.clone(),
                generated("ts01"),
                generated("mine"),
            ],
            &[],
        ),
        (
            number(3),
            vec![generated("ts"), generated("ts1"), foreign],
            &[],
        ),
        (
            number(1),
            vec![switch("ts", &[("vendor", "kube-ovn")])],
            &[r#"set the subnet of transit switch "ts" to 169.254.100.0/24"#],
        ),
    ];
    for (wanted, present, log_lines) in cases {
        let plan = plan(&wanted, &present, 0);
        assert_eq!(plan.log_lines, log_lines, "{wanted:?} {present:?}");
        assert_eq!(
            plan.operations.len(),
            2 * log_lines.len(),
            "each change has a wait"
        );
    }
}

#[test]
fn only_generated_switches_that_stay_are_marked() {
    let of = |name: &str, subnet: &str| switch(name, &[("subnet", subnet)]);
    let marked = |wanted: &DesiredSwitches, switch: TransitSwitch| {
        let plan = plan_marks(wanted, &[switch]);
        assert_eq!(
            plan.operations.len(),
            2 * plan.log_lines.len(),
            "each change has a wait"
        );
        !plan.log_lines.is_empty()
    };
    for generated in [
        of("ts", "169.254.100.0/24"),
        of("ts1", "fe80:a9fe:65::/112"),
        of("ts2", "169.254.102.0/24,fe80:a9fe:66::/112"),
    ] {
        for wanted in [one(false), number(3), DesiredSwitches::Nothing] {
            assert!(
                marked(&wanted, generated.clone()),
                "{wanted:?} {generated:?}"
            );
        }
        assert!(
            !marked(&number(0), generated.clone()),
            "it would be deleted"
        );
    }
    assert!(!marked(&number(1), of("ts1", "169.254.101.0/24")));
    let foreign = [("subnet", "169.254.100.0/24"), ("vendor", "other")];
    for own in [
        switch("ts", &[]),
        of("ts", "10.0.0.0/24"),
        of("ts1", "169.254.100.0/24"),
        of("mine", "169.254.100.0/24"),
        switch("ts", &foreign),
        generated("ts"),
    ] {
        assert!(!marked(&one(true), own.clone()), "{own:?}");
    }
}

#[test]
fn special_characters_in_names_are_escaped() {
    let wanted = DesiredSwitches::One {
        name: "a\"b\\\n".into(),
        subnet: "s".into(),
        explicit: true,
    };
    for present in [vec![], vec![switch("a\"b\\\n", &[("\"", "\\")])]] {
        let params = plan(&wanted, &present, 0).params();
        let document = ovsdb::json::Document::parse(params.as_bytes()).expect("JSON");
        assert_eq!(document.root().len(), 3, "{params}");
    }
}
