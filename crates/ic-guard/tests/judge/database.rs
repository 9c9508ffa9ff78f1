//! A database whose transactions a [`Judge`] reviews, with a short notation for operations.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::sync::Arc;

use ic_guard::judge::{Author, Judge, RulesCache, Verdict};
use ic_guard::mark::MARK_KEY;
use ic_schemas::IcDatabase;
use ovsdb::json::Document;
use ovsdb::{Error, Schema, Tag, Uuid};
use ovsdb_engine::{ExecutionContext, Meter, Outcome, Proposed, Supervision, Transaction, Version};
use serde_json::{Map, Value, json};

pub struct Database {
    pub version: Version,
    pub judge: RefCell<Judge>,
    /// The estimate for the last reviewed transaction.
    pub rows_to_read: Cell<usize>,
    rules: RefCell<RulesCache>,
}

/// Returns the UUID of the row `@NAME`.
fn uuid_of(name: &str) -> String {
    Uuid::new_v5(&Uuid::nil(), name.as_bytes()).to_string()
}

/// Reads `@row`, `[a,b]`, `{key:value}`, a number or a string, in which `~` stands for a space.
fn value(text: &str) -> Value {
    let items = || {
        text[1..text.len() - 1]
            .split(',')
            .filter(|it| !it.is_empty())
    };
    match text.chars().next() {
        Some('@') => json!(["uuid", uuid_of(text)]),
        Some('[') => json!(["set", items().map(value).collect::<Vec<_>>()]),
        Some('{') => json!([
            "map",
            items().map(|it| it.split_once(':')).collect::<Vec<_>>()
        ]),
        _ => text
            .parse::<i64>()
            .map_or(json!(text.replace('~', " ")), Value::from),
    }
}

/// Reads one of these:
///
/// - `insert|update TABLE @ROW COLUMN=VALUE...`, `delete TABLE @ROW`, `mutate TABLE @ROW COLUMN MUTATOR VALUE`
/// - `route @ROW @ZONE PREFIX [connected]`
/// - `rule KEY [VALUE...]`, which sets or removes `guard.KEY`
/// - `comment TEXT...`
fn operations(text: &str, global: &str) -> Vec<Value> {
    let words: Vec<&str> = text.split_whitespace().collect();
    let row = |columns: &[&str]| -> Map<String, Value> {
        let pairs = columns.iter().filter_map(|it| it.split_once('='));
        pairs
            .map(|(name, it)| (name.to_owned(), value(it)))
            .collect()
    };
    let at = |id| json!([["_uuid", "==", value(id)]]);
    vec![match words[..] {
        ["insert", table, id, ..] => {
            json!({"op": "insert", "table": table, "uuid": uuid_of(id), "row": row(&words)})
        }
        ["update", table, id, ..] => {
            json!({"op": "update", "table": table, "where": at(id), "row": row(&words)})
        }
        ["delete", table, id] => json!({"op": "delete", "table": table, "where": at(id)}),
        ["mutate", table, id, column, mutator, by] => {
            json!({"op": "mutate", "table": table, "where": at(id), "mutations": [[column, mutator, value(by)]]})
        }
        ["route", id, zone, prefix, ..] => {
            let origin = words.get(4).unwrap_or(&"static");
            let columns = format!(
                "availability_zone={zone} ip_prefix={prefix} nexthop=via{id} origin={origin}"
            );
            return operations(&format!("insert Route {id} {columns}"), global);
        }
        ["rule", key, ..] => {
            let key = format!("guard.{key}");
            let mut mutations = vec![json!(["external_ids", "delete", key])];
            if words.len() > 2 {
                mutations.push(json!([
                    "external_ids",
                    "insert",
                    ["map", [[key, words[2..].join(" ")]]]
                ]));
            }
            json!({"op": "mutate", "table": global, "where": [], "mutations": mutations})
        }
        ["comment", ..] => json!({"op": "comment", "comment": words[1..].join(" ")}),
        _ => panic!("unknown operation: {text}"),
    }]
}

impl Database {
    /// Creates a database with the global row `@global`.
    pub fn new(database: IcDatabase) -> Database {
        Database::of_schema(database.schema())
    }

    /// Creates a database like [`Database::new`], from the text of a schema.
    pub fn of_schema(schema: &str) -> Database {
        let schema = Schema::from_text(schema.as_bytes()).expect("a schema");
        let mut database = Database {
            version: Version::empty(Arc::new(schema)),
            judge: RefCell::default(),
            rows_to_read: Cell::default(),
            rules: RefCell::default(),
        };
        database.transact(None, &format!("insert {} @global", database.global()));
        database
    }

