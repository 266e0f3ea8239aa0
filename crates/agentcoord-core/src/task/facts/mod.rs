//! What a task is, beyond its status: where it came from, what it's waiting for, where it lands and which run it's in.
//!
//! A [`TaskRecord`] can't gain a field, so these facts are stored in its title, note, error, key and tags. Each
//! submodule writes and reads the texts for one subject, and no other code parses them. Releases have stored those
//! texts, so they can't be reworded.
//!
//! Users write to the same fields. A fact only counts if its text has exactly our form, and the rest of the record
//! agrees.

pub mod cleanup;
pub mod dropped;
pub(crate) mod flow;
pub mod import;
mod key;
pub mod landing;
mod origin;
pub mod run;
#[cfg(test)]
mod tests;
pub(crate) mod timeout;
mod wait;

pub use self::flow::Hold;
pub use self::origin::Origin;
pub use self::wait::{Wait, WaitCause};
use super::record::TaskRecord;

/// What a task's record says about its origin, its wait, its landing and its part in a team's run.
///
/// It borrows the record, and never reads from the backend.
#[derive(Clone, Copy, Debug)]
pub struct TaskFacts<'a> {
    task: &'a TaskRecord,
}

impl TaskRecord {
    /// Returns the facts about the task that have no field of their own.
    ///
    /// ```
    /// # use agentcoord_core::task::TaskRecord;
    /// fn describe(task: &TaskRecord) -> String {
    ///     match task.facts().origin() {
    ///         Some(origin) => format!("{} (a subtask of {})", task.title, origin.task),
    ///         None => task.title.clone(),
    ///     }
    /// }
    /// ```
    #[must_use]
    pub fn facts(&self) -> TaskFacts<'_> {
        TaskFacts { task: self }
    }
}

impl<'a> TaskFacts<'a> {
    /// Lists what follows `prefix` in each tag that starts with it.
    fn tag_values(self, prefix: &'static str) -> impl Iterator<Item = &'a str> {
        self.task.tags.iter().filter_map(move |tag| tag.strip_prefix(prefix))
    }
}

/// Returns whether a text has the form of an ID, which may be a short one.
fn is_id(text: &str) -> bool {
    text.len() >= crate::ids::SHORT_ID && text.bytes().all(|digit| digit.is_ascii_hexdigit())
}
