//! `team`, with shell scripts as its agents.

mod fixture;
mod outages;
mod simulation;
mod starting;
mod tasks;
