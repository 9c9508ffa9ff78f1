//! Schedules the observer's passes.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::select_all;
use ovsdb_server::service::Service;
use ovsdb_util::blocking::spawn_blocking_work;
use ovsdb_util::ticks;
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep, sleep_until};

use super::pass::RESTART_PAUSE;
use super::{Driver, SaveZones, timestamp};

/// Minimum pause between two passes.
const MIN_PAUSE: Duration = Duration::from_millis(200);
/// The pause is this many times as long as the preceding pass, clamped to the minimum and maximum.
const PAUSE_FACTOR: u32 = 20;
/// Maximum pause between two passes, which is also the pause without commits.
const MAX_PAUSE: Duration = Duration::from_secs(1);
/// Pause between two reads of the commits while new clients are writing. A database remembers the clients of only its
/// last 100 commits, and a zone whose only commit is missed stays unidentified.
const FOLLOW_PAUSE: Duration = Duration::from_millis(10);

/// Runs passes until `stopped` is ready, and then saves the files.
pub(super) async fn run(driver: Driver, stopped: oneshot::Receiver<()>) {
    let Some(mut driver) = refresh_until(driver, stopped).await else {
        return;
    };
    driver.files.finish().await;
    let save = |driver: &mut Driver| driver.save_files(timestamp(), SaveZones::Now);
    if let Some(mut driver) = work(driver, save).await {
        driver.files.finish().await;
    }
}

async fn refresh_until(mut driver: Driver, mut stopped: oneshot::Receiver<()>) -> Option<Driver> {
    let servers = driver.servers.iter();
    let services: Vec<_> = servers
        .map(|(_, server)| Arc::clone(&server.service))
        .collect();
    loop {
        // Subscribe first, so that a commit during the pass also ends the wait that follows.
        let changed = next_commit(&services);
        let started = Instant::now();
        driver = work(driver, Driver::refresh).await?;
        let ended = Instant::now();
        let pause = ((ended - started) * PAUSE_FACTOR).clamp(MIN_PAUSE, MAX_PAUSE);
        let earliest = ticks::near(ended + pause);
        loop {
            tokio::select! {
                biased;
                _ = &mut stopped => return Some(driver),
                () = sleep_until(earliest) => break,
                _ = next_commit(&services), if driver.expects_writers => {}
            }
            sleep(FOLLOW_PAUSE).await;
            driver = work(driver, Driver::follow).await?;
        }
        // Poll faster while a database is unavailable, so that its recovery shows at once.
        let latest = if driver.handle.view().is_served() {
            ticks::near(ended + MAX_PAUSE)
        } else {
            earliest
        };
        let handle = driver.handle.clone();
        tokio::select! {
            _ = &mut stopped => return Some(driver),
            _ = changed => {}
            () = handle.woken() => {}
            () = sleep_until(latest) => {}
        }
    }
}

/// Returns a future for the first commit after this call.
fn next_commit(services: &[Arc<Service>]) -> impl Future<Output = ()> {
    let mut changes = Vec::new();
    for service in services {
        let mut change = Box::pin(service.database_changes().notified());
        change.as_mut().enable();
        changes.push(change);
    }
    async {
        select_all(changes).await;
    }
}

/// Runs a step on a blocking thread. After a panic outside the detectors, the observer starts again from the rows. Returns `None` if the runtime
/// is shutting down.
async fn work(mut driver: Driver, step: fn(&mut Driver)) -> Option<Driver> {
    let done = spawn_blocking_work(move || {
        let has_failed = !driver.handle.clone().run_step(|| step(&mut driver));
        (driver, has_failed)
    });
    let (mut driver, has_failed) = done.await.ok()?;
    if has_failed {
        // The next pass resets the observer, as it does when the databases have been loaded.
        driver.served.fill(false);
        driver.expects_writers = false;
        sleep(RESTART_PAUSE).await;
    }
    Some(driver)
}
