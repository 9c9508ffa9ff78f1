//! Spawning tasks without compiling tokio's task machinery for each of them.

use std::pin::Pin;

use futures_util::FutureExt;
use tokio::task::JoinHandle;

/// Spawns a task like `tokio::spawn`, and drops its output. tokio compiles four kinds of tasks for each type of future,
/// which makes the build long and the program large. Here all futures have one type.
pub fn spawn(task: impl Future + Send + 'static) -> JoinHandle<()> {
    spawn_boxed(Box::pin(task.map(drop)))
}

#[inline(never)]
fn spawn_boxed(task: Pin<Box<dyn Future<Output = ()> + Send>>) -> JoinHandle<()> {
    tokio::spawn(task)
}
