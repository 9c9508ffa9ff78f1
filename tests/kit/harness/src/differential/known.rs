//! The known differences between ovn-ic-db and `ovsdb-server` 3.1, and the results of `ovsdb-server` that vary between
//! runs. Each has its reason.
//!
//! Requests that lead to such a difference are not sent ([`is_avoided`]), or the differing part is removed from both
//! replies ([`without_chance`], [`is_no_change`]).
//!
//! One more case is avoided where the requests are generated (`schema.rs`): maps with a weak reference on one side and
//! a strong one on the other. When the row of the weak reference is deleted, the pair is removed, but version 3.1 keeps
//! the row of the strong reference.

use serde_json::Value;

use super::schema::{Column, Schema};

/// Returns whether a server cannot read back rows that it wrote with this schema.
///
/// `ovsdb-server` writes the difference of two sets or maps, which may have more elements than the column allows. After
/// a restart it rejects that record and all later ones.
///
/// ovn-ic-db cannot read rows with a required strong reference in an ephemeral column, as the file does not contain it.
/// `ovsdb-server` skips such a transaction, and ovn-ic-db skips all transactions from there on.
#[must_use]
pub fn loses_rows_at_restart(schema: &Schema) -> bool {
    let mut columns = schema.tables.iter().flat_map(|table| &table.columns);
    columns.any(|column| {
        if column.ephemeral {
            return column.min > 0 && refers_strongly(column);
        }
        column
            .max
            .is_some_and(|max| max > 1 || column.value.is_some())
    })
}

fn refers_strongly(column: &Column) -> bool {
    targets(column).any(|(_, strong)| strong)
}

/// Returns the tables that a column refers to, and whether each reference is strong.
fn targets(column: &Column) -> impl Iterator<Item = (&str, bool)> {
    let bases = std::iter::once(&column.key).chain(&column.value);
    let targets = bases.filter_map(|base| base.target.as_ref());
    targets.map(|(table, strong)| (table.as_str(), *strong))
}

/// Returns whether `ovsdb-server` would lose track of a weak reference. That happens in two cases:
/// - The reference is added in a transaction that also changes the referenced row. When that row is deleted later, the
///   reference stays, and unique indexes miss conflicts.
/// - The row with the reference is changed before the referenced row is removed in the same transaction, by a `delete`
///   or with its last strong reference.
#[must_use]
pub fn forgets_weak_references(schema: &Schema, params: &Value) -> bool {
    let operations = params.as_array().map_or(&[][..], Vec::as_slice);
    let changes = |table: &str| {
        operations.iter().any(|operation| {
            operation["table"] == table
                && (operation["op"] == "update" || operation["op"] == "mutate")
        })
    };
    operations.iter().any(|operation| {
        let table = operation["table"].as_str().unwrap_or_default();
        let columns = schema.table(table).map_or(&[][..], |table| &table.columns);
        columns.iter().any(|column| {
            let written = operation["row"].get(&column.name).is_some()
                || operation["mutations"].to_string().contains(&column.name);
            written && targets(column).any(|(target, strong)| !strong && changes(target))
        }) || {
            let changed = operation["op"] == "update" || operation["op"] == "mutate";
            let mut targets = columns.iter().flat_map(targets);
            changed
                && targets
                    .any(|(target, strong)| !strong && may_delete_rows(schema, operations, target))
        }
    })
}

/// Returns whether these operations may delete rows of a table.
fn may_delete_rows(schema: &Schema, operations: &[Value], target: &str) -> bool {
    let kept = schema.table(target).is_none_or(|table| table.root);
    operations.iter().any(|operation| {
        let table = operation["table"].as_str().unwrap_or_default();
        let columns = schema.table(table).map_or(&[][..], |table| &table.columns);
        let mut targets = columns.iter().flat_map(targets);
        let deletes = operation["op"] == "delete";
        let changes = deletes || operation["op"] == "update" || operation["op"] == "mutate";
        deletes && table == target
            || !kept && changes && targets.any(|(of, strong)| strong && of == target)
    })
}

/// Returns whether `ovsdb-server` ends, closes the connection or replies by chance after this request:
/// - `*=` with 0 on a set of several integers ends the process: the results are duplicates, and an assertion fails.
/// - `monitor` with two parameters reads a third one nevertheless.
/// - Division of the smallest integer by -1 is undefined in C.
/// - A product that equals the largest integer counts as out of range.
#[must_use]
pub fn is_avoided(method: &str, params: &Value) -> bool {
    (method == "monitor" && params.as_array().is_some_and(|params| params.len() < 3))
        || has_avoided_mutation(params)
}

fn has_avoided_mutation(value: &Value) -> bool {
    match value {
        Value::Array(items) => {
            if let [Value::String(_), Value::String(mutator), operand] = &items[..] {
                let zero = operand.as_f64() == Some(0.0);
                let minus_one = operand.as_f64() == Some(-1.0);
                let greatest = operand.as_i64() == Some(i64::MAX);
                let avoided = match mutator.as_str() {
                    "*=" => zero || greatest,
                    "/=" | "%=" => minus_one,
                    _ => false,
                };
                if avoided {
                    return true;
                }
            }
            items.iter().any(has_avoided_mutation)
        }
        Value::Object(members) => members.values().any(has_avoided_mutation),
        _ => false,
    }
}

