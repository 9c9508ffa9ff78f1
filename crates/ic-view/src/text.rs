//! Texts with the meaning of their parts, so that a page can mark up what a terminal prints as it is.

use std::fmt;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// A part of a text.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Span {
    /// Words of this program.
    Plain(String),
    /// Something to type, or the name of a setting.
    Code(String),
    /// A name that a user has chosen. It may contain anything.
    Name(String),
    /// An IP address or a subnet.
    Address(String),
}

impl Span {
    /// Returns the part without its meaning.
    pub fn text(&self) -> &str {
        match self {
            Span::Plain(text) | Span::Code(text) | Span::Name(text) | Span::Address(text) => text,
        }
    }
}

/// A text of parts. JSON contains it as a string.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Text(pub Vec<Span>);

impl Text {
    pub fn new() -> Text {
        Text::default()
    }

    /// Returns whether the text has no characters.
    pub fn is_empty(&self) -> bool {
        self.0.iter().all(|span| span.text().is_empty())
    }

    /// Appends words of this program.
    pub fn plain(mut self, text: impl Into<String>) -> Text {
        self.0.push(Span::Plain(text.into()));
        self
    }

    /// Appends something to type.
    pub fn code(mut self, text: impl Into<String>) -> Text {
        self.0.push(Span::Code(text.into()));
        self
    }

    /// Appends a name that a user has chosen.
    pub fn name(mut self, text: impl Into<String>) -> Text {
        self.0.push(Span::Name(text.into()));
        self
    }

    /// Appends another text.
    pub fn append(mut self, other: Text) -> Text {
        self.0.extend(other.0);
        self
    }

    /// Appends an address or subnet.
    pub fn address(mut self, text: impl Into<String>) -> Text {
        self.0.push(Span::Address(text.into()));
        self
    }
}

impl From<&str> for Text {
    fn from(text: &str) -> Text {
        Text::new().plain(text)
    }
}

impl fmt::Display for Text {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0
            .iter()
            .try_for_each(|span| out.write_str(span.text()))
    }
}

impl Serialize for Text {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for Text {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Text, D::Error> {
        String::deserialize(deserializer).map(|text| Text::new().plain(text))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn json_contains_a_text_as_a_string() {
        let text = Text::new()
            .name("az\"1")
            .plain(" has ")
            .address("10.0.0.0/8");
        let json = serde_json::to_string(&text).expect("JSON");
        assert_eq!(json, r#""az\"1 has 10.0.0.0/8""#);
        let read: Text = serde_json::from_str(&json).expect("a text");
        assert_eq!(read.to_string(), text.to_string());
    }
}
