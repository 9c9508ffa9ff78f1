//! Supplies the state of the process, such as its uptime and memory use, for a database's status report.

use std::fs;
use std::path::Path;
use std::sync::Arc;
use std::time::Instant;

use ovsdb_server::database_handles::{DatabaseHandle, Databases};
use ovsdb_server::local_members::LocalMembers;
use ovsdb_server::remotes::ServedPort;
use ovsdb_server::report::milliseconds;
use ovsdb_server::report::{
    ContextProvider, FileReport, ProblemReport, ProcessContext, ProcessReport,
};

use crate::logging::DatabaseLog;

/// Returns the function that describes the process for a database's name. `version` is the program's name and version.
pub fn reporter(
    version: &str,
    databases: Arc<Databases>,
    members: Arc<LocalMembers>,
    port: Option<Arc<ServedPort>>,
    log: DatabaseLog,
) -> ContextProvider {
    let program = version.to_owned();
    let started = Instant::now();
    Box::new(move |name| ProcessContext {
        process: ProcessReport {
            program: program.clone(),
            id: std::process::id(),
            uptime: milliseconds(started.elapsed()),
            memory: resident_bytes(Path::new("/proc/self/statm")),
        },
        problem: log.problem().map(|problem| ProblemReport {
            level: problem.level.to_owned(),
            message: problem.message,
            age: u64::try_from(problem.at.elapsed().as_millis()).unwrap_or(u64::MAX),
        }),
        port_failure: port.as_ref().and_then(|port| port.failure()),
        file: databases.get(name).and_then(|handle| file_report(&handle)),
        member: members.get(name).map(|member| member.status()),
    })
}

/// Returns the state of the database's file, or `None` if the cluster member has not opened it.
fn file_report(handle: &DatabaseHandle) -> Option<FileReport> {
    let (path, status, compacted, compaction_failure) = match handle {
        DatabaseHandle::Standalone(database) => {
            let file = &database.log;
            let path = file.path().to_owned();
            (
                path,
                file.status(),
                file.last_compaction(),
                file.counters().rewriting_failure(),
            )
        }
        DatabaseHandle::Member(member) => {
            let node = member.node()?;
            let status = node.file_status()?;
            let failure = node.counters().file.rewriting_failure();
            let path = node.path().to_owned();
            (path, status, node.last_compaction(), failure)
        }
    };
    Some(FileReport {
        path: path.display().to_string(),
        size: status.size,
        compact_size: status.base,
        compacted: compacted.map(milliseconds),
        is_only_in_memory: status
            .failed
            .as_ref()
            .is_some_and(|it| it.is_only_in_memory()),
        failure: status
            .failed
            .or(status.displaced)
            .map(|error| error.to_string()),
        compaction_failure,
    })
}

/// Returns the size of the resident set in bytes (proc(5), `statm`), or `None` if the file cannot be read.
fn resident_bytes(statm: &Path) -> Option<u64> {
    let text = fs::read_to_string(statm).ok()?;
    let pages: u64 = text.split_whitespace().nth(1)?.parse().ok()?;
    let page = u64::try_from(rustix::param::page_size()).ok()?;
    pages.checked_mul(page)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn resident_bytes_are_read_from_statm() {
        let bytes = resident_bytes(Path::new("/proc/self/statm"));
        assert!(bytes > Some(1 << 16), "{bytes:?}");
        assert_eq!(resident_bytes(Path::new("/nowhere")), None);
    }
}
