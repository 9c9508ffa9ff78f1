//! Text made of typed spans, such as names and addresses, so that the page can mark up what a terminal prints plainly.

use std::fmt;
use std::net::IpAddr;

use ipnet::IpNet;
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

    /// Returns the number of sentences. Periods within names, addresses, code and version numbers do not count.
    pub fn sentences(&self) -> usize {
        let words = self.0.iter().map(|span| match span {
            Span::Plain(words) => words.as_str(),
            _ => "x",
        });
        let words: String = words.collect();
        let parts = words.split(". ");
        parts
            .filter(|it| !it.trim().is_empty() && !it.ends_with("e.g"))
            .count()
    }

    /// Appends texts as a list, such as `a, b and c`.
    #[must_use]
    pub fn with_list(mut self, items: impl IntoIterator<Item = Text>, conjunction: &str) -> Text {
        let items: Vec<Text> = items.into_iter().collect();
        let count = items.len();
        for (i, item) in items.into_iter().enumerate() {
            match i {
                0 => {}
                _ if i + 1 == count => self.0.push(Span::Plain(format!(" {conjunction} "))),
                _ => self.0.push(Span::Plain(", ".to_owned())),
            }
            self.0.extend(item.0);
        }
        self
    }

    /// Fills the placeholders of a format. See [`text!`], which checks their number.
    #[doc(hidden)]
    pub fn fill<const N: usize>(format: &str, arguments: [Text; N]) -> Text {
        let (mut spans, mut arguments) = (Vec::new(), arguments.into_iter());
        for piece in format.split_inclusive('}') {
            let (words, placeholder) = piece.split_once('{').unwrap_or((piece, ""));
            let kinds = [Span::Plain, Span::Code].into_iter().cycle();
            let words = words.split('`').zip(kinds).filter(|it| !it.0.is_empty());
            spans.extend(words.map(|(words, kind)| kind(words.to_owned())));
            let argument = arguments.next().unwrap_or_default();
            match placeholder {
                ":name}" => spans.push(Span::Name(argument.to_string())),
                ":address}" => spans.push(Span::Address(argument.to_string())),
                ":code}" => spans.push(Span::Code(argument.to_string())),
                other => {
                    debug_assert!(matches!(other, "" | "}"), "{format}");
                    spans.extend(argument.0);
                }
            }
        }
        Text(spans)
    }
}

/// Makes a [`Text`] of one format string, so that a search finds what the screen says.
///
/// `{:name}`, `{:address}` and `{:code}` take the next argument as such a [`Span`]. `{}` takes a [`Text`] with its spans,
/// and a string or number as words. Backticks enclose code. Arguments are never read as a format.
#[macro_export]
#[doc(hidden)]
macro_rules! format_text {
    ($format:literal $(, $argument:expr)* $(,)?) => {{
        const { assert!($crate::text::placeholders($format) == <[&str]>::len(&[$(stringify!($argument)),*])) };
        $crate::text::Text::fill($format, [$($crate::text::Argument::to_text(&$argument)),*])
    }};
}
#[doc(inline)]
pub use format_text as text;

/// Returns the number of placeholders in a format of [`text!`].
#[doc(hidden)]
pub const fn placeholders(format: &str) -> usize {
    let (mut rest, mut count) = (format.as_bytes(), 0);
    while let [byte, others @ ..] = rest {
        count += (*byte == b'{') as usize;
        rest = others;
    }
    count
}

/// An argument of [`text!`].
pub trait Argument {
    fn to_text(&self) -> Text;
}

impl Argument for Text {
    fn to_text(&self) -> Text {
        self.clone()
    }
}

impl<T: Argument + ?Sized> Argument for &T {
    fn to_text(&self) -> Text {
        T::to_text(self)
    }
}

#[macro_export]
macro_rules! arguments_as_words {
    ($($type:ty),*) => {$(
        impl $crate::text::Argument for $type {
            fn to_text(&self) -> $crate::text::Text {
                self.to_string().into()
            }
        }
    )*};
}
arguments_as_words!(str, String, usize, u64, u32, u16, i64, IpAddr, IpNet);
pub use arguments_as_words;

impl<T: Into<String>> From<T> for Text {
    fn from(words: T) -> Text {
        Text(vec![Span::Plain(words.into())])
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
        String::deserialize(deserializer).map(Text::from)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_format_has_markup() {
        let inner = text!("{:name}", "`{}`");
        let text = text!("Run `a`: {} has {}{:code}", inner, 2_usize, "b");
        let plain = |words: &str| Span::Plain(words.to_owned());
        let code = |words: &str| Span::Code(words.to_owned());
        let name = Span::Name("`{}`".to_owned());
        let expected = [
            plain("Run "),
            code("a"),
            plain(": "),
            name,
            plain(" has "),
            plain("2"),
            code("b"),
        ];
        assert_eq!(text.0, expected);
    }

    #[test]
    fn only_a_period_between_words_ends_a_sentence() {
        let first = text!("Add 10.16.0.0/16, e.g. in OVN 24.03.");
        let second = text!("Run `set NB_Global . options` in {:name}", "a. b");
        assert_eq!(text!("{} {}", first, second).sentences(), 2);
        assert_eq!(Text::new().sentences(), 0);
    }

    #[test]
    fn json_contains_a_text_as_a_string() {
        let text = text!("{:name} has {:address}", "az\"1", "10.0.0.0/8");
        let json = serde_json::to_string(&text).expect("JSON");
        assert_eq!(json, r#""az\"1 has 10.0.0.0/8""#);
        let read: Text = serde_json::from_str(&json).expect("a text");
        assert_eq!(read.to_string(), text.to_string());
    }
}
