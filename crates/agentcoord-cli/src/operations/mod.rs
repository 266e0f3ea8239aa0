//! Steps that several commands share. They combine library calls with what only the CLI has: notes, signals and errors
//! with next steps. Commands use these rather than each other.

pub(crate) mod agents;
pub(crate) mod blocked;
pub(crate) mod board;
pub(crate) mod checks;
pub(crate) mod delivery;
pub(crate) mod feedback;
pub(crate) mod inbox;
pub(crate) mod land_workers;
pub(crate) mod landings;
pub(crate) mod locks;
pub(crate) mod losses;
pub(crate) mod outcomes;
pub(crate) mod reinstall;
pub(crate) mod runs;
pub(crate) mod selection;
pub(crate) mod session;
pub(crate) mod tags;
pub(crate) mod tasks;
