//! Conditions, which select rows (RFC 7047 section 5.1, `<condition>`).

use std::borrow::Cow;
use std::cmp::Ordering;

use crate::atom::AtomicType;
use crate::column_type::ColumnType;
use crate::datum::Datum;
use crate::error::{Error, Tag};
use crate::ids::ColumnId;
use crate::json::{Json, JsonKind};
use crate::names::Names;
use crate::schema::{Column, TableSchema};

/// A function that compares a column with a value.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum Function {
    /// `==`
    Equal,
    /// `includes`
    Includes,
    /// `<=`
    LessOrEqual,
    /// `<`
    Less,
    /// `>=`
    GreaterOrEqual,
    /// `>`
    Greater,
    /// `excludes`
    Excludes,
    /// `!=`
    NotEqual,
}

impl Function {
    pub fn from_name(name: &str) -> Result<Self, Error> {
        Ok(match name {
            "==" => Function::Equal,
            "!=" => Function::NotEqual,
            "<" => Function::Less,
            "<=" => Function::LessOrEqual,
            ">" => Function::Greater,
            ">=" => Function::GreaterOrEqual,
            "includes" => Function::Includes,
            "excludes" => Function::Excludes,
            _ => {
                let details = format!("No function named {name}.");
                return Err(Error::new(Tag::UnknownFunction, details));
            }
        })
    }

    /// Returns whether the function compares by order.
    fn is_order(self) -> bool {
        matches!(
            self,
            Function::Less | Function::LessOrEqual | Function::Greater | Function::GreaterOrEqual
        )
    }
}

/// One clause of a condition.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum Clause {
    /// `true` or `false` instead of a comparison.
    Constant(bool),
    /// A column compared with a value.
    Compare {
        column: ColumnId,
        function: Function,
        /// The value on the right-hand side.
        value: Datum,
    },
}

impl Clause {
    fn parse(json: Json<'_>, table: &TableSchema, names: &mut dyn Names) -> Result<Clause, Error> {
        if let Some(constant) = json.boolean() {
            return Ok(Clause::Constant(constant));
        }
        let (id, function_name, value) = parse_triple(json, table, "condition")?;
        let column = table.column(id);
        let function = Function::from_name(&function_name)?;
        let column_type = &column.column_type;
        let scalar = column_type.is_scalar() || column_type.is_optional_scalar();
        let ordered = matches!(
            column_type.key.atomic,
            AtomicType::Integer | AtomicType::Real
        );
        if function.is_order() && !(scalar && ordered) {
            return Err(type_mismatch(json, &function_name, column));
        }
        let limits = match function {
            Function::Equal | Function::NotEqual => (column_type.min, column_type.max),
            Function::Includes | Function::Excludes if column_type.is_scalar() => (1, 1),
            Function::Includes => (0, column_type.max),
            Function::Excludes => (0, u32::MAX),
            _ => (1, column_type.max),
        };
        Ok(Clause::Compare {
            column: id,
            function,
            value: Datum::parse_with_limits(value, column_type, limits, names)?,
        })
    }

    /// Returns whether a row satisfies the clause. `columns` are its values, indexed by [`ColumnId`].
    pub fn matches(&self, columns: &[Datum], table: &TableSchema) -> bool {
        let (column, function, value) = match self {
            Clause::Constant(constant) => return *constant,
            Clause::Compare {
                column,
                function,
                value,
            } => (*column, *function, value),
        };
        let field = &columns[column.index()];
        match function {
            Function::Equal => field == value,
            Function::NotEqual => field != value,
            Function::Includes => field.includes(value),
            Function::Excludes => field.excludes(value),
            _ => compare_scalars(function, field, value, &table.column(column).column_type),
        }
    }
}

/// Compares by order. A column without a value satisfies no such comparison.
fn compare_scalars(
    function: Function,
    field: &Datum,
    value: &Datum,
    column_type: &ColumnType,
) -> bool {
    debug_assert!(column_type.value.is_none());
    let (Datum::One(field), Datum::One(value)) = (field, value) else {
        return false;
    };
    let order = field.cmp(value);
    match function {
        Function::Less => order == Ordering::Less,
        Function::LessOrEqual => order != Ordering::Greater,
        Function::Greater => order == Ordering::Greater,
        _ => order != Ordering::Less,
    }
}

/// Returns the error for a function or mutator that the type of a column does not have.
pub(crate) fn type_mismatch(json: Json<'_>, operator: &str, column: &Column) -> Error {
    let (name, kind) = (&column.name, column.column_type.to_english());
    let details = format!(
        "Type mismatch: \"{operator}\" operator may not be applied to column {name} of type {kind}."
    );
    Error::syntax(json, details)
}

/// Parses `[column, operator, value]`. `what` is its name in error texts.
pub(crate) fn parse_triple<'a>(
    json: Json<'a>,
    table: &TableSchema,
    what: &str,
) -> Result<(ColumnId, Cow<'a, str>, Json<'a>), Error> {
    let (Some(column), Some(operator), Some(value), 3) = (
        json.element(0).filter(|it| it.kind() == JsonKind::String),
        json.element(1).and_then(Json::string),
        json.element(2),
        json.len(),
    ) else {
        return Err(Error::syntax(json, format!("Parse error in {what}.")));
    };
    let unknown = || table.unknown_column(json, column);
    Ok((
        table.find_json(column).ok_or_else(unknown)?,
        operator,
        value,
    ))
}

/// The clauses of a condition. In an operation's `where` all of them must hold, in a monitor's at least one.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
pub struct Condition {
    /// The clauses in the request's order.
    pub clauses: Vec<Clause>,
}

impl Condition {
    /// Parses an array of clauses.
    pub fn parse(
        json: Json<'_>,
        table: &TableSchema,
        names: &mut dyn Names,
    ) -> Result<Condition, Error> {
        let clauses = json
            .elements()
            .map(|clause| Clause::parse(clause, table, names))
            .collect::<Result<_, _>>()?;
        Ok(Condition { clauses })
    }

    /// Returns whether a row satisfies every clause, as an operation's `where` requires.
    pub fn matches_all(&self, columns: &[Datum], table: &TableSchema) -> bool {
        self.clauses.iter().all(|c| c.matches(columns, table))
    }

    /// Returns whether a row satisfies a clause or there are no clauses, as a monitor's `where` requires.
    pub fn matches_any(&self, columns: &[Datum], table: &TableSchema) -> bool {
        self.clauses.is_empty() || self.clauses.iter().any(|c| c.matches(columns, table))
    }

    /// Returns the value that a column must equal for all clauses to hold, or `None` if no clause demands equality.
    pub fn equal_to(&self, wanted: ColumnId) -> Option<&Datum> {
        self.clauses.iter().find_map(|clause| match clause {
            Clause::Compare {
                column,
                function: Function::Equal,
                value,
            } if *column == wanted => Some(value),
            _ => None,
        })
    }
}
