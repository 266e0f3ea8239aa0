//! `approvals`: an agent requests approval and waits, and a person decides with `approve` or `reject`.

pub(crate) mod approve;
mod cancel;
mod editor;
mod interactive;
mod list;
pub(crate) mod listing;
mod lookup;
pub(crate) mod reject;
mod reply;
mod request;
mod show;
mod statement;
mod vote;
mod wait;

super::noun! {
    /// The `approvals` subcommands.
    enum Verb {
        /// List approvals (only pending ones by default)
        List(list),
        /// Ask people to approve an action
        Request(request),
        /// Wait for a decision. If the request is approved, this uses up the approval
        Wait(wait),
        /// Show the exact action that needs approval
        Show(show),
        /// Print the statement that you sign when you vote with an SSH key
        Statement(statement),
        /// Cancel your own request
        Cancel(cancel),
    }
}
