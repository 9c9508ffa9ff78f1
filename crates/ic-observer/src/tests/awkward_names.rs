//! Checks that the commands of remedies mean the names in the rows, whatever characters these have.
//!
//! Each set-up runs with plain and with awkward names. `bash` splits the printed commands, and their arguments are read
//! as each tool reads them. Apart from the names, the calls must be the same.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::{Arc, LazyLock};

use ic_guard::rules::{Hosts, Rules, ZoneRule, typed, zone_key};
use ic_paths::analysis::Analysis;
use ic_rows::row::Row;
use ic_rows::testing::rows::changes;
use ic_view::unseen;
use ic_view::view::{Finding, Refusal, RefusalKind};
use ovsdb_util::text::line;
use proptest::prelude::*;
use serde_json::Value;

use crate::observer::Observer;
use crate::reports::guard::GuardReport;
use crate::reports::member::MemberReport;

/// A zone without a port, which the scripts of rows lack.
const WITHOUT_PORT: &str =
    "new\njoin az1 41 10.16.0.1/16\nzone az2\ngateway az2 gw2 192.168.71.42\nfindings";

/// Stands in for all programs. It waits for its input, so that the calls of a pipeline do not mix, and fails, so that
/// alternatives run too.
const RECORDER: &str = r#"PATH=/nonexistent
exec 3>&1 >/dev/null
command_not_found_handle() { while read -r; do :; done; printf '%s\0' "$@" END >&3; echo row; return 1; }
"#;

/// A program and its arguments.
type Call = Vec<String>;

/// What is put before and after each name. Marks separate it from the name, so that it can be found again.
#[derive(Debug)]
struct Affixes(String, String);

impl Affixes {
    fn plain() -> Affixes {
        Affixes("P".to_owned(), "S".to_owned())
    }

    fn name(&self, name: &str) -> String {
        format!("{}Qq{name}Zz{}", self.0, self.1)
    }

    /// Renames each part, as the names of ports consist of those of switches and zones.
    fn rename(&self, name: &mut String) {
        // Kube-OVN is recognized by the UUIDs of its chassis.
        if !name.is_empty() && !name.ends_with("-000000000000") {
            *name = Vec::from_iter(name.split('-').map(|it| self.name(it))).join("-");
        }
    }

    fn rename_row(&self, row: &mut Row) {
        let names: Vec<&mut String> = match row {
            Row::Switch { name, .. } | Row::Zone { name } => vec![name],
            Row::PortRequest { name, chassis, .. } => vec![name, chassis],
            Row::Gateway { chassis, host, .. } => vec![chassis, host],
            Row::Datapath { switch, .. } | Row::Route { switch, .. } => vec![switch],
            Row::Port {
                name,
                switch,
                gateway,
                router,
                ..
            } => [name, switch, router].into_iter().chain(gateway).collect(),
            Row::HealthCheck { source, target, .. } => vec![source, target],
            _ => Vec::new(),
        };
        names.into_iter().for_each(|it| self.rename(it));
    }

    /// Returns an argument as it would be with plain names, or `_` if it has no name.
    fn restore(&self, argument: &str) -> String {
        if !argument.contains("Qq") {
            return "_".to_owned();
        }
        // The name of a new router port is the remedy's own choice.
        let affix = |text: &str| {
            if argument.starts_with("lrp-") {
                text.replace('\n', "\\n")
            } else {
                text.to_owned()
            }
        };
        argument
            .replace(&format!("{}Qq", affix(&self.0)), "PQq")
            .replace(&format!("Zz{}", affix(&self.1)), "ZzS")
    }

    /// Returns the calls with names that the commands make, as they would be with plain names.
    fn calls(&self, lines: BTreeSet<String>) -> BTreeSet<Call> {
        let printed = lines.iter().filter(|it| it.contains("Qq"));
        let script: String = printed.map(|it| format!("{}\n", line(it))).collect();
        let output = Command::new("bash")
            .args(["-c", &format!("{RECORDER}{script}")])
            .stdin(Stdio::null())
            .output()
            .expect("bash");
        assert_eq!(String::from_utf8_lossy(&output.stderr), "", "{script}");
        let output = String::from_utf8(output.stdout).expect("UTF-8");
        let calls = output.split_terminator("\0END\0").map(|call| {
            let words: Vec<&str> = call.split('\0').collect();
            let arguments = meaning(&words).into_iter().map(|it| self.restore(&it));
            Vec::from_iter([words[0].to_owned()].into_iter().chain(arguments))
        });
        calls.collect()
    }
}

