//! Runs the scripts in `testdata`, which contain commands and their expected output.
//!
//! A command is a line with its name and arguments, followed by lines of input, `----`, and the expected output up to
//! an empty line. `UPDATE_EXPECT=1` writes the actual output to the files. UUIDs are written as `<N>`, numbered in
//! the order in which they first appear.
//!
//! - `schema`: creates a database with a schema.
//! - `transact [lock=NAME] [elapsed=MS] [read-only] [role=NAME [client=NAME]] [newer]`: reads one operation per line,
//!   and prints one result per line, then the update for each monitor. `newer` marks results that differ from those of
//!   `ovsdb-server` in Debian.
//! - `monitor NAME update|update2|update3`: creates a monitor and prints the initial rows.
//! - `condition NAME`: changes a monitor's conditions and prints the update.
//! - `record`: prints the log record of the last transaction.
//! - `apply [converting]`: applies a log record, and prints a record of all rows.
//! - `contents`: prints a record of all rows.
//! - `convert`: converts the database to another schema, and prints a record of all rows.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::path::Path;
use std::sync::Arc;

use expect_test::expect_file;
use ovsdb::json::Document;
use ovsdb::{Error, Schema, Uuid};
use ovsdb_engine::monitor::UpdateFormat;
use ovsdb_engine::record::{self, Strictness};
use ovsdb_engine::{
    Changes, ExecutionContext, Monitor, Outcome, RbacRole, Transaction, Version, convert,
};

#[test]
fn scripts_print_expected_output() {
    let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("testdata");
    let mut paths: Vec<_> = std::fs::read_dir(&directory)
        .expect("testdata")
        .map(|entry| entry.expect("entry").path())
        .filter(|path| path.extension().is_some_and(|extension| extension == "txt"))
        .collect();
    paths.sort();
    assert!(!paths.is_empty(), "no scripts in {}", directory.display());
    for path in paths {
        let script = std::fs::read_to_string(&path).expect("script");
        // The difference does not name the file. A failed test shows this line before it.
        println!("{}", path.display());
        expect_file![path].assert_eq(&run(&script));
    }
}

/// Runs a script, and returns it with the actual output.
fn run(script: &str) -> String {
    let mut interpreter = Interpreter::default();
    let mut actual = String::new();
    let mut lines = script.lines();
    while let Some(line) = lines.next() {
        let _ = writeln!(actual, "{line}");
        if line.is_empty() || line.starts_with('#') {
            continue;
        }
        let mut input = Vec::new();
        for line in lines.by_ref() {
            let _ = writeln!(actual, "{line}");
            if line == "----" {
                break;
            }
            input.push(line);
        }
        // Skips the expected output.
        lines.find(|line| line.is_empty());
        let printed = interpreter.command(line, &input);
        let _ = writeln!(actual, "{printed}");
    }
    while actual.ends_with("\n\n") {
        actual.pop();
    }
    actual
}

/// The state of a running script.
#[derive(Default)]
struct Interpreter {
    version: Option<Version>,
    /// The changes and the comment of the last transaction.
    last: Option<(Changes, Option<String>)>,
    monitors: BTreeMap<String, Monitor>,
    /// Number of generated UUIDs.
    uuid_count: u128,
    /// The printed UUIDs, indexed by their number.
    printed_uuids: Vec<String>,
}

impl Interpreter {
    fn command(&mut self, line: &str, input: &[&str]) -> String {
        let mut words = line.split_whitespace();
        let command = words.next().unwrap_or_default();
        let arguments: Vec<&str> = words.collect();
        let input = self.with_uuids(input);
        let out = match (command, arguments.as_slice()) {
            ("schema", []) => self.schema(&input.concat()),
            ("transact", options) => self.transact(&input, options),
            ("monitor", [name, format]) => self.monitor(name, format, &input.concat()),
            ("condition", [name]) => self.condition(name, &input.concat()),
            ("record", []) => self.record(),
            ("apply", options) => self.apply(&input.concat(), options),
            ("contents", []) => self.contents(),
            ("convert", []) => self.convert(&input.concat()),
            _ => panic!("no such command: {line}"),
        };
        self.with_numbers(out)
    }

    /// Replaces each `<N>` by its UUID.
    fn with_uuids(&self, input: &[&str]) -> Vec<String> {
        let replace = |line: &&str| {
            let numbered = self.printed_uuids.iter().enumerate();
            numbered.fold(line.to_string(), |line, (number, uuid)| {
                line.replace(&format!("<{number}>"), uuid)
            })
        };
        input.iter().map(replace).collect()
    }

    /// Replaces each UUID by `<N>`. UUIDs are recognized by the prefix that all generated ones have.
    fn with_numbers(&mut self, mut out: String) -> String {
        let prefix = "0d0b0000-";
        while let Some(at) = out.find(prefix) {
            let uuid = out[at..at + 36].to_owned();
            let number = match self.printed_uuids.iter().position(|seen| *seen == uuid) {
                Some(number) => number,
                None => {
                    self.printed_uuids.push(uuid.clone());
                    self.printed_uuids.len() - 1
                }
            };
            out = out.replace(&uuid, &format!("<{number}>"));
        }
        out
    }

    fn version(&self) -> &Version {
        self.version
            .as_ref()
            .expect("the script begins with schema")
    }

