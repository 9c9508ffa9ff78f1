//! How the flags of `guard` read names. They forgive quotes and spaces, so some names cannot be typed, and no command
//! may be suggested for those.

use ic_addresses::unquoted;
use ovsdb_util::text::{is_invisible, is_pem_content};

/// Maximum number of characters of a name in a violation. A longer one is cut off.
pub(crate) const MAX_NAME: usize = 100;

/// Returns whether a name in a violation is the whole name.
pub fn is_whole(name: &str) -> bool {
    name.chars().count() <= MAX_NAME
}

/// Returns a name without the quotes and spaces around it.
///
/// # Errors
/// If what is left is unlikely to be meant as a name.
pub fn name(text: &str) -> Result<String, String> {
    match unquoted(text) {
        "" => Err("the name is empty".to_owned()),
        name if is_pem_content(name) => Err("this is a key or certificate, not a name".to_owned()),
        name if name.contains(is_invisible) => {
            Err("the name has an invisible character".to_owned())
        }
        name => Ok(name.to_owned()),
    }
}

/// Returns a certificate's common name like [`name`], and without the label with which OpenSSL prints a subject.
///
/// # Errors
/// As [`name`].
pub fn common_name(text: &str) -> Result<String, String> {
    let whole = name(text)?;
    let mut labels = ["CN=", "CN = "].into_iter();
    name(
        labels
            .find_map(|it| whole.strip_prefix(it))
            .unwrap_or(&whole),
    )
}

/// Returns whether a name is read as it is.
pub fn is_name(text: &str) -> bool {
    name(text).as_deref() == Ok(text)
}

/// Returns whether a common name is read as it is.
pub fn is_common_name(text: &str) -> bool {
    common_name(text).as_deref() == Ok(text)
}

/// Returns whether a list of patterns reads a text as one pattern, and as it is.
pub fn is_pattern(text: &str) -> bool {
    is_name(text) && !text.contains(',')
}

/// Returns whether a list of patterns reads a switch's name as that switch alone.
pub fn is_switch(text: &str) -> bool {
    is_pattern(text) && !text.contains(['*', '?'])
}
