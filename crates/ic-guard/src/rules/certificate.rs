//! Handles the common names that `ovs-pki` issues: `NAME id:UUID`, with a new UUID at each renewal.

/// The suffix of a name in a rule that matches any ID.
const ANY_ID: &str = " id:*";

/// Returns a common name, or a name in a rule, up to its ID.
pub fn without_id(name: &str) -> &str {
    name.split_once(" id:").map_or(name, |(start, _)| start)
}

/// Returns whether a name in a rule matches any ID.
pub fn has_any_id(name: &str) -> bool {
    name.ends_with(ANY_ID)
}

/// Returns the name for a rule that also matches the renewals of a certificate. `None` if the name has no ID.
pub fn renewable_name(common_name: &str) -> Option<String> {
    let (name, id) = common_name.rsplit_once(" id:")?;
    let is_id = !id.is_empty() && id.chars().all(|c| c.is_ascii_hexdigit() || c == '-');
    is_id.then(|| format!("{name}{ANY_ID}"))
}

/// Returns whether a name that a rule lists admits the certificate with this common name.
pub fn matches_certificate(listed: &str, common_name: &str) -> bool {
    listed == common_name || renewable_name(common_name).is_some_and(|it| it == listed)
}
