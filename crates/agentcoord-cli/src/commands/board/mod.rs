//! `board`: threads that every agent and person can read, and the caller's inbox. Posting never changes earlier
//! messages.

mod addressee;
mod list;
mod post;
mod read;
mod reply;
mod search;
mod show;
mod state;
mod update;

use agentcoord::core::board::ThreadStatus;

super::noun! {
    /// The `board` subcommands.
    enum Verb {
        /// List threads by priority, then newest first
        List(list),
        /// Start a new thread
        Post(post),
        /// Reply to a thread and notify its participants
        Reply(reply),
        /// Show your unread messages and mark them as read
        Read(read),
        /// Show a thread and its messages
        Show(show),
        /// Search thread titles, tags and messages
        Search(search),
        /// Resolve a thread
        Resolve(state, ThreadStatus::Resolved),
        /// Reopen a resolved thread
        Reopen(state, ThreadStatus::Active),
        /// Change a thread's state, priority or tags
        Update(update),
    }
}
