//! The logic of `ovn-ic-db ping`, which sends echo requests through the tunnels between zones as a gateway would. This
//! crate does no I/O.
//!
//! [`plan`] finds the targets in the rows, and [`path`] the tunnel from this [`host`] to each. [`search`] decides what is
//! sent to one target, [`packet`] builds and reads the packets, and [`echoes`] matches the replies. [`report`] has the
//! result. For `--publish`, the [`watcher`] takes the place of the last two, and never ends. Beside it,
//! [`peers`] exchanges [`marked`] packets with the gateways that no path measures.

mod addresses;
pub mod echoes;
pub mod ends;
pub mod flows;
pub mod host;
mod losses;
pub mod marked;
pub mod packet;
pub mod path;
pub mod peers;
pub mod plan;
pub mod replanning;
mod replies;
pub mod report;
pub mod search;
mod sharing;
mod verdict;
pub mod vswitch;
mod watch;
pub mod watcher;
mod wording;

#[cfg(test)]
mod tests;
