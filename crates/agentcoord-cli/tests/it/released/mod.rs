//! Backward compatibility: scripts and data from earlier releases, which are kept in `compat/`, still work.

mod answers;
mod outcomes;
mod repository;
mod scripts;
mod snapshots;
mod stored;
mod tasks;
mod team;
mod upgrade;
