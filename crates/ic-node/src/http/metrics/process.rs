//! Metrics of the process from proc(5), under the usual names of Prometheus clients.

use std::fs;
use std::sync::LazyLock;

use super::catalogue::{
    PROCESS_CPU, PROCESS_MAX_FDS, PROCESS_OPEN_FDS, PROCESS_RESIDENT, PROCESS_START,
    PROCESS_THREADS, PROCESS_VIRTUAL,
};
use super::exposition::{Exposition, float};
use crate::open_files;

/// The boot time of the machine, in seconds since 1970. `None` if it cannot be read.
static BOOT: LazyLock<Option<u64>> = LazyLock::new(|| {
    let text = fs::read_to_string("/proc/stat").ok()?;
    boot_time(&text)
});

/// Adds the metrics of the process. Those that the system does not provide are omitted.
pub fn add(exposition: &mut Exposition) {
    let stat = fs::read_to_string("/proc/self/stat").ok();
    if let Some(stat) = stat.and_then(|text| Stat::parse(&text)) {
        let ticks = float(rustix::param::clock_ticks_per_second());
        let page = u64::try_from(rustix::param::page_size()).unwrap_or(0);
        exposition.add(&PROCESS_CPU, &[], float(stat.cpu) / ticks);
        exposition.number(&PROCESS_THREADS, &[], stat.threads);
        exposition.number(&PROCESS_VIRTUAL, &[], stat.virtual_bytes);
        exposition.number(&PROCESS_RESIDENT, &[], stat.resident_pages * page);
        if let Some(boot) = *BOOT {
            let start = float(boot) + float(stat.start) / ticks;
            exposition.add(&PROCESS_START, &[], start);
        }
    }
    if let Some(open) = open_files::count() {
        exposition.number(&PROCESS_OPEN_FDS, &[], open);
    }
    if let Some(limit) = open_files::limit() {
        exposition.number(&PROCESS_MAX_FDS, &[], limit);
    }
}

/// Some fields of `/proc/self/stat`. Times are in clock ticks.
#[derive(Debug, PartialEq, Eq)]
struct Stat {
    cpu: u64,
    threads: u64,
    /// The start time of the process, since the boot time.
    start: u64,
    virtual_bytes: u64,
    resident_pages: u64,
}

impl Stat {
    fn parse(text: &str) -> Option<Stat> {
        // The second field is the process's name in parentheses, which may contain spaces and parentheses.
        let (_, rest) = text.rsplit_once(") ")?;
        let fields: Vec<&str> = rest.split_whitespace().collect();
        // `fields` begins with the third field.
        let field = |number: usize| -> Option<u64> { fields.get(number - 3)?.parse().ok() };
        Some(Stat {
            cpu: field(14)?.checked_add(field(15)?)?,
            threads: field(20)?,
            start: field(22)?,
            virtual_bytes: field(23)?,
            resident_pages: field(24)?,
        })
    }
}

fn boot_time(text: &str) -> Option<u64> {
    let line = text.lines().find_map(|line| line.strip_prefix("btime "));
    line?.trim().parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn process_name_may_contain_parentheses() {
        let text = "7 (a) b (c) S 1 7 7 0 -1 4194304 100 0 0 0 250 50 0 0 20 0 3 0 9000 4096000 \
                    250 18446744073709551615 1 1 0";
        let stat = Stat {
            cpu: 300,
            threads: 3,
            start: 9000,
            virtual_bytes: 4_096_000,
            resident_pages: 250,
        };
        assert_eq!(Stat::parse(text), Some(stat));
        assert_eq!(Stat::parse("7 (a) S 1"), None);
        assert_eq!(boot_time("cpu 1\nbtime 1700000000\n"), Some(1_700_000_000));
    }

    #[test]
    fn metrics_of_this_process_are_read() {
        let mut exposition = Exposition::default();
        add(&mut exposition);
        let text = exposition.text().expect("text");
        for name in ["process_cpu_seconds_total", "process_start_time_seconds"] {
            assert!(text.contains(name), "{text}");
        }
    }
}