    fn schema(&mut self, text: &str) -> String {
        match Schema::from_text(text.as_bytes()) {
            Ok(schema) => {
                self.version = Some(Version::empty(Arc::new(schema)));
                self.monitors.clear();
                "ok\n".to_owned()
            }
            Err(error) => line(&error),
        }
    }

    fn transact(&mut self, operations: &[String], options: &[&str]) -> String {
        let operations = operations.iter().map(String::as_str);
        let params: Vec<&str> = std::iter::once("\"db\"").chain(operations).collect();
        let text = format!("[{}]", params.join(","));
        let document = Document::parse(text).expect("operations in JSON");
        let version = self.version().clone();
        let uuid_count = &mut self.uuid_count;
        let transaction =
            Transaction::parse(document.root(), version.schema(), || next_uuid(uuid_count));
        let option = |name: &str| options.iter().find_map(|option| option.strip_prefix(name));
        let lock = option("lock=");
        let role = option("role=").and_then(|role| RbacRole::new(role, option("client=")));
        let mut context = ExecutionContext {
            read_only: options.contains(&"read-only"),
            role: role.as_ref(),
            elapsed: option("elapsed=").map_or(0, |ms| ms.parse().expect("milliseconds")),
            owns_lock: &|name| Some(name) == lock,
            new_uuid: &mut || next_uuid(uuid_count),
        };
        let (version, changes, reply, durable, comment) =
            match transaction.execute(&version, &mut context) {
                Outcome::Blocked { timeout } => return format!("blocked, timeout {timeout:?}\n"),
                Outcome::Done {
                    version,
                    changes,
                    reply,
                    durable,
                    comment,
                    ..
                } => (version, changes, reply, durable, comment),
            };
        let mut out = String::new();
        let reply = Document::parse(reply.finish()).expect("reply in JSON");
        for result in reply.root().elements() {
            out.push_str(&result.canonical());
            out.push('\n');
        }
        if durable {
            out.push_str("durable\n");
        }
        for (name, monitor) in &self.monitors {
            if let Some(update) = monitor.update(&changes) {
                let _ = writeln!(out, "{name}: {}", canonical(update));
            }
        }
        self.version = Some(version);
        self.last = Some((changes, comment));
        out
    }

    fn monitor(&mut self, name: &str, format: &str, requests: &str) -> String {
        let format = match format {
            "update" => UpdateFormat::Update,
            "update2" => UpdateFormat::Update2,
            "update3" => UpdateFormat::Update3,
            other => panic!("no such format: {other}"),
        };
        let document = Document::parse(requests.to_owned()).expect("requests in JSON");
        match Monitor::parse(document.root(), format, self.version().schema()) {
            Ok(monitor) => {
                let initial = canonical(monitor.initial(self.version()));
                self.monitors.insert(name.to_owned(), monitor);
                format!("{initial}\n")
            }
            Err(error) => line(&error),
        }
    }

    fn condition(&mut self, name: &str, requests: &str) -> String {
        let document = Document::parse(requests.to_owned()).expect("requests in JSON");
        let old = self.monitors.get(name).expect("monitor");
        let new = match old.with_conditions(document.root(), self.version().schema()) {
            Ok(new) => new,
            Err(error) => return line(&error),
        };
        let update = old.condition_change(&new, self.version());
        self.monitors.insert(name.to_owned(), new);
        match update {
            Some(update) => format!("{name}: {}\n", canonical(update)),
            None => "nothing\n".to_owned(),
        }
    }

    fn record(&self) -> String {
        let (changes, comment) = self.last.as_ref().expect("a transaction before");
        let mut out = Vec::new();
        if record::write_changes(&mut out, changes, 0, comment.as_deref()) {
            format!("{}\n", canonical(out))
        } else {
            "none\n".to_owned()
        }
    }

    fn contents(&self) -> String {
        let mut out = Vec::new();
        record::write_contents(&mut out, self.version(), 0, None);
        format!("{}\n", canonical(out))
    }

    fn apply(&mut self, text: &str, options: &[&str]) -> String {
        let strictness = match options {
            [] => Strictness::Exact,
            _ => Strictness::Converting,
        };
        let document = Document::parse(text.to_owned()).expect("record in JSON");
        let version = self.version().clone();
        let uuid_count = &mut self.uuid_count;
        match record::apply(&version, document.root(), strictness, &mut || {
            next_uuid(uuid_count)
        }) {
            Ok((version, _)) => {
                self.version = Some(version);
                self.contents()
            }
            Err(error) => line(&error),
        }
    }

    fn convert(&mut self, text: &str) -> String {
        let schema = match Schema::from_text(text.as_bytes()) {
            Ok(schema) => Arc::new(schema),
            Err(error) => return line(&error),
        };
        let version = self.version().clone();
        let uuid_count = &mut self.uuid_count;
        match convert::convert(&version, schema, &mut || next_uuid(uuid_count)) {
            Ok(version) => {
                self.version = Some(version);
                self.monitors.clear();
                self.contents()
            }
            Err(error) => line(&error),
        }
    }
}

fn next_uuid(uuid_count: &mut u128) -> Uuid {
    *uuid_count += 1;
    Uuid::from_u128(0x0d0b_0000 << 96 | *uuid_count)
}

fn line(error: &Error) -> String {
    format!("{}\n", error.to_json())
}

fn canonical(json: Vec<u8>) -> String {
    Document::parse(json).expect("JSON").root().canonical()
}
