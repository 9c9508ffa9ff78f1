//! Random schemas: a model for the generators, and its JSON.

use fastrand::Rng;
use serde_json::{Map, Value, json};

/// The five atomic types.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Atomic {
    /// A signed integer of 64 bits.
    Integer,
    /// A double-precision number.
    Real,
    /// A boolean.
    Boolean,
    /// A string.
    Text,
    /// A UUID of a row, or any other UUID.
    Uuid,
}

/// The type of a column's keys or values.
#[derive(Clone, Debug)]
pub struct Base {
    /// The atomic type.
    pub atomic: Atomic,
    /// The allowed values (`enum`). Empty if all values are allowed.
    pub choices: Vec<Value>,
    /// The minimum of a number, or of a string's length.
    pub low: Option<i64>,
    /// The maximum of a number, or of a string's length.
    pub high: Option<i64>,
    /// The referenced table (`refTable`), and whether the reference is strong.
    pub target: Option<(String, bool)>,
}

/// One column.
#[derive(Clone, Debug)]
pub struct Column {
    /// The name.
    pub name: String,
    /// The type of the elements, or of a map's keys.
    pub key: Base,
    /// The type of a map's values, or `None` if the column is not a map.
    pub value: Option<Base>,
    /// Minimum number of elements, 0 or 1.
    pub min: u64,
    /// Maximum number of elements, or `None` for no limit.
    pub max: Option<u64>,
    /// Whether the column is not written to the file.
    pub ephemeral: bool,
    /// Whether the column can be changed after the insert.
    pub mutable: bool,
}

/// One table.
#[derive(Clone, Debug)]
pub struct Table {
    /// The name.
    pub name: String,
    /// The columns.
    pub columns: Vec<Column>,
    /// Whether rows are kept without a reference to them.
    pub root: bool,
    /// Maximum number of rows (`maxRows`), or `None` for no limit.
    pub max_rows: Option<u64>,
    /// The columns of each unique index.
    pub indexes: Vec<Vec<String>>,
}

/// A schema. Its name is always `d`.
#[derive(Clone, Debug)]
pub struct Schema {
    /// Number of conversions. It is the last part of the version.
    pub edition: u32,
    /// The tables.
    pub tables: Vec<Table>,
}

impl Base {
    fn random(random: &mut Rng, tables: &[String]) -> Self {
        let atomic = match random.u8(0..10) {
            0..3 => Atomic::Integer,
            3 => Atomic::Real,
            4 => Atomic::Boolean,
            5..8 => Atomic::Text,
            _ => Atomic::Uuid,
        };
        let mut base = Self::plain(atomic);
        match (atomic, random.u8(0..6)) {
            (Atomic::Integer, 0) => base.choices = vec![json!(0), json!(1), json!(2), json!(5)],
            (Atomic::Text, 0) => base.choices = vec![json!("x"), json!("y"), json!("zz")],
            (Atomic::Real, 0) => base.choices = vec![json!(0.0), json!(0.5), json!(2.25)],
            (Atomic::Integer | Atomic::Real, 1) => base.low = Some(-2),
            (Atomic::Integer | Atomic::Real, 2) => base.high = Some(9),
            (Atomic::Integer | Atomic::Real, 3) => {
                base.low = Some(-5);
                base.high = Some(20);
            }
            (Atomic::Text, 1) => base.high = Some(3),
            (Atomic::Text, 2) => base.low = Some(1),
            (Atomic::Text, 3) => {
                base.low = Some(1);
                base.high = Some(2);
            }
            (Atomic::Uuid, 1..) => {
                let table = &tables[random.usize(..tables.len())];
                base.target = Some((table.clone(), random.u8(0..5) < 3));
            }
            _ => {}
        }
        base
    }

    /// Returns a type without constraints.
    #[must_use]
    pub fn plain(atomic: Atomic) -> Self {
        Self {
            atomic,
            choices: Vec::new(),
            low: None,
            high: None,
            target: None,
        }
    }

    fn json(&self) -> Value {
        let name = match self.atomic {
            Atomic::Integer => "integer",
            Atomic::Real => "real",
            Atomic::Boolean => "boolean",
            Atomic::Text => "string",
            Atomic::Uuid => "uuid",
        };
        let mut members = Map::new();
        if !self.choices.is_empty() {
            members.insert("enum".into(), json!(["set", self.choices]));
        }
        let (low, high) = match self.atomic {
            Atomic::Integer => ("minInteger", "maxInteger"),
            Atomic::Real => ("minReal", "maxReal"),
            _ => ("minLength", "maxLength"),
        };
        if let Some(bound) = self.low {
            members.insert(low.into(), json!(bound));
        }
        if let Some(bound) = self.high {
            members.insert(high.into(), json!(bound));
        }
        if let Some((table, strong)) = &self.target {
            members.insert("refTable".into(), json!(table));
            if !strong {
                members.insert("refType".into(), json!("weak"));
            }
        }
        if members.is_empty() {
            return json!(name);
        }
        members.insert("type".into(), json!(name));
        Value::Object(members)
    }

