//! Selects the encoding of the status page from a request's `Accept-Encoding` (RFC 9110, section 12.5.3).

use bytes::Bytes;
use hyper::HeaderMap;
use hyper::header::ACCEPT_ENCODING;
use ic_protocol::compression;

/// How a body is sent.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Encoding {
    Identity,
    Gzip,
}

impl Encoding {
    /// Returns gzip if the client accepts it, and does not prefer the plain text. A client that names no encoding gets
    /// the plain text, as `curl` does not decompress by default.
    pub fn accepted_by(headers: &HeaderMap) -> Encoding {
        let (mut gzip, mut identity, mut others) = (None, None, None);
        let lines = headers.get_all(ACCEPT_ENCODING).iter();
        let lines = lines.filter_map(|line| line.to_str().ok());
        for entry in lines.flat_map(|line| line.split(',')) {
            let entry = entry.to_ascii_lowercase();
            let (name, parameter) = entry.split_once(';').unwrap_or((&entry, "q=1"));
            // A weight that cannot be read counts as a refusal.
            let weight = parameter.trim().strip_prefix("q=");
            let weight: f32 = weight.and_then(|text| text.parse().ok()).unwrap_or(0.0);
            match name.trim() {
                "gzip" | "x-gzip" => gzip = Some(weight),
                "identity" => identity = Some(weight),
                "*" => others = Some(weight),
                _ => {}
            }
        }
        let [gzip, identity] = [gzip, identity].map(|weight| weight.or(others).unwrap_or(0.0));
        if gzip > 0.0 && gzip >= identity {
            Encoding::Gzip
        } else {
            Encoding::Identity
        }
    }

    /// Returns a body in this encoding. That takes too long for a task's thread.
    ///
    /// # Errors
    /// If the library fails.
    pub fn encode(self, body: Bytes) -> Result<Bytes, String> {
        match self {
            Encoding::Identity => Ok(body),
            Encoding::Gzip => compression::gzip(&body)
                .map(Bytes::from)
                .map_err(|error| error.to_string()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn gzip_is_used_only_if_the_client_wants_it() {
        let of = |lines: &str| {
            let mut headers = HeaderMap::new();
            for line in lines.lines() {
                headers.append(ACCEPT_ENCODING, line.parse().expect("a value"));
            }
            Encoding::accepted_by(&headers)
        };
        for lines in [
            "gzip",
            "gzip, deflate, br, zstd",
            "br\nGZip ; Q=0.5",
            "x-gzip",
            "*",
            "identity;q=0.5, *",
            "*;q=0, gzip;q=0.001",
        ] {
            assert_eq!(of(lines), Encoding::Gzip, "{lines}");
        }
        for lines in [
            "",
            " ",
            "identity",
            "br, gzipped",
            "gzip;q=0",
            "gzip; q=0.000, *",
            "*;q=0",
            "gzip;q=0.5, identity",
            "gzip;q=x",
            "gzip;q=nan",
        ] {
            assert_eq!(of(lines), Encoding::Identity, "{lines}");
        }
    }
}
