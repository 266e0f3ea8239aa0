//! Which part of the log to show.

use agentcoord::core::lock::LockPath;
use agentcoord::core::principal::Principal;
use agentcoord_history::narration::Detail;
use agentcoord_views::output::Stamp;

use super::entry::Entry;

#[derive(Debug)]
pub(super) struct Query {
    /// If this is empty, all activity is shown.
    pub(super) paths: Vec<LockPath>,
    /// An agent's name, or a person as `human:NAME`.
    pub(super) agent: Option<String>,
    pub(super) since: Stamp,
    pub(super) limit: usize,
    pub(super) detail: Detail,
}

impl Query {
    pub(super) fn includes_author(&self, entry: &Entry) -> bool {
        self.agent
            .as_deref()
            .is_none_or(|name| entry.by == name || Principal::parse_agent(&entry.by) == Some(name))
    }
}