    /// Returns the default value of the type.
    #[must_use]
    pub fn default_atom(&self) -> Value {
        match self.atomic {
            Atomic::Integer => json!(0),
            Atomic::Real => json!(0.0),
            Atomic::Boolean => json!(false),
            Atomic::Text => json!(""),
            Atomic::Uuid => json!(["uuid", "00000000-0000-0000-0000-000000000000"]),
        }
    }

    /// Returns whether the constraints allow [`Base::default_atom`].
    fn accepts_default(&self) -> bool {
        let default = self.default_atom();
        let bounded = match self.atomic {
            Atomic::Integer | Atomic::Real | Atomic::Text => {
                self.low.is_none_or(|low| low <= 0) && self.high.is_none_or(|high| high >= 0)
            }
            _ => true,
        };
        bounded && (self.choices.is_empty() || self.choices.contains(&default))
    }

    fn strong(&self) -> bool {
        matches!(self.target, Some((_, true)))
    }

    fn weak(&self) -> bool {
        matches!(self.target, Some((_, false)))
    }
}

impl Column {
    fn random(random: &mut Rng, name: String, tables: &[String]) -> Self {
        let key = Base::random(random, tables);
        let value = (random.u8(0..4) == 0).then(|| Base::random(random, tables));
        // A required reference makes most inserts fail, so it is rare.
        let required = key.atomic != Atomic::Uuid || random.u8(0..5) == 0;
        let (min, max) = match (random.u8(0..8), value.is_some()) {
            (0..4, false) => (1, Some(1)),
            (0 | 4, _) => (0, Some(1)),
            (5, _) => (1, Some(3)),
            (6, _) => (0, Some(4)),
            _ => (0, None),
        };
        let mut column = Self {
            name,
            key,
            value,
            min: if required { min } else { 0 },
            max,
            ephemeral: random.u8(0..10) == 0,
            mutable: random.u8(0..12) != 0,
        };
        if column.map_mixes_references() {
            column.value = None;
        }
        column
    }

    /// Returns a column for a conversion. Version 3.1 fills existing rows with a default value even if the type does
    /// not allow it, and then cannot read its own file. So such a column is optional.
    fn added(random: &mut Rng, name: String, tables: &[String]) -> Self {
        let mut column = Self::random(random, name, tables);
        let value = column.value.as_ref();
        if !column.key.accepts_default() || value.is_some_and(|value| !value.accepts_default()) {
            column.min = 0;
        }
        column
    }

    /// Removes constraints. New constraints would not fit some rows, and version 3.1 then uses freed memory.
    fn loosen(&mut self) {
        for base in std::iter::once(&mut self.key).chain(&mut self.value) {
            base.choices.clear();
            base.low = None;
            base.high = None;
        }
        self.min = 0;
        self.max = None;
        self.mutable = true;
    }

    /// Returns whether the column is a map that is avoided (see `known.rs`).
    fn map_mixes_references(&self) -> bool {
        self.value.as_ref().is_some_and(|value| {
            self.key.strong() && value.weak() || self.key.weak() && value.strong()
        })
    }

    /// Returns whether the column has exactly one element and is not a map.
    #[must_use]
    pub fn is_scalar(&self) -> bool {
        self.value.is_none() && self.min == 1 && self.max == Some(1)
    }

    /// Returns whether the column has at most one element and is not a map.
    #[must_use]
    pub fn is_optional(&self) -> bool {
        self.value.is_none() && self.min == 0 && self.max == Some(1)
    }

    /// Returns the default value of the column.
    #[must_use]
    pub fn default_value(&self) -> Value {
        match (&self.value, self.min) {
            (None, 0) => json!(["set", []]),
            (None, _) => self.key.default_atom(),
            (Some(_), 0) => json!(["map", []]),
            (Some(value), _) => json!(["map", [[self.key.default_atom(), value.default_atom()]]]),
        }
    }

    fn json(&self) -> Value {
        let mut kind = self.key.json();
        if !self.is_scalar() {
            let max = self.max.map_or(json!("unlimited"), |max| json!(max));
            kind = json!({"key": kind, "min": self.min, "max": max});
            if let Some(value) = &self.value {
                kind["value"] = value.json();
            }
        } else if kind.is_object() {
            kind = json!({"key": kind});
        }
        let mut column = json!({"type": kind});
        if self.ephemeral {
            column["ephemeral"] = json!(true);
        }
        if !self.mutable {
            column["mutable"] = json!(false);
        }
        column
    }
}

