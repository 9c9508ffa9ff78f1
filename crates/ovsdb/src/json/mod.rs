//! JSON as OVSDB uses it: framed and checked in one pass, then read in place.
//!
//! [`Scanner`] finds the end of one JSON text in a stream of bytes, checks the text and builds a flat
//! index of its values. [`Document`] is the complete text with that index, and [`Json`] is a cursor
//! into it. There is no tree: each value is parsed on access, as the type that the schema requires.
//!
//! The server has its own parser, because `serde_json` does not meet these needs:
//!
//! - Messages have no length prefix and arrive in pieces. The scanner resumes where it stopped, so it does not parse a
//!   large message again after each read.
//! - A message must be refused as soon as it takes too much memory. [`Scanner::memory`] gives the size of the index
//!   while the text is still arriving.
//! - Numbers must be read and printed as by `ovsdb-server`, for which `1.0` is an integer and a real has 15 digits.
//!
//! Reports and commands have none of these needs, so they use `serde_json`.

mod canonical;
mod number;
mod scan;
mod string;
mod token;
mod value;
pub mod write;

pub use number::{Number, format_real};
pub use scan::{MAX_DEPTH, Scanner, SyntaxError};
pub use token::JsonKind;
pub use value::{Document, Json};
