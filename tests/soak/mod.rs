//! The tests of `make soak`. They take long, or need an earlier release or Kubernetes, so each is marked `#[ignore]`.

mod before_guard;
pub mod kubernetes;
mod upgrade;