impl Table {
    fn random(random: &mut Rng, name: String, tables: &[String]) -> Self {
        let mut columns = vec![Column {
            name: "name".into(),
            key: Base::plain(Atomic::Text),
            value: None,
            min: 1,
            max: Some(1),
            ephemeral: false,
            mutable: true,
        }];
        for index in 0..random.usize(2..8) {
            columns.push(Column::random(random, format!("c{index}"), tables));
        }
        let mut table = Self {
            name,
            columns,
            root: random.u8(0..5) < 3,
            max_rows: (random.u8(0..8) == 0).then(|| random.u64(1..8)),
            indexes: Vec::new(),
        };
        for _ in 0..random.u8(0..3) {
            table.add_index(random);
        }
        table
    }

    fn add_index(&mut self, random: &mut Rng) {
        let usable: Vec<&String> = self
            .columns
            .iter()
            .filter(|column| !column.ephemeral)
            .map(|column| &column.name)
            .collect();
        let first = random.usize(..usable.len());
        let mut index = vec![usable[first].clone()];
        if random.bool() && usable.len() > 1 {
            index.push(usable[(first + 1) % usable.len()].clone());
        }
        if !self.indexes.contains(&index) {
            self.indexes.push(index);
        }
    }

    fn json(&self) -> Value {
        let columns: Map<String, Value> = self
            .columns
            .iter()
            .map(|column| (column.name.clone(), column.json()))
            .collect();
        let mut table = json!({"columns": columns});
        if self.root {
            table["isRoot"] = json!(true);
        }
        if let Some(rows) = self.max_rows {
            table["maxRows"] = json!(rows);
        }
        if !self.indexes.is_empty() {
            table["indexes"] = json!(self.indexes);
        }
        table
    }
}

impl Schema {
    /// Returns a schema of a few tables. At least one is a root table.
    #[must_use]
    pub fn random(random: &mut Rng) -> Self {
        let names: Vec<String> = (0..random.usize(1..5)).map(|i| format!("t{i}")).collect();
        let mut tables: Vec<Table> = names
            .iter()
            .map(|name| Table::random(random, name.clone(), &names))
            .collect();
        tables[0].root = true;
        Self { edition: 0, tables }
    }

    /// Returns the table with this name.
    #[must_use]
    pub fn table(&self, name: &str) -> Option<&Table> {
        self.tables.iter().find(|table| table.name == name)
    }

    /// Returns the schema as JSON.
    #[must_use]
    pub fn json(&self) -> Value {
        let tables: Map<String, Value> = self
            .tables
            .iter()
            .map(|table| (table.name.clone(), table.json()))
            .collect();
        json!({"name": "d", "version": format!("1.0.{}", self.edition), "tables": tables})
    }

    /// Returns a changed schema for a conversion. The existing rows may violate it, and it may be invalid.
    #[must_use]
    pub fn altered(&self, random: &mut Rng) -> Self {
        let mut schema = self.clone();
        schema.edition += 1;
        for _ in 0..random.u8(1..4) {
            schema.alter(random);
        }
        schema
    }

    fn alter(&mut self, random: &mut Rng) {
        let names: Vec<String> = self.tables.iter().map(|table| table.name.clone()).collect();
        let edition = self.edition;
        let chosen = random.usize(..self.tables.len());
        let table = &mut self.tables[chosen];
        match random.u8(0..12) {
            0..4 => {
                let name = format!("n{edition}x{}", random.u8(0..10));
                if !table.columns.iter().any(|column| column.name == name) {
                    table.columns.push(Column::added(random, name, &names));
                }
            }
            4 if table.columns.len() > 2 => {
                let index = random.usize(1..table.columns.len());
                let column = table.columns.remove(index);
                table.indexes.retain(|index| !index.contains(&column.name));
            }
            5 => {
                let index = random.usize(1..table.columns.len());
                table.columns[index].loosen();
            }
            6 => table.add_index(random),
            7 => {
                table.indexes.pop();
            }
            8 => table.max_rows = Some(random.u64(1..10)),
            9 => table.root = !table.root || chosen == 0,
            10 if self.tables.len() > 1 && random.bool() => {
                self.tables.remove(chosen);
            }
            _ => {
                let name = format!("n{edition}");
                if !names.contains(&name) {
                    self.tables.push(Table::random(random, name, &names));
                }
            }
        }
    }
}
