//! `team`, with shell scripts as its agents.

pub(crate) mod fixture;
mod guide;
mod machines;
mod outages;
mod records;
mod runs;
mod simulation;
mod splitting;
mod starting;
mod tasks;
mod weeks;
