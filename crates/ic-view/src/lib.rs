//! The view of the interconnection: which zones are connected, who learns what from whom, what is wrong and what
//! to do about it.
//!
//! A [`view::View`] is made from the contents of both databases, the clients that write them, and what the members of
//! the cluster report. The terminal, JSON, metrics and the page in the browser all show this view, and none of them
//! computes anything of its own. Nothing here does I/O or reads a clock.
//!
//! # Terms
//!
//! | Term | Meaning |
//! |---|---|
//! | issue | something that is wrong now; it becomes a *finding* when it has lasted its delay |
//! | entrance | the way into a zone that a route names: a switch, a route table and a next hop |
//! | meeting | the zones that advertise a prefix or one that overlaps it |
//! | stray | a port whose address is outside the network of the other ports of its switch |
//! | fleeting route | a route that was just deleted, and is expected back at once |
//! | mend | the remedy and commands that several kinds of issues share |
//! | sighting | what one server has seen of a session that has written a zone's rows |
//! | census | all zones and all sessions at one time, from which follows which zones are connected |
//! | shortage | several zones have fewer sessions than they need, and it is unknown which of them lack one |
//! | contest | several clients write the rows of one zone, as two clusters with one name do |
//! | hold | a northbound database that was created empty closes the sessions of an earlier database's zones |
//! | visit | a session that has ended after its client has read the server's role in `_Server` |

pub mod acceptance;
pub mod clients;
pub mod clock_step;
pub mod contents;
#[cfg(any(test, feature = "examples"))]
pub mod examples;
pub mod finding;
pub mod format;
pub mod guard;
pub mod guard_report;
mod hashes;
pub mod input;
mod kube_ovn;
pub mod learning;
pub mod listing;
pub mod listing_issues;
pub mod observer;
pub mod ovn_bugs;
pub mod page;
mod renaming;
pub mod row;
pub mod terminal;
pub mod text;
mod time;
pub mod tls_report;
pub mod unseen;
pub mod view;
