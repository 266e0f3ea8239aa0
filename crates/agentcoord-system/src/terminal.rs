//! Reads keys from the terminal, and detects when stdout is closed.

pub use crate::system::terminal::*;
