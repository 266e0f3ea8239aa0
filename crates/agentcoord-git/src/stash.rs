//! The stash.

use crate::command::Git;
use crate::error::Result;
use crate::path::RepoPath;

impl Git {
    /// Lists the files in the stash entry at `index`, including untracked ones. The newest entry is at 0.
    pub fn stashed_paths(&self, index: usize) -> Result<Vec<RepoPath>> {
        let entry = format!("stash@{{{index}}}");
        self.command(["stash", "show", "--include-untracked", "--name-only", "-z", &entry])
            .list_paths()
    }
}
