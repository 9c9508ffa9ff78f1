//! Formats of the messages by which an ovn-ic-db follower requests a schema conversion from an ovn-ic-db leader.

use bytes::Bytes;
use ovsdb::json::{Document, write};
use ovsdb::{Schema, Uuid};
use ovsdb_raft::entry::Index;

/// Kind of the message that requests a conversion: `[ID, schema]`.
pub(super) const CONVERT: &str = "convert";
/// Kind of the reply to [`CONVERT`]: `[ID, whether the data was converted, index]`.
pub(super) const CONVERTED: &str = "converted";

/// The leader's reply to a conversion request.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct ConversionReply {
    pub is_converted: bool,
    /// The leader's last applied index, which includes the conversion.
    pub index: Option<Index>,
}

/// Returns the data of the reply to a conversion request.
pub(super) fn write_conversion_reply(id: Uuid, converted: bool, index: Index) -> Bytes {
    format!("[\"{id}\",{converted},{index}]").into()
}

/// Returns the data of a message that requests a conversion.
pub fn write_conversion_request(id: Uuid, schema: &Schema) -> Bytes {
    let mut data = vec![b'['];
    write::string(&mut data, &id.to_string());
    data.push(b',');
    schema.write_json(&mut data);
    data.push(b']');
    data.into()
}

/// Parses a conversion request. Returns its ID and the schema, or `None` if the message is malformed.
pub fn read_conversion_request(data: &Bytes) -> Option<(Uuid, Schema)> {
    let document = Document::parse(data.clone()).ok()?;
    let root = document.root();
    let id = root.element(0)?.string()?.parse().ok()?;
    Some((id, Schema::parse(root.element(1)?).ok()?))
}

/// Parses the reply to a conversion request. Returns the ID of the request and the reply, or
/// `None` if the message is malformed.
pub fn read_conversion_reply(data: &Bytes) -> Option<(Uuid, ConversionReply)> {
    let document = Document::parse(data.clone()).ok()?;
    let root = document.root();
    let id = root.element(0)?.string()?.parse().ok()?;
    let reply = ConversionReply {
        is_converted: root.element(1)?.source() == b"true",
        index: root.element(2).and_then(|it| it.integer()?.try_into().ok()),
    };
    Some((id, reply))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn conversion_messages_are_parsed() {
        let text =
            r#"{"name":"D","version":"1.0.0","tables":{"T":{"columns":{"a":{"type":"string"}}}}}"#;
        let document = Document::parse(text).expect("JSON");
        let schema = Schema::parse(document.root()).expect("a schema");
        let id = Uuid::from_u128(7);
        let read = read_conversion_request(&write_conversion_request(id, &schema));
        assert_eq!(read, Some((id, schema.clone())));
        let reply = Bytes::from_static(br#"["00000000-0000-0000-0000-000000000007",true]"#);
        for (data, index) in [
            (reply, None),
            (write_conversion_reply(id, true, 9), Some(9)),
        ] {
            let expected = ConversionReply {
                is_converted: true,
                index,
            };
            assert_eq!(read_conversion_reply(&data), Some((id, expected)));
        }
        for malformed in ["", "[]", "{}", r#"["x",true]"#, r#"["x"]"#] {
            let data = Bytes::from_static(malformed.as_bytes());
            assert_eq!(read_conversion_reply(&data), None, "{malformed}");
            assert!(read_conversion_request(&data).is_none(), "{malformed}");
        }
    }
}
