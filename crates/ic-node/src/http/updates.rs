//! `/live`: notifies open status pages of changes, using server-sent events.
//!
//! An event carries no data; the browser just fetches the page again. A reader that is slow or has silently
//! disconnected therefore has at most one pending event.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::stream::{self, Stream};
use hyper::body::Frame;
use tokio::sync::watch;

/// Minimum time between two updates. Changes in between are coalesced.
const MIN_INTERVAL: Duration = Duration::from_secs(1);
/// Maximum time between two updates, because the ages on the page grow even if nothing changes.
const MAX_INTERVAL: Duration = Duration::from_secs(60);
/// Staggers the readers' events, so that they do not all fetch the page at once.
const READER_DELAY: Duration = Duration::from_millis(1);
/// Maximum delay of a reader's event.
const MAX_READER_DELAY: Duration = Duration::from_secs(1);
/// An event. Its text is for people who read the stream.
const EVENT: &[u8] = b"data: changed\n\n";

/// Numbers the updates, and tells all readers about them.
#[derive(Debug)]
pub struct Updates {
    number: watch::Sender<u64>,
    /// Counts the readers: each one holds a clone.
    readers: Arc<()>,
}

impl Updates {
    pub fn new() -> Updates {
        Updates {
            number: watch::Sender::new(0),
            readers: Arc::new(()),
        }
    }

    /// Returns the number of the last update. All readers share the page that is rendered for an update.
    pub fn current(&self) -> u64 {
        *self.number.borrow()
    }

    /// Returns the number of readers.
    pub fn reader_count(&self) -> usize {
        Arc::strong_count(&self.readers).saturating_sub(1)
    }

    /// Publishes an update after changes, and at least once a minute. Never returns.
    pub async fn run(&self, mut changes: watch::Receiver<u64>) -> Infallible {
        loop {
            let changed = async {
                if changes.changed().await.is_err() {
                    std::future::pending::<()>().await;
                }
            };
            // A change and a timeout both trigger an update.
            let _ = tokio::time::timeout(MAX_INTERVAL, changed).await;
            self.number.send_modify(|number| *number += 1);
            tokio::time::sleep(MIN_INTERVAL).await;
        }
    }

    /// Returns the events of a new reader. The first one comes at once, as something may have changed while the reader
    /// was not connected.
    pub fn events(&self) -> impl Stream<Item = Result<Frame<Bytes>, Infallible>> + Send + 'static {
        let delay =
            READER_DELAY.saturating_mul(u32::try_from(self.reader_count()).unwrap_or(u32::MAX));
        let delay = delay.min(MAX_READER_DELAY);
        let reader = Arc::clone(&self.readers);
        let mut updates = self.number.subscribe();
        updates.mark_changed();
        stream::unfold((updates, reader), move |(mut updates, reader)| async move {
            updates.changed().await.ok()?;
            if !delay.is_zero() {
                tokio::time::sleep(delay).await;
            }
            updates.mark_unchanged();
            let event = Frame::data(Bytes::from_static(EVENT));
            Some((Ok(event), (updates, reader)))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures_util::StreamExt;
    use tokio::time::Instant;

    #[tokio::test]
    async fn readers_hear_of_changes_at_most_once_a_second() {
        let (changes, receiver) = watch::channel(0);
        let updates = Arc::new(Updates::new());
        let running = Arc::clone(&updates);
        tokio::spawn(async move { running.run(receiver).await });
        let mut events = Box::pin(updates.events());
        assert!(events.next().await.is_some(), "the first one comes at once");
        let changing = tokio::spawn(async move {
            loop {
                changes.send_modify(|number| *number += 1);
                tokio::time::sleep(Duration::from_millis(10)).await;
            }
        });
        let began = Instant::now();
        for _ in 0..3 {
            events.next().await;
        }
        assert!(began.elapsed() >= MIN_INTERVAL * 2);

        // A reader that was busy meanwhile has one event waiting, and not one for each update.
        let goal = updates.current() + 3;
        let mut numbers = updates.number.subscribe();
        assert!(numbers.wait_for(|number| *number >= goal).await.is_ok());
        changing.abort();
        events.next().await;
        // The last change can still cause one update.
        let later = events.take_until(tokio::time::sleep(MIN_INTERVAL * 3));
        assert!(later.count().await <= 1, "nothing has changed since then");
    }

    #[tokio::test]
    async fn readers_fetch_the_page_one_after_the_other() {
        let updates = Updates::new();
        let mut readers: Vec<_> = (0..3).map(|_| Box::pin(updates.events())).collect();
        assert_eq!(updates.reader_count(), 3);
        let began = Instant::now();
        for reader in &mut readers {
            reader.next().await;
        }
        assert!(began.elapsed() >= READER_DELAY * 2);
        drop(readers);
        assert_eq!(updates.reader_count(), 0);
    }
}
