//! Formatting of datums: as JSON, and as text for error messages.

use crate::atom::Atom;
use crate::column_type::ColumnType;
use crate::datum::Datum;
use crate::json::write;

/// The precision of printed reals.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RealFormat {
    /// 15 significant digits, as `ovsdb-server` sends them to clients.
    Rounded,
    /// As many digits as are needed to parse the same value again, for files.
    Exact,
}

impl Datum {
    /// Appends the value as JSON.
    pub fn write_json(&self, out: &mut Vec<u8>, column_type: &ColumnType, real_format: RealFormat) {
        let exact_reals = real_format == RealFormat::Exact;
        let write_atom = |out: &mut Vec<u8>, atom: &Atom| atom.write_json(out, exact_reals);
        match self {
            Datum::Empty if column_type.is_map() => out.extend_from_slice(b"[\"map\",[]]"),
            Datum::Empty => out.extend_from_slice(b"[\"set\",[]]"),
            Datum::One(atom) => write_atom(out, atom),
            Datum::Set(atoms) => {
                out.extend_from_slice(b"[\"set\",");
                write::array(out, &**atoms, write_atom);
                out.push(b']');
            }
            Datum::Map(pairs) => {
                out.extend_from_slice(b"[\"map\",");
                write::array(out, &**pairs, |out, (key, value)| {
                    write::array(out, [key, value], write_atom);
                });
                out.push(b']');
            }
        }
    }

    /// Returns the value as error texts show it, such as `[1, 2]` or `{a=b}`.
    pub fn to_text(&self, column_type: &ColumnType) -> String {
        let mut out = String::new();
        let (open, close) = if column_type.is_map() {
            ('{', '}')
        } else {
            ('[', ']')
        };
        let bracketed = column_type.max > 1 || self.is_empty();
        if bracketed {
            out.push(open);
        }
        let mut separator = "";
        for (key, value) in self.elements() {
            out.push_str(std::mem::replace(&mut separator, ", "));
            key.write_text(&mut out);
            if let Some(value) = value {
                out.push('=');
                value.write_text(&mut out);
            }
        }
        if bracketed {
            out.push(close);
        }
        out
    }
}
