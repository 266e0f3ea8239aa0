//! The directory that a session's relative paths start from.

use std::path::{Path, PathBuf};

use agentcoord::internal::Workspace;
use agentcoord_system::files::real;

/// Makes relative paths follow the current directory, as they do in `open()`, while it's in the session's worktree.
pub(crate) struct CurrentDirectory {
    /// Where the session was opened, which is where the library resolves relative paths.
    opened_in: PathBuf,
    root: PathBuf,
}

impl CurrentDirectory {
    pub(crate) fn new(opened_in: PathBuf, root: &Path) -> Self {
        Self {
            opened_in,
            root: root.to_owned(),
        }
    }

    /// Makes relative paths absolute if the program has moved to another directory of the worktree.
    pub(crate) fn resolve(&self, paths: &mut [String]) {
        let is_relative = |path: &&mut String| !path.is_empty() && !path.starts_with('@');
        let mut relative = paths.iter_mut().filter(is_relative).peekable();

        if relative.peek().is_some()
            && let Some(directory) = self.moved_to()
        {
            for path in relative {
                *path = directory.join(&*path).to_string_lossy().into_owned();
            }
        }
    }

    fn moved_to(&self) -> Option<PathBuf> {
        // A directory that has been deleted isn't in the worktree.
        let current = real(Path::new(".")).ok()?;
        if current == self.opened_in || !current.starts_with(&self.root) {
            return None;
        }

        // Another worktree can be nested in this one. Without a state home, only a repository can be discovered.
        let is_in_another = Workspace::discover(&current, None).is_ok_and(|found| found.root != self.root);
        (!is_in_another).then_some(current)
    }
}
