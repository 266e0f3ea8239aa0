//! Sends signals to other processes, and catches those sent to this one.

pub use crate::system::signals::*;
