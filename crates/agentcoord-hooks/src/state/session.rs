//! The state file of one agent's session. Unlike a conversation's, it's small, and commands can find it from the backend's
//! records.

use std::collections::VecDeque;
use std::path::{Path, PathBuf};

use agentcoord::core::ids::Id;
use agentcoord::state_file::CacheFile;
use agentcoord_git::raw_path;
use serde::{Deserialize, Serialize};

pub(super) const DIRECTORY_NAME: &str = "hook-sessions";

/// A call only has to be remembered until it starts, but a model can make many at once.
const MAX_MCP_CALLS: usize = 64;

pub(crate) type SessionFile = CacheFile<SessionState>;

/// Names a session's file, which only exists if hooks on this machine have acted for that session.
pub(crate) fn session_file(state_dir: &Path, session: &Id) -> SessionFile {
    CacheFile::new(state_dir.join(DIRECTORY_NAME).join(session.as_str()))
}

/// What the hooks remember about a main agent or a subagent.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct SessionState {
    /// Its name, if it's a subagent.
    pub(crate) subagent: Option<String>,
    /// The root of the checkout that its last event came from. It's empty if that was outside any workspace.
    #[serde(with = "raw_path")]
    pub(crate) root: PathBuf,
    /// The coding agent's IDs for its latest calls to our MCP tools.
    pub(crate) mcp_calls: VecDeque<String>,
}

impl SessionState {
    pub(crate) fn record_mcp_call(&mut self, id: &str) {
        self.mcp_calls.push_front(id.to_owned());
        self.mcp_calls.truncate(MAX_MCP_CALLS);
    }
}
