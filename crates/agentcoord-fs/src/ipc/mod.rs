//! Communication between the processes on one host, without a server.
//!
//! [`file_lock`] and [`fair_file_lock`] lock files. [`signals`] notifies waiters of commits, through their
//! [`subscriber`] if they're in this process and through a file otherwise. [`mode_word`] publishes the active backend.
//! [`process`] checks which processes are alive, and [`clock`] reads a clock that they all share. [`watermarks`]
//! say how far the event log has been copied and synced.

pub(crate) mod clock;
pub(crate) mod fair_file_lock;
pub(crate) mod file_lock;
pub(crate) mod mode_word;
pub mod process;
pub(crate) mod signals;
pub(crate) mod subscriber;
pub(crate) mod watermarks;
