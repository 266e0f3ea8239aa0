//! Notices when Claude Code's own worktrees won't get the hooks, because it starts them from origin's default branch.
//!
//! A second copy in `.claude/settings.local.json` would reach them, but Copilot CLI would then run every hook twice.

use std::path::Path;

use agentcoord_git::{Git, RepoPath};

use crate::integrations::Integration;

/// Only a clone is sure to have the first of these.
const DEFAULT_BRANCHES: [&str; 3] = [
    "refs/remotes/origin/HEAD",
    "refs/remotes/origin/main",
    "refs/remotes/origin/master",
];

/// Says what to do if the worktrees that this coding agent creates would lack its hooks.
pub(super) fn advise_on_new_worktrees(root: &Path, integration: &Integration) -> Option<&'static str> {
    if integration.name != "claude-code" {
        return None;
    }

    // Without an origin, it starts from `HEAD`. Where git fails, it can't create a worktree at all.
    let git = Git::at(root);
    let base = DEFAULT_BRANCHES.iter().find_map(|name| git.find_commit(name).ok()?)?;
    let settings = git
        .read_file(base.as_str(), &RepoPath::new(integration.hooks.main_file()))
        .ok()?;

    let has_hooks = settings.is_some_and(|bytes| String::from_utf8_lossy(&bytes).contains("agentcoord"));
    (!has_hooks).then_some(
        "`claude --worktree` and isolated subagents start from origin's default branch, so they have no hooks until \
         you push the setup there, or set `worktree.baseRef` to \"head\" in Claude Code's settings",
    )
}
