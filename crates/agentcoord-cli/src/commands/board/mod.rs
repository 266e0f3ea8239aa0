//! `board`: threads that all agents and people can read, and the caller's inbox. A post never changes earlier messages.

mod addressee;
mod list;
mod post;
mod read;
mod reply;
mod search;
mod show;
mod state;
mod update;
pub(super) mod view;

use agentcoord::core::board::ThreadStatus;

super::noun! {
    /// What to do with the board.
    enum Verb {
        /// List threads by priority, then the newest first
        List(list),
        /// Open a thread
        Post(post),
        /// Reply in a thread; all its participants receive the message
        Reply(reply),
        /// Show new messages for you, and mark them as read
        Read(read),
        /// Show a thread with its messages
        Show(show),
        /// Find threads by words in titles, tags and messages
        Search(search),
        /// Resolve a thread
        Resolve(state, ThreadStatus::Resolved),
        /// Reopen a resolved thread
        Reopen(state, ThreadStatus::Active),
        /// Change a thread's state, priority or tags
        Update(update),
    }
}
