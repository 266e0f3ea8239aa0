//! Says whose work is in files that are about to be discarded.

use agentcoord_git::{Mode, RepoPath, Result};

use super::history::Author;
use super::journal::Journal;
use super::state::FileState;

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
}
