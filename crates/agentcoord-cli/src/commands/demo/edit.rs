//! The edits that the demo's agents make, and their sessions.

use std::path::Path;

use agentcoord::backend::BackendChoice;
use agentcoord::{CoordinationClient, NewTask};
use agentcoord_views::error::CliError;
use serde::{Deserialize, Serialize};

use super::sandbox::STATE;

/// The number of files. Agents that edit the same file wait for each other.
pub(super) const FILES: usize = 8;

/// An edit to a file, used as a task's payload.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Edit {
    pub(super) number: usize,
    pub(super) file: String,
}

impl Edit {
    pub(super) fn new(number: usize) -> Self {
        Self {
            number,
            file: format!("file-{}.txt", (number - 1) % FILES + 1),
        }
    }

    pub(super) fn task(&self) -> agentcoord::Result<NewTask> {
        NewTask::titled(self.title()).payload(self)
    }

    pub(super) fn title(&self) -> String {
        format!("Edit #{}: {}", self.number, self.file)
    }

    /// Returns the line that the edit adds to its file, up to the agent's name.
    pub(super) fn line(&self) -> String {
        format!("edit {} by ", self.number)
    }
}

/// Returns the number and the agent of each edit in a text, in order, or `None` if any line is something else.
pub(super) fn parse_edits(text: &str) -> Option<Vec<(usize, String)>> {
    let parse = |line: &str| {
        let (number, agent) = line.strip_prefix("edit ")?.split_once(" by ")?;
        Some((number.parse().ok()?, agent.to_owned()))
    };

    let mut edits: Vec<_> = text.lines().map(parse).collect::<Option<_>>()?;
    edits.sort_unstable();
    Some(edits)
}

/// Opens a session in the demo's directory, on SQLite. The user's settings do not apply.
pub(super) async fn session(dir: &Path, name: &str) -> Result<CoordinationClient, CliError> {
    let session = CoordinationClient::session(name)
        .isolated()
        .role("Editor")
        .dir(dir)
        .state_dir(dir.join(STATE));
    Ok(session.backend(BackendChoice::Sqlite).await?)
}
