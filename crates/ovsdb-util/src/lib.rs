//! Shared utilities: counters, escaping of untrusted text, long-running work that must not delay other tasks,
//! periodic timers, the effect of panics, and limits on the threads, file descriptors and log lines that a peer can consume.

pub mod blocking;
pub mod counters;
pub mod date;
pub mod descriptors;
mod limited_read;
mod log_rate_limiter;
pub mod panics;
pub mod renewal;
pub mod text;
mod thread_limit;
pub mod ticks;
mod token_bucket;

pub use limited_read::read_limited;
pub use log_rate_limiter::LogRateLimiter;
pub use thread_limit::ThreadLimit;
pub use token_bucket::TokenBucket;
