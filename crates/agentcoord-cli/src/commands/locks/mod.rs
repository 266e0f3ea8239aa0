//! `locks`: shows who holds which files, and locks and releases them.

mod acquire;
mod list;
mod release;
mod renew;
mod revoke;
pub(crate) mod run;
mod run_in_slot;
mod selection;
mod show;
mod verify;
mod wait;

super::noun! {
    /// The `locks` subcommands.
    enum Verb {
        /// List locks, their holders, and who is waiting for them
        List(list),
        /// Lock files; if any file is unavailable, none are locked
        Acquire(acquire),
        /// Release locks
        Release(release),
        /// Renew locks before they expire
        Renew(renew),
        /// Take a lock away from its holder (people only)
        Revoke(revoke),
        /// Run a command while holding locks
        Run(run),
        /// Wait until files are free, without locking them
        Wait(wait),
        /// Check a fencing token, and exit with code 9 if its lock is no longer held
        Verify(verify),
        /// Show who holds the given files and who is waiting for them
        Show(show),
    }
}
