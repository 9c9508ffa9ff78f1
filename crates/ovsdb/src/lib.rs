//! OVSDB's data model and its notation: atoms, datums, schemas, conditions, mutations and JSON-RPC
//! messages (RFC 7047, with the deviations of `ovsdb-server`).
//!
//! The crate contains values only: no rows, transactions, files, sockets or clocks. Input is parsed
//! from [`json::Json`]. An [`Error`] has the same text as in `ovsdb-server`.

pub mod atom;
mod atom_parse;
pub mod column_type;
pub mod condition;
pub mod datum;
mod datum_algebra;
mod datum_parse;
pub mod datum_print;
pub mod error;
mod ids;
pub mod json;
pub mod jsonrpc;
pub mod members;
pub mod mutation;
pub mod names;
pub mod schema;
mod schema_parse;
pub use schema_parse::parse_column_names;
mod schema_print;
mod size;

pub use atom::{Atom, AtomicType};
pub use column_type::{BaseType, ColumnType, RefType};
pub use condition::{Clause, Condition, Function};
pub use datum::Datum;
pub use error::{Error, Tag};
pub use ids::{ColumnId, TableId};
pub use mutation::{Mutation, Mutator};
pub use names::{Names, NoNames};
pub use schema::{Column, Schema, TableSchema};
pub use uuid::Uuid;
