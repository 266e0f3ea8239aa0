//! `locks`: the holders of files, and the verbs that lock and release them.

mod acquire;
mod list;
pub(crate) mod listing;
mod release;
mod renew;
mod revoke;
mod run;
mod run_in_slot;
mod selection;
mod show;
mod verify;
mod view;
mod wait;
mod worktrees;

super::noun! {
    /// What to do with locks.
    enum Verb {
        /// List locks, their holders and the requests that wait for them
        List(list),
        /// Lock files: all of them or none
        Acquire(acquire),
        /// Release locks
        Release(release),
        /// Renew locks: set a new lease
        Renew(renew),
        /// Take a lock away from its holder; for people only
        Revoke(revoke),
        /// Run a command while holding locks
        Run(run),
        /// Wait until files are free, without locking them
        Wait(wait),
        /// Check that a token still protects a file; exit code 9 if not
        Verify(verify),
        /// Show the holders of files and the requests that wait for them
        Show(show),
    }
}
