//! Says whose work is in files that are about to be discarded, and saves a copy of them.

use agentcoord_git::{Commit, CommitId, GitError, Mode, RepoPath, Result};
use agentcoord_util::duration::now_millis;

use super::history::Author;
use super::journal::Journal;
use super::state::FileState;

/// The refs that keep the copies, by time.
const COPIES: &str = "refs/agentcoord/discarded/";
const MAX_COPIES: usize = 100;

impl Journal {
    /// Lists each author of the uncommitted changes to `files`, with `None` for those that no hook saw. In the `staged`
    /// files, what's in the index doesn't count.
    pub fn list_authors(&self, files: &[RepoPath], staged: &[RepoPath]) -> Result<Vec<(RepoPath, Option<Author>)>> {
        let histories = self.read_histories(&files.iter().collect(), |_| true)?;
        let unrecorded = files.iter().filter(|file| !histories.contains_key(file));
        let mut found: Vec<_> = unrecorded.map(|file| (file.clone(), None)).collect();

        for (path, history) in histories {
            let in_index = staged.contains(&path).then(|| self.read_staged(&path)).flatten();
            let steps = history.list_surviving().into_iter().rev();
            let steps =
                steps.take_while(|step| !in_index.as_ref().is_some_and(|kept| kept.has_same_content(&step.state)));
            found.extend(steps.map(|step| (path.clone(), step.author.clone())));
        }
        found.dedup();
        Ok(found)
    }

    /// Returns `None` if the index has no single version of the file, as during a conflict.
    fn read_staged(&self, path: &RepoPath) -> Option<FileState> {
        let content = self
            .git()
            .command(["cat-file", "--filters", &format!(":0:{path}")])
            .run()
            .ok()?;
        Some(FileState::of_blob(Mode::Executable, &content))
    }

    /// Saves the changes to `files` as a commit on top of `HEAD`, without touching the index, the stash or any branch.
    pub fn save_copy(&self, files: &[RepoPath], message: &str) -> Result<CommitId> {
        let dir = tempfile::tempdir().map_err(GitError::io("create a temporary index for", &self.root))?;
        let git = self.git().with_env("GIT_INDEX_FILE", dir.path().join("index"));

        let head = git.find_head()?;
        if let Some(head) = &head {
            git.command(["read-tree"]).arg(head).run()?;
        }
        let names: Vec<u8> = files
            .iter()
            .flat_map(|file| [file.as_bytes(), b"\0"].concat())
            .collect();
        git.command(["update-index", "--add", "--remove", "--replace", "-z", "--stdin"])
            .stdin(names)
            .run()?;
        let copy = git.write_commit(&Commit::synthetic(git.write_tree()?, Vec::from_iter(head), message))?;

        let mut old = git.list_refs(COPIES)?;
        old.sort();
        old.truncate(old.len().saturating_sub(MAX_COPIES - 1));
        let new = (format!("{COPIES}{}", now_millis()), Some(&copy));
        git.update_refs(old.into_iter().map(|name| (name, None)).chain([new]))?;
        Ok(copy)
    }
}
