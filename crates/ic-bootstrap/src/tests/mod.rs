//! Tests of the decisions: by scripts, and by properties of several nodes together.

mod properties;
mod scripts;
mod world;
