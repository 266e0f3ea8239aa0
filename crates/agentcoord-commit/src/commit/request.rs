//! What the caller supplies for a commit.

use agentcoord::settings::Settings;
use agentcoord_git::TreeId;

use crate::files::Selection;
use crate::notice::Reporter;

/// What to commit, and how.
pub struct CommitRequest<'a> {
    /// The files.
    pub selection: &'a Selection,
    /// The complete message.
    pub message: &'a str,
    /// The tree that has passed the check, if there was one. Nothing is committed if the files no longer give that tree.
    pub checked_tree: Option<&'a TreeId>,
    /// The user's settings.
    pub settings: &'a Settings,
    /// Variables that lead AgentCoord back to this workspace when a git hook runs it in a scratch worktree.
    pub hook_variables: Vec<(&'static str, String)>,
    /// Returns whether a hook's script does nothing but run AgentCoord's own guard.
    pub is_own_hook: fn(&str) -> bool,
    /// Receives notices.
    pub reporter: &'a dyn Reporter,
}
