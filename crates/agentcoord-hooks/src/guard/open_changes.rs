//! Finds the changes in a checkout that can still conflict with other checkouts: those that are locked, and those that
//! haven't landed.

use std::path::Path;

use agentcoord::core::ids::Id;
use agentcoord::core::lock::{LockPath, PathState};
use agentcoord_git::{Checkout, RepoPath};
use agentcoord_land::list_unlanded_files;

use crate::context::error::Result;
use crate::state::conversation::StateFile;
use crate::state::editors::{Editor, EditorsFile};

/// An agent's change to a file in one checkout.
#[derive(Debug)]
pub(super) struct OpenChange {
    pub(super) path: LockPath,
    pub(super) agent_name: String,
    /// The owner path of the agent's locks.
    pub(super) owner: String,
    /// This is missing until the hook that has locked the file has recorded it.
    editor: Option<Editor>,
}

impl OpenChange {
    pub(super) fn repo_path(&self) -> RepoPath {
        RepoPath::new(self.path.as_str())
    }

    /// Finds the conversation in which the agent made the change, unless it has ended.
    pub(super) fn find_conversation(&self, state_dir: &Path) -> Option<StateFile> {
        let state_file = self.editor.as_ref()?.state_file(state_dir);
        state_file.exists().then_some(state_file)
    }
}

/// The editors that some paths had at one moment.
pub(super) struct Editors<'a> {
    state_dir: &'a Path,
    by_path: Vec<(&'a LockPath, Vec<Editor>)>,
}

impl<'a> Editors<'a> {
    pub(super) fn read(state_dir: &'a Path, paths: &'a [LockPath]) -> Self {
        let read = |path| (path, EditorsFile::new(state_dir, path).read());
        let by_path = paths.iter().map(read).collect();
        Self { state_dir, by_path }
    }

    /// Lists the open changes to these paths in one checkout, and forgets the editors whose changes have landed on the
    /// branch `onto`.
    pub(super) fn find_changes(
        &self,
        root: &Path,
        checkout: &Id,
        locked_paths: &[(LockPath, PathState)],
        onto: Option<&str>,
    ) -> Result<Vec<OpenChange>> {
        let mut locked = Vec::new();
        let mut released = Vec::new();

        for (path, editors) in &self.by_path {
            // Each lock takes its editor out of this list. Those that remain have released the file.
            let mut unmatched: Vec<&Editor> = editors.iter().filter(|editor| editor.checkout == *checkout).collect();
            let locks = locked_paths
                .iter()
                .filter(|(locked_path, _)| locked_path == *path)
                .flat_map(|(_, state)| &state.holders)
                .filter(|lock| lock.checkout.as_ref() == Some(checkout));

            for lock in locks {
                let position = unmatched.iter().position(|editor| editor.owner == lock.owner);
                let editor = position.map(|index| unmatched.remove(index));
                locked.push(OpenChange {
                    path: (*path).clone(),
                    agent_name: lock.name.clone(),
                    owner: lock.owner.clone(),
                    editor: editor.cloned(),
                });
            }
            released.extend(unmatched.into_iter().map(|editor| OpenChange {
                path: (*path).clone(),
                agent_name: editor.name.clone(),
                owner: editor.owner.clone(),
                editor: Some(editor.clone()),
            }));
        }

        let unlanded = self.forget_landed(root, onto, released)?;
        Ok(locked.into_iter().chain(unlanded).collect())
    }

    /// Forgets the editors of the `released` changes that have landed, and returns the other changes.
    fn forget_landed(&self, root: &Path, onto: Option<&str>, released: Vec<OpenChange>) -> Result<Vec<OpenChange>> {
        if released.is_empty() {
            return Ok(Vec::new());
        }

        let paths: Vec<RepoPath> = released.iter().map(OpenChange::repo_path).collect();
        let unlanded = list_unlanded_files(&Checkout::discover(root)?, onto, &paths)?;
        let (open, landed): (Vec<_>, Vec<_>) = released
            .into_iter()
            .partition(|change| unlanded.contains(&change.repo_path()));

        for change in landed {
            EditorsFile::new(self.state_dir, &change.path)
                .update(|editors| editors.retain(|editor| Some(editor) != change.editor.as_ref()));
        }
        Ok(open)
    }
}
