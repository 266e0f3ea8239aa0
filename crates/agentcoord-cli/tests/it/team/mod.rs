//! `team`, with shell scripts as its agents.

pub(crate) mod fixture;
mod guide;
mod outages;
mod simulation;
mod starting;
mod tasks;
