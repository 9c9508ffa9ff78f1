//! Background file I/O. The view does not wait for it, because a disk can hang.

use std::time::{Duration, Instant};

use futures_util::FutureExt;
use ovsdb_util::panics;
use tokio::task::{JoinHandle, spawn_blocking};

/// A value that is lent to one job at a time on a blocking thread. Nothing queues up behind a job that hangs.
pub struct Background<T> {
    /// `None` during a job.
    value: Option<T>,
    /// The job in progress, and when it has started.
    job: Option<(JoinHandle<T>, Instant)>,
}

impl<T: Send + 'static> Background<T> {
    pub fn new(value: T) -> Background<T> {
        Background {
            value: Some(value),
            job: None,
        }
    }

    /// Returns the value, or `None` if a job has it.
    pub fn idle(&mut self) -> Option<&T> {
        if let Some(result) = self.job.as_mut().and_then(|(job, _)| job.now_or_never()) {
            (self.value, self.job) = (result.ok(), None);
        }
        self.value.as_ref()
    }

    /// Returns for how long the job in progress has been running, as of the last call of [`Background::idle`].
    pub fn busy_for(&self) -> Duration {
        let job = self.job.as_ref();
        job.map_or(Duration::ZERO, |(_, started)| started.elapsed())
    }

    /// Starts a job, unless the last one is still running as far as [`Background::idle`] has seen. Must be called in a
    /// runtime.
    pub fn start(&mut self, work: impl FnOnce(&mut T) + Send + 'static) {
        if let Some(mut value) = self.value.take() {
            let job = spawn_blocking(move || {
                // A job that has panicked is logged, and the next one starts over.
                panics::catch(|| work(&mut value));
                value
            });
            self.job = Some((job, Instant::now()));
        }
    }

    /// Waits for the job in progress.
    pub async fn finish(&mut self) {
        if let Some((job, _)) = self.job.take() {
            self.value = job.await.ok();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn job_that_panics_returns_the_value() {
        let mut background = Background::new(true);
        background.start(|is_fatal| {
            *is_fatal = panics::is_fatal();
            panic!("broken");
        });
        background.finish().await;
        assert_eq!(background.idle(), Some(&false));
    }

    #[tokio::test]
    async fn job_that_hangs_blocks_no_caller_and_admits_no_other() {
        let (release, hang) = std::sync::mpsc::channel();
        let mut background = Background::new(0);
        background.start(move |value| *value = hang.recv().expect("a value"));
        assert_eq!(background.idle(), None);
        background.start(|value| *value = 2);
        release.send(1).expect("the job waits");
        background.finish().await;
        assert_eq!(background.idle(), Some(&1));
    }
}
