//! Tests of the decisions: by scripts, and by properties of several nodes together.

mod model;
mod properties;
mod scripts;