/// Returns the arguments of a call as its program understands them.
fn meaning(call: &[&str]) -> Vec<String> {
    let words = call[1..].iter().copied();
    match call {
        ["ovn-ic-db", ..] => own_meaning(&call[1..]),
        ["ovsdb-client", .., transaction] => {
            let transaction: Value = serde_json::from_str(transaction).expect("JSON");
            let names = [
                &transaction[1]["row"]["name"],
                &transaction[1]["where"][0][2],
            ];
            Vec::from_iter(names.iter().filter_map(|it| it.as_str()).map(str::to_owned))
        }
        ["kubectl", .., "--field-selector", selector, "-o", "name"] => {
            vec![selected_node(selector)]
        }
        _ => words
            .map(|it| column_value(it).unwrap_or_else(|| it.to_owned()))
            .collect(),
    }
}

/// Reads the value of a field selector like Kubernetes, for which a comma begins another condition.
fn selected_node(selector: &str) -> String {
    let value = selector.strip_prefix("spec.nodeName=").expect("a node");
    let (mut characters, mut node) = (value.chars(), String::new());
    while let Some(character) = characters.next() {
        match character {
            '\\' => node.extend(characters.next().filter(|next| r"\,=".contains(*next))),
            ',' | '=' => break,
            _ => node.push(character),
        }
    }
    node
}

/// Reads `COLUMN=VALUE` like OVN's tools, which end a value without quotes at some characters.
fn column_value(word: &str) -> Option<String> {
    let (column, value) = word.split_once('=')?;
    if ![
        "name",
        "chassis_name",
        "transit_switch",
        "external_ids:lr-id",
    ]
    .contains(&column)
    {
        return None;
    }
    let bare = || {
        value
            .split([':', '=', ',', '[', ']', '{', '}', '!', '<', '>', ' ', '"'])
            .next()
    };
    serde_json::from_str(value)
        .ok()
        .or_else(|| bare().map(str::to_owned))
}

/// Returns the names that `ovn-ic-db` finds in its arguments. It knows the zones of all set-ups but `unknown`.
fn own_meaning(words: &[&str]) -> Vec<String> {
    let end = words
        .iter()
        .position(|it| *it == "--")
        .unwrap_or(words.len());
    let named = words.iter().enumerate().filter(|(_, it)| it.contains("Qq"));
    // Flags can precede or follow the other arguments.
    let (flags, others): (Vec<_>, Vec<_>) = named.partition(|(_, it)| it.starts_with("--add-"));
    let read = others
        .into_iter()
        .chain(flags)
        .map(|(place, word)| match word.split_once('=') {
            Some(("--add-certificate", name)) => typed::common_name(name),
            Some(("--add-switches", name)) if !name.contains([',', '*', '?']) => typed::name(name),
            _ if place < end && word.starts_with('-') => Err(format!("{word} is a wrong flag")),
            _ if word.contains("unknown") => typed::name(word),
            _ => Ok((*word).to_owned()),
        });
    let mut names: Vec<String> = read.map(|it| it.expect("a valid argument")).collect();
    names.insert(0, format!("Qq {}", words[0]));
    names
}

fn read(file: &str) -> String {
    fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join(file)).expect("test data")
}

fn lines(findings: Vec<Finding>) -> BTreeSet<String> {
    let commands = findings.into_iter().flat_map(|it| it.commands);
    commands.map(|it| it.line).collect()
}

fn of_rows(affixes: &Affixes) -> BTreeSet<Call> {
    let scripts =
        ["mistakes", "newer_tables"].map(|it| read(&format!("../ic-paths/testdata/{it}.txt")));
    let (mut analysis, mut findings) = (Analysis::default(), Vec::new());
    for line in scripts
        .iter()
        .flat_map(|it| it.lines())
        .chain(WITHOUT_PORT.lines())
    {
        let mut rows = match line.split(' ').next() {
            Some("" | "#" | "trace" | "zones" | "switches") => continue,
            Some("findings") => {
                findings.extend(
                    analysis
                        .issues()
                        .iter()
                        .map(|it| it.clone().into_finding(0)),
                );
                continue;
            }
            Some("new") => {
                analysis = Analysis::default();
                changes("switch ts 169.254.100.0/24\ndatapath ts 1")
            }
            _ => changes(line),
        };
        for row in rows.iter_mut().filter_map(|it| it.1.as_mut()) {
            affixes.rename_row(row);
        }
        analysis.apply(rows);
    }
    let (mut lines, zone) = (lines(findings), affixes.name("az1"));
    lines.insert(unseen::ping("gw", Some(&zone)).line);
    lines.insert(unseen::zone_check(&["trace", &zone, &zone]).line);
    affixes.calls(lines)
}

