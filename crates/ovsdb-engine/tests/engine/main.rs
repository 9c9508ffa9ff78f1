//! The engine, with scripted and with random transactions.

mod properties;
mod scripts;
