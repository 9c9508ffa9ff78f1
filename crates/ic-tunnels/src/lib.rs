//! Keeps what gateways measure with `ping --publish`, and says what it means. This crate does no I/O.
//!
//! A gateway sends a [`publication`], in which a failing path has one of the [`causes`] that `ping` knows. The [`store`]
//! keeps the latest one of each gateway. A [`survey`] compares them with the rows, and gives the view and the findings.
//! A lasting fault stays until its path answers, and is [`saved`] across restarts.
//! The tunnels that no path measures are those of the [`pairs`] that exchange marked packets.

pub mod addresses;
pub mod advice;
mod blame;
pub mod causes;
mod continuity;
mod cut_offs;
mod entry;
mod findings;
pub mod layout;
pub mod memory;
pub mod pairs;
pub mod port_mtus;
pub mod publication;
pub mod saved;
mod selection;
mod silence;
pub mod store;
mod summary;
pub mod survey;
mod trace;

pub use findings::Judgement;

#[cfg(test)]
mod tests;
