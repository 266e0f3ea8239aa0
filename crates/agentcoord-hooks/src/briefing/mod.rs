//! What the model learns about the rest of the workspace: the [`brief`] at the start of a session, and [`messages`]
//! from other agents and from people.

mod brief;
mod hotspots;
mod messages;
