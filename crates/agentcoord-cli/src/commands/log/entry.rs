//! One line of the log.

use serde::Serialize;

use crate::output::Stamp;
use crate::output::text::shorten_principal;

#[derive(Debug, Serialize)]
pub(super) struct Entry {
    pub(super) at: Stamp,
    /// The agent or the person: `agent:finch`, `human:ada`, or the author of a commit.
    pub(super) by: String,
    pub(super) what: String,
    /// The files involved, if the log was filtered by path.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) paths: Vec<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) commit: Option<String>,
}

impl Entry {
    pub(super) fn who(&self) -> &str {
        self.by.strip_prefix("human:").unwrap_or(shorten_principal(&self.by))
    }
}
