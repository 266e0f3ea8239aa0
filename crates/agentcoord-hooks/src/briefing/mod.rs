//! What the model learns about the rest of the workspace: the [`brief`] at the start of a session, [`news`]
//! from other agents and from people, and when to [`reinstall`] dependencies.

pub(crate) mod brief;
mod decisions;
mod hotspots;
pub(crate) mod landings;
pub(crate) mod messages;
pub(crate) mod news;
pub(crate) mod reinstall;
pub(crate) mod tasks;
mod wanted_files;
