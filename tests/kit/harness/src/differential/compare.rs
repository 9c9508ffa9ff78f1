//! Normalizes the messages that a client receives, so that they are equal for two servers with equivalent behaviour.

use serde_json::{Value, json};

use super::known;
use super::requests::CLIENTS;
use super::side::{Side, closed};

/// The strictness of a comparison.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Rule {
    /// Whether update notifications are left out, as `ovsdb-server` may have merged those of several commits. The
    /// clients' replicas are compared instead.
    pub merged: bool,
    /// Whether [`known::without_member_order`] is applied.
    pub any_member_order: bool,
}

/// Returns all messages that the clients of a server received in this step, in the common form.
#[must_use]
pub fn normal(side: &Side, rule: Rule) -> [Value; CLIENTS] {
    std::array::from_fn(|client| {
        // A server may send a last notification before it closes a connection, or not. In that moment it may also grant
        // a lock. Neither is compared.
        let received = &side.received[client];
        let ends = received.contains(&closed());
        let mut messages: Vec<Value> = received
            .iter()
            .filter_map(|message| one(side, message))
            .filter(|message| !ends || message.get("method").is_none())
            .filter(|message| !rule.merged || !is_update(message))
            .collect();
        if rule.any_member_order {
            for message in &mut messages {
                if message.get("method").is_none()
                    && let Some(request) = side.request(message)
                {
                    known::without_member_order(request, message);
                }
            }
        }
        // A conversion closes other clients' connections and cancels waits. Their locks become free before or after
        // that, by chance.
        if messages
            .iter()
            .any(|message| message["error"] == "canceled")
        {
            messages.sort_by_key(|message| message["method"] == "locked");
        }
        sort_runs(&mut messages);
        // When the server closes several connections at once, a remaining client may get and lose a lock a few times.
        messages.dedup_by(|next, before| next["method"] == "locked" && next == before);
        Value::Array(messages)
    })
}

/// Returns whether a message is an update notification of any kind.
#[must_use]
pub fn is_update(message: &Value) -> bool {
    message["method"]
        .as_str()
        .is_some_and(|method| method.starts_with("update"))
}

/// Returns the tables of an update notification.
#[must_use]
pub fn tables(update: &Value) -> &Value {
    let last = update["params"].as_array().and_then(|params| params.last());
    last.unwrap_or(&Value::Null)
}

/// Returns the common form of one message, or `None` for an update without changes.
pub fn one(side: &Side, message: &Value) -> Option<Value> {
    let mut message = side.symbols.canonical(message);
    schemas_as_json(&mut message, side.converted);
    if is_update(&message) {
        return changed_rows(message);
    }
    let Some(members) = message.as_object_mut() else {
        return Some(message);
    };
    if !members.contains_key("method") {
        // In version 3.1 an error reply has no member `result`.
        members.entry("result").or_insert(Value::Null);
        let request = side.request(&message).unwrap_or(&Value::Null);
        match request["method"].as_str() {
            Some("transact") => known::without_chance(&request["params"], &mut message),
            Some("convert") => known::without_rows(&mut message),
            Some("list_dbs") => {
                if let Some(names) = message["result"].as_array_mut() {
                    names.sort_by_key(Value::to_string);
                }
            }
            _ => {}
        }
    }
    Some(message)
}

/// Removes unchanged rows from an update. Returns `None` if no row is left.
fn changed_rows(mut update: Value) -> Option<Value> {
    let tables = update["params"].as_array_mut()?.last_mut()?;
    let tables = tables.as_object_mut()?;
    for rows in tables.values_mut() {
        if let Some(rows) = rows.as_object_mut() {
            rows.retain(|_, row| !known::is_no_change(row));
        }
    }
    tables.retain(|_, rows| rows.as_object().is_some_and(|rows| !rows.is_empty()));
    if tables.is_empty() {
        return None;
    }
    Some(update)
}

/// Parses the column `schema` of `_Server`, as the spacing of its text may differ. After a conversion the column is
/// removed, because version 3.1 keeps the old schema there.
fn schemas_as_json(value: &mut Value, converted: bool) {
    match value {
        Value::Array(items) => {
            for item in items {
                schemas_as_json(item, converted);
            }
        }
        Value::Object(members) => {
            if converted && members.get("schema").is_some_and(Value::is_string) {
                members.remove("schema");
            }
            for (name, member) in members {
                if name == "schema"
                    && let Value::String(text) = member
                    && let Ok(parsed) = serde_json::from_str(text)
                {
                    *member = parsed;
                } else {
                    schemas_as_json(member, converted);
                }
            }
        }
        _ => {}
    }
}

/// Sorts adjacent messages of one kind by their IDs. `ovsdb-server` processes a client's monitors, locks and waiting
/// transactions in the order of its hash tables.
fn sort_runs(messages: &mut [Value]) {
    let kind = |message: &Value| match message["method"].as_str() {
        Some("update" | "update2" | "update3") => Some("update".to_owned()),
        Some(method) => Some(method.to_owned()),
        None if message["error"] == "canceled" => Some("canceled".to_owned()),
        None => None,
    };
    let mut start = 0;
    while start < messages.len() {
        let of = kind(&messages[start]);
        let length = messages[start..]
            .iter()
            .take_while(|message| kind(message) == of)
            .count();
        if of.is_some() {
            messages[start..start + length].sort_by_key(|message| {
                (message["params"][0].to_string(), message["id"].to_string())
            });
        }
        start += length;
    }
}

/// Returns a short text of the messages that differ, client by client.
#[must_use]
pub fn differing(answers: [&[Value]; 2]) -> String {
    let mut text = String::new();
    for (client, (first, second)) in answers[0].iter().zip(answers[1]).enumerate() {
        if first == second {
            continue;
        }
        text.push_str(&format!("client {client}:\n"));
        for (name, messages) in [("first ", first), ("second", second)] {
            let none = vec![json!("nothing")];
            let list = messages.as_array().filter(|list| !list.is_empty());
            for message in list.unwrap_or(&none) {
                text.push_str(&format!("  {name} {message}\n"));
            }
        }
    }
    text
}
