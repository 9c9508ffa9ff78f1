//! The transit switches that the settings ask for. [`plan`] decides the changes, and [`reconciler`] makes them.

pub(crate) mod agreement;
pub mod plan;
pub mod reconciler;
