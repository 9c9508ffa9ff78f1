//! Monitor updates. Equal monitors of all sessions share one [`SharedMonitor`], which encodes the update of
//! each commit only once.

mod registry;
mod shared_monitor;
mod update_cache;
mod viewer;

pub(crate) use registry::{MonitorRegistry, Subscription};
pub(crate) use shared_monitor::SharedMonitor;
pub(crate) use viewer::{Sight, Viewer};
