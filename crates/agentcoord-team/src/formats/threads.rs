//! Recognizes the threads that earlier releases have posted without a tag.

use agentcoord::core::board::Thread;

use crate::marks::Mark;

/// Returns the branch that a request for a review names in its title.
pub(crate) fn parse_review_title(thread: &Thread) -> Option<&str> {
    thread.title.strip_suffix(" is ready for your review")
}

impl Mark {
    /// Release 27a4bb2c only linked a question to its task. Such a task's ID is also its mark.
    pub(crate) fn owns_untagged_question(&self, thread: &Thread) -> bool {
        thread.record.link.as_deref() == Some(self.as_str())
    }
}
