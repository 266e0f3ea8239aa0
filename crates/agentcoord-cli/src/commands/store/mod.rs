//! `store`: the engine that serves the workspace, and the switch to the other one.

mod join;
mod prune;
mod purge;
mod recover;
mod share;
pub(crate) mod show;
mod switch;

super::noun! {
    show;
    /// What to do with the store.
    enum Verb {
        /// Show which backend is active and why, and the state of the other one
        Show(show),
        /// Move the workspace to Redis or SQLite while agents keep working
        Use(switch),
        /// Use the workspace that other clones of this repository have in Redis; for people only
        Join(join),
        /// Open the workspace in Redis for other hosts; for people only
        Share(share),
        /// Delete old finished records; for people only
        Prune(prune),
        /// Delete a namespace with all its data; for people only
        Purge(purge),
        /// Start with an empty database after the old one was lost; for people only
        Recover(recover),
    }
}
