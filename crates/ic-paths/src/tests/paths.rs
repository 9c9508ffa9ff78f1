//! Runs the scripts in `testdata`, which contain rows and the expected findings and traces. `UPDATE_EXPECT=1` records
//! the output.
//!
//! A line is a row (see `ic_rows::testing::rows`), a comment, `new` for empty databases with the switch `ts`, `findings`, or
//! `trace FROM TO [SWITCH]`. Indented lines are the output of the line before them.

use std::path::Path;

use ic_rows::row::Row;
use ic_rows::testing::rows::id;

use super::{analysis, changes, describe, request};
use crate::analysis::Analysis;

fn output(analysis: &mut Analysis, line: &str) -> String {
    match line.split(' ').collect::<Vec<_>>()[..] {
        ["findings"] => {
            let issues: String = analysis.issues().iter().map(describe).collect();
            format!("{issues}paths: {:?}", analysis.reach())
        }
        ["trace", from, to, ref switch @ ..] => match analysis
            .traces(0, &request(from, to, switch.first().copied()))
        {
            Ok(routers) => {
                let trace = routers.combined();
                let screen = anstream::adapter::strip_str(&ic_terminal::trace(&trace)).to_string();
                let screen = format!("{:?}: {screen}", trace.answer);
                // The checks are alike in most traces.
                if line.contains("10.16.0.2 10.17.0.2") {
                    screen
                } else {
                    screen
                        .split("\nIf packets are lost")
                        .next()
                        .unwrap_or_default()
                        .to_owned()
                }
            }
            Err(why) => format!("invalid: {why}"),
        },
        ["new"] => {
            *analysis = self::analysis("switch ts 169.254.100.0/24\ndatapath ts 1");
            String::new()
        }
        ["#", ..] => String::new(),
        _ => {
            analysis.apply(changes(line));
            String::new()
        }
    }
}

#[test]
fn transit_router_and_requested_ports_need_no_gateway() {
    let mut analysis = analysis(
        "switch ts\ndatapath ts 1\nrouter tr\njoin az1 41 10.16.0.1/16\njoin az2 42 10.17.0.1/16",
    );
    let request = |name: &str, networks: &str| Row::PortRequest {
        name: name.to_owned(),
        chassis: String::new(),
        networks: networks.to_owned(),
        router: None,
    };
    let datapath = Row::Datapath {
        switch: String::new(),
        key: 2,
        is_router: true,
        owner: Some(id("router tr")),
    };
    analysis.apply(changes(
        "port az1 tr 100.65.0.5\nplain-port az2 ts 192.0.2.9 none other",
    ));
    let rows = [
        datapath,
        request("tr-az1", "100.65.0.1/30"),
        request("lsp-ts-az2other", ""),
    ];
    analysis.apply((1..).zip(rows.map(Some)));
    assert_eq!(output(&mut analysis, "findings"), "paths: All");
    let ports = analysis.zone("az1").expect("a zone").ports;
    assert_eq!(ports[0].addresses, ["100.65.0.5", "100.65.0.1"]);
}

#[test]
fn set_ups_are_as_expected() {
    for name in ["healthy", "mistakes", "newer_tables", "tenants"] {
        let path = Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("testdata/{name}.txt"));
        let expected = std::fs::read_to_string(&path).expect("a script");
        let mut analysis = Analysis::default();
        let mut found = String::new();
        for line in expected.lines().filter(|line| !line.starts_with(' ')) {
            found += &format!("{line}\n");
            for line in output(&mut analysis, line)
                .lines()
                .filter(|line| !line.is_empty())
            {
                found += &format!("  {line}\n");
            }
        }
        expect_test::expect_file![path].assert_eq(&found);
    }
}
