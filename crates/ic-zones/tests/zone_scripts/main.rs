//! Runs the scripts in `testdata/scripts`: rows and recorded traces go in, findings and answers come out.
//!
//! `testdata/traces` has outputs of the real `ovn-trace`: `ecmp-*` and `newer-flows` of OVN 25.03, `transit-*` and
//! `network-function` of 26.03, the others of 23.03.
//!
//! | Line | Meaning |
//! |---|---|
//! | `start` | the two healthy zones of `testdata/zones.txt` |
//! | `both LINE` | the line for each zone, with its own `{N}` and `{NET}`, and the other's `{M}` and `{FAR}` |
//! | `set`, `delete`, `northd` | see [`rows::Rows::change`] |
//! | `prints ZONE WORD FILE OLD>NEW...` | the output of `ovn-trace` if its arguments have the word; the last such line wins |
//! | `warns ZONE FILE` | its standard error |
//! | `read` | an earlier reading, for the commands that follow |
//! | `doctor`, `trace FROM TO` | with `pending` for new findings of the server, `only-az1`, `unreachable`, `no-tool`, `on-SWITCH` or `links` |

mod rows;

use std::collections::HashMap;
use std::{fs, io};

use ic_paths::TraceRequest;
use ic_paths::analysis::Analysis;
use ic_view::view::{Check, Command, View};
use ic_zones::{Evidence, Packet, TraceOutput};
use ovsdb_testkit::{Line, check_directory};

#[derive(Default)]
struct Script {
    rows: rows::Rows,
    /// The zone, the word and the output of each `prints`.
    outputs: Vec<[String; 3]>,
    warnings: HashMap<String, String>,
    earlier: Evidence,
}

fn read(file: &str) -> String {
    fs::read_to_string(format!("testdata/{file}")).expect(file)
}

fn command(command: &Command) -> String {
    format!("  {}$ {}", command.at, command.line)
}

fn check(check: &Check) -> String {
    format!("{}$ {}", check.at, check.line)
}

impl Script {
    fn run(&mut self, line: Line) -> Vec<String> {
        let recorded = |place| read(&format!("traces/{}", line.word(place)));
        match line.word(0) {
            "start" => {
                *self = Script::default();
                for line in read("zones.txt").lines().filter(|it| !it.starts_with('#')) {
                    self.run(Line(line));
                }
            }
            "both" => {
                for values in [["1", "2", "16", "17"], ["2", "1", "17", "16"]] {
                    let pairs = ["{N}", "{M}", "{NET}", "{FAR}"].into_iter().zip(values);
                    let rest = line.0.replacen("both ", "", 1);
                    self.run(Line(
                        &pairs.fold(rest, |it, (old, new)| it.replace(old, new)),
                    ));
                }
            }
            "prints" => {
                let pairs = line.0.split(' ').filter_map(|it| it.split_once('>'));
                let output = pairs.fold(recorded(3), |it, (old, new)| it.replace(old, new));
                self.outputs
                    .push([line.word(1).into(), line.word(2).into(), output]);
            }
            "warns" => drop(self.warnings.insert(line.word(1).into(), recorded(2))),
            "read" => self.earlier = self.rows.evidence(),
            "doctor" => return self.doctor(line),
            "trace" => return self.trace(line),
            _ => self.rows.change(line),
        }
        Vec::new()
    }

    fn inputs(&self, line: Line) -> (Analysis, Evidence) {
        let (mut analysis, mut evidence) = (Analysis::default(), self.rows.evidence());
        analysis.apply(self.rows.interconnection());
        analysis.set_northbound_unknown();
        evidence.ignore_changes_since(&self.earlier);
        if line.has("only-az1") {
            evidence.zones.truncate(1);
        }
        if line.has("unreachable") {
            evidence
                .failures
                .push("A zone is left out: connection refused.".into());
        }
        (analysis, evidence)
    }

    fn ovn_trace(&self, line: Line, zone: &str, packet: &Packet) -> io::Result<TraceOutput> {
        if line.has("no-tool") {
            return Err(io::ErrorKind::NotFound.into());
        }
        let arguments = packet.arguments().concat().replace([' ', '"'], "");
        let found = self
            .outputs
            .iter()
            .rfind(|[own, word, _]| own == zone && arguments.contains(word));
        Ok(TraceOutput {
            output: found.expect(&arguments)[2].clone(),
            errors: self.warnings.get(zone).cloned().unwrap_or_default(),
        })
    }

    fn doctor(&self, line: Line) -> Vec<String> {
        let (mut analysis, evidence) = self.inputs(line);
        let mut view = View::default();
        let findings = if line.has("pending") {
            &mut view.pending
        } else {
            &mut view.findings
        };
        for issue in analysis.issues().iter() {
            let mut finding = issue.clone().into_finding(0);
            // The server's remedies have their own tests.
            (finding.remedy, finding.commands) = ("(the server's remedy)".into(), Vec::new());
            findings.push(finding);
        }
        let examination =
            ic_zones::examine(&evidence, &mut |zone, it| self.ovn_trace(line, zone, it));
        let mut out = Vec::from_iter((!examination.is_complete).then(|| "incomplete".to_owned()));
        let further = examination.further.clone();
        examination.add_to(&mut view, &evidence);
        for finding in &view.findings {
            out.extend([
                format!(
                    "{} {}: {}",
                    if finding.is_overlap_of_tags() {
                        '~'
                    } else {
                        '!'
                    },
                    finding.key,
                    finding.what
                ),
                format!("  {}", finding.remedy),
            ]);
            out.extend(finding.commands.iter().map(command));
        }
        out.extend(view.pending.iter().map(|it| format!("? {}", it.key)));
        let checks = view.checks.iter().map(|it| format!("ok: {it}"));
        out.extend(checks.filter(|it| !it.contains("match the interconnection")));
        out.extend(view.notes.iter().map(|it| format!("note: {it}")));
        out.extend(further.iter().filter(|_| !line.has("no-tool")).map(check));
        out
    }

    fn trace(&self, line: Line) -> Vec<String> {
        let (mut analysis, evidence) = self.inputs(line);
        let request = TraceRequest {
            from: line.word(1),
            to: line.word(2),
            switch: line.0.split(' ').find_map(|word| word.strip_prefix("on-")),
            ..TraceRequest::default()
        };
        let mut trace = analysis.traces(0, &request).expect(line.0).combined();
        ic_zones::refine_trace(&mut trace, &evidence, &mut |zone, it| {
            self.ovn_trace(line, zone, it)
        });
        let mut out = vec![format!("{:?}: {}", trace.answer, trace.text)];
        let routers = trace.routers.iter();
        out.extend(routers.map(|it| format!("{} {}: {:?}", it.switch, it.place(), it.answer)));
        if line.has("links") {
            let links = trace
                .ways
                .iter()
                .flat_map(|it| &it.legs)
                .flat_map(|it| &it.links);
            out.extend(
                links.map(|it| format!("{} {}", if it.is_missing { '!' } else { ' ' }, it.text)),
            );
        }
        if line.has("links") || (!trace.has_path && !line.has("no-tool")) {
            out.extend(trace.checks.iter().map(check));
        }
        out.extend(trace.notes.iter().map(|it| format!("note: {it}")));
        match &trace.finding {
            Some(key) => out.push(format!("finding: {key}")),
            None if trace.remedy.is_empty() => {}
            None => {
                out.push(format!("remedy: {}", trace.remedy));
                out.extend(trace.commands.iter().map(command));
            }
        }
        out
    }
}

#[test]
fn scripts() {
    let mut script = Script::default();
    check_directory("testdata/scripts", |line| script.run(line));
}
