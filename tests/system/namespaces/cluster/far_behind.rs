//! A follower is cut off until the others have compacted the entries that it lacks.

use anyhow::{Result, ensure};
use test_harness::cluster::Wiring;
use test_harness::cluster::history::Rows;

use crate::ovn::cluster::far_behind::{
    ENTRIES, NO_ID, Watcher, wait_for_snapshot, with_workload, write_without,
};

/// Size of a large row in bytes.
const ROW: usize = 3 << 10;

/// The follower keeps running, and so do its clients' sessions. A network fault is needed for this: a process that was
/// stopped by a signal finds the entries in its socket buffers, and needs no snapshot.
#[test]
fn disconnected_follower_receives_large_snapshot() -> Result<()> {
    with_workload(Wiring::Namespaces, |cluster, workload, follower| {
        let mut session = Watcher::start(cluster, follower, NO_ID, Rows::new())?;
        cluster.network().links()?.isolate(follower)?;
        write_without(cluster, workload, follower, ROW)?;
        cluster.network().links()?.mend_all()?;
        let expected = wait_for_snapshot(cluster, follower, ROW * ENTRIES)?;
        let known = session.last_id.clone();
        ensure!(
            session.follow_to(&expected)?,
            "the server closed the session"
        );
        let again = Watcher::start(cluster, follower, &known, Rows::new())?;
        ensure!(!again.resumed, "resumed across the snapshot");
        ensure!(again.rows == expected, "{} rows", again.rows.len());
        Ok(())
    })
}
