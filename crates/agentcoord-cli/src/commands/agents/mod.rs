//! `agents`: the registered agents, and what a shell agent reports about itself.

mod deregister;
mod detail;
mod end;
mod evict;
mod heartbeat;
mod leave;
mod list;
mod register;
mod show;
mod tell;
mod update;
pub(crate) mod view;

super::noun! {
    /// What to do with agents.
    enum Verb {
        /// List agents
        List(list),
        /// Register this shell as an agent
        Register(register),
        /// Send a heartbeat of this agent
        Heartbeat(heartbeat),
        /// Update the status of this agent
        Update(update),
        /// End this agent's session: releases its locks, returns its tasks to the queue
        Deregister(deregister),
        /// Write to an agent
        #[command(alias = "message")]
        Tell(tell),
        /// Expect no progress of an agent for a time: it does not count as stuck; for people only
        Leave(leave),
        /// End the session of an agent that hangs, and with --kill its process; for people only
        Evict(evict),
        /// Show one agent
        Show(show),
    }
}
