//! The request with which a process takes over the inboxes of the processes that it has replaced.

use serde::{Deserialize, Serialize};

use crate::error::Result;
use crate::op::Verb;
use crate::{check, limits};

/// Makes a process the successor of its namesakes that are gone, and gives back the inboxes of those that have returned.
///
/// Namesakes are agents with the same configured name, such as `reviewer` and the `reviewer-2` that started beside it.
/// An inbox has one successor at a time: the first live process that asks.
///
/// Send this after reading a page, and only deliver the page if the reply lists the inboxes that it was read from. A
/// later [`ReadInbox`](super::ReadInbox) then applies to those inboxes too.
///
/// # Behavior
/// - `an_inbox_has_one_successor_at_a_time`
/// - `only_processes_with_the_same_configured_name_are_successors`
/// - `a_successor_marks_only_what_it_was_given`
/// - `a_pruned_name_still_reaches_its_successor`
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct InheritInboxes {
    /// The process's own address, such as `agent:reviewer-2`.
    pub reader: String,
    /// The other inboxes that the page was read from.
    pub inboxes: Vec<String>,
    /// The page's [`up_to`](super::Inbox::up_to).
    pub up_to: u64,
}

impl Verb for InheritInboxes {
    const NAME: &'static str = "board/inherit";
    type Reply = Inherited;

    fn validate(&self) -> Result<()> {
        check::nonblank_text("reader", &self.reader, limits::KEY_BYTES)?;
        check::range("up_to", self.up_to, 0, crate::time::NEVER)
    }
}

/// The outcome of an [`InheritInboxes`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Inherited {
    /// The addresses whose inboxes the process now reads, besides its own.
    pub inboxes: Vec<String>,
}
