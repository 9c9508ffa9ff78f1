//! Monitor updates. Equal monitors of all sessions share one [`SharedMonitor`], which encodes the update of
//! each commit only once.

mod registry;
mod shared_monitor;

pub(crate) use registry::{MonitorRegistry, Subscription};
pub(crate) use shared_monitor::{SharedMonitor, Update};
