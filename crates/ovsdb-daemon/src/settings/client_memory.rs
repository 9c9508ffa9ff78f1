//! The limit on the memory that all clients together can make the server hold.

use std::sync::Arc;

use ovsdb_server::memory::{ClientMemory, MIN_LIMIT, MemoryConfig};

use super::{SettingError, Sources};
use crate::cgroup;

/// Reads the limit in bytes from `--client-memory` or its variable. Returns `None` for the default.
pub fn client_memory_limit(
    sources: &Sources<'_>,
    flag: &Option<String>,
) -> Result<Option<usize>, SettingError> {
    let given = sources.either("--client-memory", flag, "OVN_IC_DB_CLIENT_MEMORY")?;
    let Some(given) = given.filter(|given| given.word() != "auto") else {
        return Ok(None);
    };
    match size(&given.word()) {
        Some(bytes) if bytes >= MIN_LIMIT => Ok(Some(bytes)),
        _ => Err(given.reject(format!(
            "must be auto, or a size of at least {}MiB with its unit, such as 512MiB or 1.5GiB",
            MIN_LIMIT >> 20
        ))),
    }
}

/// Creates the memory for all clients of this process. Without a `limit`, it follows the databases and the cgroup.
pub fn client_memory(limit: Option<usize>) -> Arc<ClientMemory> {
    let cgroup = cgroup::memory_limit();
    ClientMemory::new(MemoryConfig { limit, cgroup })
}

/// Parses a size in lower case. As in `dd` and `truncate`, "mb" is a power of 1000, and "m" and "mib" are one of 1024.
fn size(text: &str) -> Option<usize> {
    let number = text.trim_end_matches(|c: char| c.is_ascii_alphabetic());
    let unit = &text[number.len()..];
    let (power, base): (_, f64) = match unit.split_at_checked(1) {
        None | Some(("b", "")) => (0, 1.0),
        Some((prefix, suffix)) => {
            let power = ["k", "m", "g", "t"].iter().position(|it| *it == prefix)?;
            match suffix {
                "" | "i" | "ib" => (power + 1, 1024.0),
                "b" => (power + 1, 1000.0),
                _ => return None,
            }
        }
    };
    let bytes = number.trim_end().parse::<f64>().ok()? * base.powi(i32::try_from(power).ok()?);
    // The upper bound leaves room to calculate with the limit.
    (0.0..=(usize::MAX / 2048) as f64)
        .contains(&bytes)
        .then_some(bytes as usize)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sizes_are_read_as_people_type_them() {
        for text in [
            "512m",
            "512mi",
            "512mib",
            "512 mib",
            "0.5g",
            "524288k",
            "536870912",
            "536870912b",
        ] {
            assert_eq!(size(text), Some(512 << 20), "{text}");
        }
        assert_eq!(size("2gb"), Some(2_000_000_000));
        for text in [
            "", "m", "-1g", "1x", "1mm", "1,5g", "nan", "inf", "1e30g", "1é", "50%",
        ] {
            assert_eq!(size(text), None, "{text}");
        }
    }
}
