//! Tests of the program that need other users.

mod foreign;
mod no_threads;
