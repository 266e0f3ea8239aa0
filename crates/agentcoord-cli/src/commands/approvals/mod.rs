//! `approvals`: an agent requests an approval and waits, a person decides (`approve`, `reject`).

pub(crate) mod approve;
mod cancel;
mod list;
pub(crate) mod listing;
mod lookup;
pub(crate) mod reject;
mod request;
mod show;
mod signing;
mod statement;
mod view;
mod vote;
mod wait;

super::noun! {
    /// What to do with approvals.
    enum Verb {
        /// List approvals, by default the pending ones
        List(list),
        /// Ask people to approve an action
        Request(request),
        /// Wait for the decision; an approval can be used once, and the first call that returns it uses it up
        Wait(wait),
        /// Show the exact action that needs approval
        Show(show),
        /// Print the text that a signed vote signs
        Statement(statement),
        /// Cancel your own request
        Cancel(cancel),
    }
}
