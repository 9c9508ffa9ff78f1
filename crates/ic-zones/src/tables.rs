//! The columns that are read from a zone's databases, and their values in a reply. All of them except the optional ones
//! have existed since OVN 22.03.

use std::collections::BTreeMap;

use ovsdb::json::Json;
use serde_json::{Value, json};

/// A `select` operation.
#[derive(Debug)]
pub struct Selection {
    pub table: &'static str,
    columns: &'static [&'static str],
    rows: Rows,
}

/// The rows that a selection returns.
#[derive(Debug)]
enum Rows {
    All,
    /// Those with a value in the column `type`.
    Typed,
    /// The logical flows of this stage.
    OfStage(&'static str),
}

const fn flows(stage: &'static str) -> Selection {
    Selection {
        table: "Logical_Flow",
        columns: &["match"],
        rows: Rows::OfStage(stage),
    }
}

const fn all(table: &'static str, columns: &'static [&'static str]) -> Selection {
    Selection {
        table,
        columns,
        rows: Rows::All,
    }
}

/// One of a zone's databases.
#[derive(Debug)]
pub struct Database {
    pub name: &'static str,
    /// The port that it is usually served at.
    pub port: u16,
    selections: &'static [Selection],
    /// A selection from a table that older OVN releases lack. It comes last, as its error ends the transaction.
    optional: Option<Selection>,
}

pub const NORTHBOUND: Database = Database {
    name: "OVN_Northbound",
    port: 6641,
    selections: &[
        all("NB_Global", &["name", "options", "nb_cfg", "sb_cfg"]),
        all(
            "Logical_Router",
            &[
                "name",
                "ports",
                "static_routes",
                "policies",
                "nat",
                "external_ids",
                "options",
                "enabled",
            ],
        ),
        all(
            "Logical_Router_Port",
            &["_uuid", "name", "mac", "networks", "options", "enabled"],
        ),
        all(
            "Logical_Router_Static_Route",
            &[
                "_uuid",
                "ip_prefix",
                "nexthop",
                "policy",
                "route_table",
                "bfd",
                "output_port",
                "options",
                "external_ids",
            ],
        ),
        all("Logical_Switch", &["name", "ports", "other_config"]),
        all(
            "Logical_Switch_Port",
            &[
                "_uuid",
                "name",
                "type",
                "addresses",
                "dynamic_addresses",
                "up",
            ],
        ),
        // The options of all ports would double the reply.
        Selection {
            table: "Logical_Switch_Port",
            columns: &["name", "options"],
            rows: Rows::Typed,
        },
        all("Logical_Router_Policy", &["_uuid", "match", "action"]),
        all("Port_Group", &["ports", "acls"]),
        all("Load_Balancer", &["name", "vips"]),
    ],
    optional: None,
};

pub const SOUTHBOUND: Database = Database {
    name: "OVN_Southbound",
    port: 6642,
    selections: &[
        all("Chassis", &["_uuid", "name", "hostname", "other_config"]),
        all("Encap", &["chassis_name", "type", "ip"]),
        all(
            "Port_Binding",
            &["_version", "logical_port", "chassis", "mac", "tunnel_key"],
        ),
        all("Datapath_Binding", &["tunnel_key"]),
        flows("lr_in_ip_routing"),
        flows("lr_in_policy"),
    ],
    optional: Some(all("Learned_Route", &["ip_prefix"])),
};

impl Database {
    /// Returns the parameters of the transaction that reads it. It has no other operation than `select`.
    pub fn request(&self) -> String {
        let operations = self.selections.iter().chain(&self.optional).map(|it| {
            let conditions = match it.rows {
                Rows::All => json!([]),
                Rows::Typed => json!([["type", "!=", ""]]),
                Rows::OfStage(stage) => {
                    json!([["external_ids", "includes", ["map", [["stage-name", stage]]]]])
                }
            };
            json!({"op": "select", "table": it.table, "where": conditions, "columns": it.columns})
        });
        Value::from_iter([json!(self.name)].into_iter().chain(operations)).to_string()
    }

    /// Returns the rows of each selection in the reply to [`Database::request`].
    ///
    /// # Errors
    /// The table that could not be read, and why.
    pub(crate) fn rows<'a, const N: usize>(
        &self,
        reply: Json<'a>,
    ) -> Result<[Json<'a>; N], String> {
        let rows = self
            .selections
            .iter()
            .enumerate()
            .map(|(place, selection)| {
                let result = reply.element(place);
                result.and_then(|it| it.member("rows")).ok_or_else(|| {
                    let text = |name| result?.member(name)?.string();
                    let why = text("details").or_else(|| text("error"));
                    let why: String = why
                        .unwrap_or("no result".into())
                        .chars()
                        .take(200)
                        .collect();
                    format!(
                        "table {} of {} cannot be read: {why}",
                        selection.table, self.name
                    )
                })
            });
        let rows = rows.collect::<Result<Vec<_>, _>>()?;
        rows.try_into()
            .map_err(|_| "unexpected number of results".to_owned())
    }

    /// Returns the rows of the optional selection, or none if the release lacks its table.
    pub(crate) fn optional_rows<'a>(
        &self,
        reply: Json<'a>,
    ) -> impl Iterator<Item = Json<'a>> + use<'a> {
        let result: Option<Json> = reply.element(self.selections.len());
        let rows: Option<Json> = result.and_then(|it| it.member("rows"));
        rows.into_iter().flat_map(Json::elements)
    }
}

/// The keys and values of a map column.
pub type Options = BTreeMap<String, String>;

/// Returns the elements of a column that is a set, or a single atom.
pub(crate) fn atoms<'a>(row: Json<'a>, column: &str) -> impl Iterator<Item = Json<'a>> + use<'a> {
    let value = row.member(column);
    let set = value.filter(|it| it.element(0).is_some_and(|tag| tag.is_string("set")));
    let elements = set
        .and_then(|it| it.element(1))
        .into_iter()
        .flat_map(Json::elements);
    elements.chain(value.filter(|_| set.is_none()))
}

/// Returns the strings or UUIDs of a column.
pub(crate) fn strings<'a>(row: Json<'a>, column: &str) -> impl Iterator<Item = String> + use<'a> {
    atoms(row, column).filter_map(|it| Some(it.element(1).unwrap_or(it).string()?.into_owned()))
}

/// Returns the string or UUID of a column, or an empty string.
pub(crate) fn string(row: Json<'_>, column: &str) -> String {
    strings(row, column).next().unwrap_or_default()
}

/// Returns the value of an optional boolean column.
pub(crate) fn boolean(row: Json<'_>, column: &str) -> Option<bool> {
    atoms(row, column).next()?.boolean()
}

pub(crate) fn integer(row: Json<'_>, column: &str) -> Option<i64> {
    row.member(column)?.integer()
}

pub(crate) fn options(row: Json<'_>, column: &str) -> Options {
    let pairs = row.member(column).and_then(|it| it.element(1));
    let text = |pair: Json<'_>, place| Some(pair.element(place)?.string()?.into_owned());
    let pairs = pairs.into_iter().flat_map(Json::elements);
    pairs
        .filter_map(|it| Some((text(it, 0)?, text(it, 1)?)))
        .collect()
}

/// Returns whether an option is `true`, in any case, as OVN reads it.
pub(crate) fn is_on(options: &Options, key: &str) -> bool {
    options
        .get(key)
        .is_some_and(|it| it.eq_ignore_ascii_case("true"))
}
