//! What the model learns about the rest of the workspace: the [`brief`] at the start of a session, [`messages`]
//! from other agents and from people, and when to [`reinstall`] dependencies.

mod brief;
mod hotspots;
mod landings;
mod messages;
mod reinstall;
