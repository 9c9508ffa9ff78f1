//! Formats of the messages by which an ovn-ic-db follower requests a schema conversion from an ovn-ic-db leader.

use bytes::Bytes;
use ovsdb::json::{Document, write};
use ovsdb::{Schema, Uuid};

/// Kind of the message that requests a conversion: `[ID, schema]`.
pub(super) const CONVERT: &str = "convert";
/// Kind of the reply to [`CONVERT`]: `[ID, whether the data was converted]`.
pub(super) const CONVERTED: &str = "converted";

/// Returns the data of the reply to a conversion request.
pub(super) fn write_conversion_reply(id: Uuid, converted: bool) -> Bytes {
    format!("[\"{id}\",{converted}]").into()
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

/// Parses the reply to a conversion request. Returns the ID of the request and whether the leader has converted the
/// data, or `None` if the message is malformed.
pub fn read_conversion_reply(data: &Bytes) -> Option<(Uuid, bool)> {
    let document = Document::parse(data.clone()).ok()?;
    let root = document.root();
    let id = root.element(0)?.string()?.parse().ok()?;
    Some((id, root.element(1)?.source() == b"true"))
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
        assert_eq!(read_conversion_reply(&reply), Some((id, true)));
        assert_eq!(write_conversion_reply(id, true), reply);
        for malformed in ["", "[]", "{}", r#"["x",true]"#, r#"["x"]"#] {
            let data = Bytes::from_static(malformed.as_bytes());
            assert_eq!(read_conversion_reply(&data), None, "{malformed}");
            assert!(read_conversion_request(&data).is_none(), "{malformed}");
        }
    }
}
