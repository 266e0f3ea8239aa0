//! `store`: inspects and manages the workspace's backend.

mod join;
mod prune;
mod purge;
mod recover;
mod share;
pub(crate) mod show;
mod switch;
mod upgrade;

super::noun! {
    show;
    /// What to do with the backend.
    enum Verb {
        /// Show the state of both backends, which one is active, and why
        Show(show),
        /// Move the workspace to Redis or SQLite while agents keep working
        Use(switch),
        /// Join the Redis workspace that other clones of this repository use (people only)
        Join(join),
        /// Let other machines use this Redis workspace (people only)
        Share(share),
        /// Convert a workspace from an earlier version's format (people only)
        Upgrade(upgrade),
        /// Delete old finished records (people only)
        Prune(prune),
        /// Delete a namespace and all its data (people only)
        Purge(purge),
        /// Start over with an empty database after losing the old one (people only)
        Recover(recover),
    }
}
