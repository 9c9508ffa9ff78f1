//! Cargo needs this library so that the tests can turn on a feature of their own package. See `Cargo.toml`.
