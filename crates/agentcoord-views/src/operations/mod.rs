//! Steps that several subjects share. They combine library calls with notes, and errors with next steps.

pub mod agents;
pub mod blocked;
pub mod board;
pub mod delivery;
pub mod feedback;
pub mod inbox;
pub mod landings;
pub mod locks;
pub(crate) mod losses;
pub mod outcomes;
pub mod process_tree;
pub mod programs;
pub mod runs;
pub(crate) mod tags;
pub mod tasks;
pub mod threads;
pub mod typed_json;