/// Removes the details of errors in a `transact` reply that vary between servers or between runs. The `error` is
/// compared.
///
/// - `ovsdb-server` processes rows in the order of a hash table of random UUIDs. So the row that it names in an error
///   at commit (the extra last result) varies, and of two rows with the same value of an index, which one is the first.
///   The same applies to the value in an error of a mutation of several rows, and to a `convert` whose rows violate the
///   new schema ([`without_rows`]).
/// - For "duplicate uuid", ovn-ic-db has the details of newer versions.
/// - The details of a `wait` that timed out contain its duration in milliseconds. With a timeout of 0, they vary in
///   whether the `wait` timed out or its test failed.
pub fn without_chance(params: &Value, reply: &mut Value) {
    let operations = params.as_array().map_or(0, Vec::len).saturating_sub(1);
    let results = reply["result"].as_array_mut();
    for (index, result) in results.into_iter().flatten().enumerate() {
        let at_commit = index == operations;
        let of_mutation = params[index + 1]["op"] == "mutate";
        let chance = (at_commit || of_mutation) && is_violation(result);
        let of_time = params[index + 1]["op"] == "wait" && result["error"] == "timed out";
        if chance || of_time || result["error"] == "duplicate uuid" {
            result["details"] = Value::Null;
        }
    }
}

/// Removes the parts of a reply that depend on the order of members in a JSON object. `ovsdb-server` processes them in
/// the order of a hash table: if several columns of a row or several tables of a request are wrong, it names one of
/// them. To be used only if the replies differ.
pub fn without_member_order(request: &Value, reply: &mut Value) {
    let params = &request["params"];
    match request["method"].as_str() {
        Some("transact") => {
            let results = reply["result"].as_array_mut();
            for (index, result) in results.into_iter().flatten().enumerate() {
                let operation = &params[index + 1];
                let row = ["row", "rows"]
                    .iter()
                    .any(|name| operation.get(name).is_some());
                let of_column = [
                    "syntax error",
                    "constraint violation",
                    "unknown column",
                    "ovsdb error",
                ]
                .iter()
                .any(|error| result["error"] == *error);
                // A mutation of several rows may exceed the range of the type in one row and that of the column in
                // another, or divide by zero.
                let of_row = ["range error", "domain error", "constraint violation"]
                    .iter()
                    .any(|error| result["error"] == *error);
                if row && of_column {
                    *result = Value::from("a column is wrong");
                } else if operation["op"] == "mutate" && of_row {
                    *result = Value::from("a row cannot be mutated");
                }
            }
        }
        Some("monitor" | "monitor_cond" | "monitor_cond_since" | "monitor_cond_change") => {
            let tables = params[2].as_object().map_or(0, serde_json::Map::len);
            let details = reply["error"]["details"].as_str().unwrap_or_default();
            // Without `columns`, the server processes all columns, also in the order of a hash table.
            let repeated = details.ends_with("mentioned more than once");
            if (tables > 1 || repeated) && !reply["error"].is_null() {
                reply["error"] = Value::from("a table or column is wrong");
            }
        }
        Some("convert") if reply["error"]["error"] == "syntax error" => {
            reply["error"] = Value::from("the schema is wrong");
        }
        _ => {}
    }
}

/// Removes the details of a violation from the reply to `convert`, for the same reason as [`without_chance`].
pub fn without_rows(reply: &mut Value) {
    if is_violation(&reply["error"]) {
        reply["error"]["details"] = Value::Null;
    }
}

fn is_violation(result: &Value) -> bool {
    result["error"] == "constraint violation"
        || result["error"] == "referential integrity violation"
}

/// Returns whether an update notification reports a row without a change. If a row gained and lost a dangling weak
/// reference in one transaction, version 3.1 reports the row as changed, with `_version` or without any column.
#[must_use]
pub fn is_no_change(row: &Value) -> bool {
    let bare = |value: &Value| {
        value
            .as_object()
            .is_some_and(|members| members.keys().all(|column| column == "_version"))
    };
    match row.as_object() {
        Some(members) if members.contains_key("modify") => bare(&row["modify"]),
        Some(members) if members.contains_key("old") && members.contains_key("new") => {
            bare(&row["old"])
        }
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn avoided_requests_are_recognized() {
        let mutate = |mutation| json!(["d", {"op": "mutate", "mutations": [mutation]}]);
        assert!(is_avoided("transact", &mutate(json!(["c", "*=", 0]))));
        assert!(is_avoided("transact", &mutate(json!(["c", "/=", -1]))));
        assert!(!is_avoided("transact", &mutate(json!(["c", "*=", 2]))));
        assert!(is_avoided(
            "transact",
            &mutate(json!(["c", "*=", i64::MAX]))
        ));
        assert!(is_avoided("monitor", &json!(["d", 1])));
        assert!(!is_avoided("monitor", &json!(["d", 1, {}])));
    }

    #[test]
    fn duration_of_a_wait_is_ignored() {
        let params = json!(["d", {"op": "wait", "timeout": 0}, {"op": "select"}]);
        let over = |details: &str| {
            let result = json!({"error": "timed out", "details": details});
            let mut reply = json!({"result": [result, null]});
            without_chance(&params, &mut reply);
            reply
        };
        let failed = over("\"where\" clause test failed");
        assert_eq!(failed, over("\"wait\" timed out after 1 ms"));
        assert_eq!(failed["result"][0]["error"], "timed out");
    }

    #[test]
    fn change_of_version_alone_is_no_change() {
        assert!(is_no_change(&json!({"modify": {"_version": 1}})));
        assert!(is_no_change(&json!({"old": {}, "new": {"a": 1}})));
        assert!(!is_no_change(&json!({"modify": {"a": 1}})));
        assert!(!is_no_change(&json!({"delete": null})));
        assert!(!is_no_change(&json!({"insert": {}})));
    }
}
