//! `land-worker`, a hidden command: the process that lands a branch. The command table needs one module per command.

pub(crate) use super::land::worker::{Args, run};
