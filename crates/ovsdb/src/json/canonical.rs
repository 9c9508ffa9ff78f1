//! The canonical text of a value, which OVSDB's error texts quote: no white space, sorted members, and one
//! notation for numbers and strings.

use std::borrow::Cow;

use super::number::Number;
use super::token::JsonKind;
use super::value::Json;
use super::write;

impl<'a> Json<'a> {
    /// Returns the members sorted by name. Of duplicates, only the last one is returned.
    pub fn sorted_members(self) -> impl Iterator<Item = (Cow<'a, str>, Json<'a>)> {
        let members = self.members_by_bytes().into_iter();
        members.map(|(name, value)| (String::from_utf8_lossy(&name).into_owned().into(), value))
    }

    /// Like [`Json::sorted_members`], with names that may be invalid UTF-8.
    fn members_by_bytes(self) -> Vec<(Cow<'a, [u8]>, Json<'a>)> {
        let mut members: Vec<_> = self
            .members()
            .map(|(name, value)| (name.string_bytes().unwrap_or_default(), value))
            .collect();
        members.reverse();
        members.sort_by(|a, b| a.0.cmp(&b.0));
        members.dedup_by(|a, b| a.0 == b.0);
        members
    }

    /// Returns the canonical text for display. U+FFFD replaces invalid UTF-8.
    pub fn canonical(self) -> String {
        String::from_utf8_lossy(&self.canonical_bytes()).into_owned()
    }

    /// Returns the canonical text. Two values are equal if and only if their canonical texts are.
    pub fn canonical_bytes(self) -> Vec<u8> {
        let mut out = Vec::with_capacity(self.source().len());
        append(self, &mut out);
        out
    }
}

/// Appends the canonical text. The scanner's limit on nesting also limits the recursion.
fn append(json: Json<'_>, out: &mut Vec<u8>) {
    match json.kind() {
        JsonKind::Null => out.extend_from_slice(b"null"),
        JsonKind::False => out.extend_from_slice(b"false"),
        JsonKind::True => out.extend_from_slice(b"true"),
        JsonKind::Integer | JsonKind::Real => match json.number() {
            Some(Number::Integer(integer)) => write::integer(out, integer),
            Some(Number::Real(real)) => write::real(out, real),
            None => {}
        },
        JsonKind::String => write::string_bytes(out, &json.string_bytes().unwrap_or_default()),
        JsonKind::Array => write::array(out, json.elements(), |out, it| append(it, out)),
        JsonKind::Object => {
            out.push(b'{');
            for (i, (name, value)) in json.members_by_bytes().into_iter().enumerate() {
                if i > 0 {
                    out.push(b',');
                }
                write::string_bytes(out, &name);
                out.push(b':');
                append(value, out);
            }
            out.push(b'}');
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::json::Document;

    #[test]
    fn equal_values_have_same_text() {
        let text = r#" { "b" : [ 1.0 , 2.50 , "A\/" ] , "a" : null , "b" : [ -0 ] , "c" : { } } "#;
        let document = Document::parse(text).expect("JSON");
        assert_eq!(document.root().canonical(), r#"{"a":null,"b":[0],"c":{}}"#);
    }
}
