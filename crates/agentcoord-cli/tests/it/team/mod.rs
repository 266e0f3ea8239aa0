//! `team`, with shell scripts as its agents.

mod agents;
mod closing;
mod commits;
mod dropping;
mod editing;
mod everyday;
mod feedback;
mod first_run;
pub(crate) mod fixture;
mod handover;
mod machines;
mod outages;
mod records;
mod report;
mod retries;
mod reviewing;
mod reviews;
mod runs;
mod simulation;
mod splitting;
mod starting;
mod submodules;
mod tasks;
mod watching;
mod weeks;