    fn global(&self) -> &'static str {
        match self.version.schema().find("IC_SB_Global") {
            Some(_) => "IC_SB_Global",
            None => "IC_NB_Global",
        }
    }

    /// Commits `;`-separated operations, as a server without the guard does.
    pub fn transact_unguarded(&mut self, text: &str) -> String {
        self.execute(text, Supervision::default())
            .map(|version| self.version = version)
            .map_or_else(|error| error, |()| "ok".to_owned())
    }

    /// Commits `;`-separated operations. Returns the outcome as text.
    pub fn transact(&mut self, author: Option<Author<'_>>, text: &str) -> String {
        let reported = RefCell::new("ok".to_owned());
        let rules_of = |version: &Version| self.rules.borrow_mut().rules_of(version);
        let judge = |proposed: Proposed<'_>| {
            let mut judge = self.judge.borrow_mut();
            self.rows_to_read
                .set(judge.rows_to_read(proposed, &rules_of(proposed.before)));
            judge.judge(proposed, author, &rules_of)
        };
        let review = |proposed: Proposed<'_>| match judge(proposed) {
            Verdict::Refused(violation) => {
                let author = author.expect("local clients may do everything");
                let rules = rules_of(proposed.before);
                let grant = rules.identify(Some(author.address), author.certificate);
                let details =
                    violation.details(author.address, &grant.cloned().unwrap_or_default().zones);
                Err(Error::new(Tag::PermissionError, details))
            }
            Verdict::Allowed {
                marks,
                reported: violation,
            } => {
                if let Some(violation) = violation {
                    reported.replace(format!("ok, but would be refused: {}", violation.what));
                }
                Ok(marks)
            }
        };
        let supervision = Supervision {
            review: Some(&review),
            ..Supervision::default()
        };
        match self.execute(text, supervision) {
            Ok(version) if version.sequence() == self.version.sequence() => "unchanged".to_owned(),
            Ok(version) => {
                self.version = version;
                reported.take()
            }
            Err(error) => error,
        }
    }

    fn execute(&self, text: &str, supervision: Supervision<'_>) -> Result<Version, String> {
        let all = text.split(';').flat_map(|it| operations(it, self.global()));
        let params: Vec<Value> = [json!("database")].into_iter().chain(all).collect();
        let params = Document::parse(json!(params).to_string()).expect("JSON");
        let transaction = Transaction::parse(params.root(), self.version.schema(), Uuid::new_v4);
        let (mut new_uuid, mut meter) = (Uuid::new_v4, Meter::unlimited());
        let mut context = ExecutionContext::new(&mut new_uuid);
        match transaction.execute_supervised(&self.version, &mut context, &mut meter, supervision) {
            Outcome::Done {
                version,
                failure: None,
                ..
            } => Ok(version),
            Outcome::Done { reply, .. } => {
                let results: Vec<Value> = serde_json::from_slice(&reply.finish()).expect("JSON");
                let error = results
                    .iter()
                    .find(|it| it["error"].is_string())
                    .expect("an error");
                let text = |name: &str| error[name].as_str().unwrap_or_default().to_owned();
                Err(match &*text("error") {
                    "permission error" => text("details"),
                    other => other.to_owned(),
                })
            }
            Outcome::Blocked { .. } => unreachable!("there is no wait"),
        }
    }

    /// Returns the marks of the withheld ports, by their rows.
    pub fn withheld_ports(&self) -> BTreeMap<Uuid, String> {
        let schema = self.version.schema();
        let table = schema.find("Port_Binding").expect("a table");
        let keys = schema.table(table).find("external_ids").expect("a column");
        let ports = self.version.table(table).rows();
        ports
            .filter_map(|row| Some((row.uuid(), row.get(keys).map_value(MARK_KEY)?.to_owned())))
            .collect()
    }

    /// Returns the prefix and the mark of each route, by the name of its row.
    pub fn routes(&self) -> BTreeMap<String, (String, Option<String>)> {
        let schema = self.version.schema();
        let Some(table) = schema.find("Route") else {
            return BTreeMap::new();
        };
        let column = |name| schema.table(table).find(name).expect("a column");
        let routes = self.version.table(table).rows().map(|row| {
            let text = |name| {
                row.get(column(name)).atoms()[0]
                    .as_str()
                    .expect("a string")
                    .to_owned()
            };
            let mark = row.get(column("external_ids")).map_value(MARK_KEY);
            (
                text("nexthop").replace("via", ""),
                (text("ip_prefix"), mark.map(str::to_owned)),
            )
        });
        routes.collect()
    }
}
