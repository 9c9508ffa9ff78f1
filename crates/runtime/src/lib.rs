//! How the program's tasks and threads get along: long work that must not delay other tasks, spawning, and file
//! descriptors and log lines that a peer cannot use without limit.

pub mod blocking;
pub mod descriptors;
mod log_rate_limiter;

pub use log_rate_limiter::LogRateLimiter;
