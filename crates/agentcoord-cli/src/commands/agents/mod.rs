//! `agents`: lists and manages registered agents, and lets a shell agent report its own status.

mod deregister;
mod evict;
mod heartbeat;
mod leave;
mod list;
mod register;
mod show;
mod tell;
mod update;

super::noun! {
    /// The `agents` subcommands.
    enum Verb {
        /// List agents
        List(list),
        /// Register this shell as an agent
        Register(register),
        /// Send a heartbeat to keep this agent's session alive
        Heartbeat(heartbeat),
        /// Update this agent's status
        Update(update),
        /// End this agent's session, releasing its locks and returning its tasks to the queue
        Deregister(deregister),
        /// Send a message to an agent
        Tell(tell),
        /// Temporarily stop reporting an agent as stuck (people only)
        Leave(leave),
        /// End a hung agent's session, and optionally kill its process (people only)
        Evict(evict),
        /// Show an agent's details
        Show(show),
    }
}
