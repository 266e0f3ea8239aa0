//! Issues that were imported as tasks from a tracker such as GitHub.

use serde::{Deserialize, Serialize};

use crate::ids::Id;

/// The issue that a task comes from, as of the last import.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Issue {
    /// Its number in the tracker.
    pub number: u32,
    /// The issue's repository, such as `github.com/ann/shop`, or `None` if the import didn't specify one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub repository: Option<String>,
    /// Whether it was closed.
    pub closed: bool,
    /// A digest of the content that the task took from the issue.
    pub digest: String,
}

impl Issue {
    /// Returns the ID of an issue's task. It's derived from the issue number, so every import of an issue maps to the
    /// same task, and finding that task doesn't need an index.
    #[must_use]
    pub fn task_id(number: u32) -> Id {
        let digits = crate::op::sha256(format!("issue/{number}").as_bytes());
        digits[..32].parse().unwrap_or_default()
    }
}