fn of_scripts(affixes: &Affixes) -> BTreeSet<Call> {
    // In a script, white space separates the words, and `$` is a counter.
    let is_special = |c: char| c.is_whitespace() || c == '$';
    let prefix = affixes.0.replace(is_special, "");
    let affixes = Affixes(format!("{prefix}."), "S".to_owned());
    let scripts = read("testdata/named_commands.txt");
    let scripts = scripts.replace(" az", &format!(" {}Qqaz", affixes.0));
    let findings = scripts
        .split("\n\n")
        .flat_map(|it| super::script::run(it).1);
    affixes.calls(lines(findings.collect()))
}

fn of_guard(affixes: &Affixes) -> BTreeSet<Call> {
    affixes.calls(&guard_lines(affixes, true) | &guard_lines(affixes, false))
}

fn guard_lines(affixes: &Affixes, enforced: bool) -> BTreeSet<String> {
    let mode = if enforced { "enforce" } else { "report" };
    let [own, other, unknown, certificate, switch, broken] =
        ["own", "other", "unknown", "cn", "ts", "broken"].map(|it| affixes.name(it));
    let by_certificate = ZoneRule {
        hosts: Hosts {
            certificates: vec!["old".to_owned()],
            ..Hosts::default()
        },
        ..ZoneRule::default()
    };
    let rules = Arc::new(Rules::parse([
        ("guard.mode".to_owned(), mode.to_owned()),
        (zone_key(&own), "from=10.0.1.0/24".to_owned()),
        (zone_key(&other), by_certificate.to_value()),
        (zone_key(&broken), "from=x".to_owned()),
        (format!("guard.{broken}"), "x".to_owned()),
    ]));
    let refusal = |host: &str, owner: Option<&String>| Refusal {
        kind: RefusalKind::Write,
        host: host.to_owned(),
        zones: Vec::from_iter(host.starts_with("10.0.1.").then(|| own.clone())),
        certificate: Some(certificate.clone()),
        owner: owner.cloned(),
        what: format!("insert Transit_Switch {switch}"),
        enforced,
        count: 2,
        ..Refusal::default()
    };
    // Without evidence, these get commands only from a guard that reports.
    let mut refusals = vec![
        refusal("10.0.1.2", Some(&other)),
        refusal("10.0.2.2", Some(&own)),
    ];
    if enforced {
        refusals.extend([
            refusal("10.0.1.1", Some(&unknown)),
            refusal("10.0.1.3", None),
            refusal("10.0.2.1", Some(&unknown)),
        ]);
    }
    let mut observer = Observer::new("a".to_owned());
    observer.set_rules(0, [Arc::clone(&rules), rules]);
    let report = MemberReport {
        host: "a".to_owned(),
        guard: GuardReport {
            refusals,
            ..GuardReport::default()
        },
        ..MemberReport::default()
    };
    observer.report(0, report);
    observer.tick(0);
    let view = observer.view(0);
    lines([view.findings, view.pending].concat())
}

const SET_UPS: [fn(&Affixes) -> BTreeSet<Call>; 3] = [of_rows, of_scripts, of_guard];

static PLAIN: LazyLock<[BTreeSet<Call>; 3]> =
    LazyLock::new(|| SET_UPS.map(|it| it(&Affixes::plain())));

/// Checks that the names lead to no other calls than plain ones. Returns whether each set-up has kept all its calls.
fn check(affixes: &Affixes) -> [bool; 3] {
    [0, 1, 2].map(|number| {
        let (calls, plain) = (SET_UPS[number](affixes), &PLAIN[number]);
        let wrong: Vec<_> = calls.difference(plain).collect();
        assert!(wrong.is_empty(), "{affixes:?}: {wrong:#?}");
        calls.len() == plain.len()
    })
}

#[test]
fn only_names_that_no_flag_expresses_lose_their_commands() {
    assert!(PLAIN.iter().all(|it| it.len() >= 5), "{PLAIN:#?}");
    let affixes = |before: &str, after: &str| Affixes(before.to_owned(), after.to_owned());
    assert_eq!(check(&affixes("a 'b\" $(c)\\", " ü")), [true; 3]);
    assert_eq!(check(&affixes("\u{200b}", "\n")), [true, true, false]);
    assert_eq!(check(&affixes("a", ",")), [true, true, false]);
    assert_eq!(check(&affixes("-", "a")), [true; 3]);
}

proptest! {
    #![proptest_config(ProptestConfig { max_shrink_iters: 8, ..ProptestConfig::with_cases(4) })]

    #[test]
    fn commands_mean_the_names_in_the_rows(
        before in "[-a '\"“\\\\$`;#*?,:=%{(&\t\n\u{200b}\u{202e}ü]{1,5}",
        after in "[-a '\"”\\\\$`;#*?,:=%})&\t\n\u{200b}\u{202e}ü]{1,5}",
    ) {
        check(&Affixes(before, after));
    }
}
