//! Tests of the decisions: by scripts, and in simulated clusters.

mod scripts;
mod simulation;
