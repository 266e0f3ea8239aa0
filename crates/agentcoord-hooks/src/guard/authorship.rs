//! Keeps each checkout's [`Journal`] of who changed which file, for `agentcoord commit` and for
//! [`discarding`](super::discarding).
//!
//! If that fails, a change has no author, and `commit` says so. That's no reason to hold up a tool.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use agentcoord::core::lock::LockPath;
use agentcoord_commit::{Author, Ending, Journal, ToolCall, list_endangered_files};
use agentcoord_git::{GitError, RepoPath, find_root};

use crate::context::Checkouts;
use crate::context::agent::Agent;
use crate::context::error::Result;
use crate::event::Event;
use crate::event::targets::RepoChanges;

/// Files and directories, by the root of their checkout or submodule.
type Paths = BTreeMap<PathBuf, BTreeSet<RepoPath>>;

/// Records an agent's changes in the journals.
pub(crate) struct Authorship<'a> {
    pub(crate) agent: &'a Agent,
    pub(crate) event: &'a Event,
    pub(crate) changes: &'a RepoChanges,
    /// The root of the workspace's checkout.
    pub(crate) root: &'a Path,
}

impl Authorship<'_> {
    /// Records the state of the files that the event's tool is about to change.
    pub(crate) fn begin(&self) {
        let id = self.event.call_id();
        let author = self.author();

        for (root, paths) in &group_by_checkout(&self.changes.files) {
            log_failure(Journal::of(root).begin(self.tool_call(&id, &author, paths)));
        }
    }

    /// Records the state in which the event's tool has left its files. Returns the ones that it has changed in the
    /// workspace's checkout.
    pub(crate) fn finish(&self) -> BTreeSet<RepoPath> {
        // A background command is still running, so its changes are recorded when the turn ends.
        if self.changes.runs_in_background {
            return BTreeSet::new();
        }
        let id = self.event.call_id();
        let author = self.author();

        // After a command such as `rm *.log`, its patterns match nothing, but the journal must still record its end.
        let mut groups = group_by_checkout(&self.changes.files);
        for root in self.list_own_roots() {
            groups.entry(root).or_default();
        }

        let mut changed = BTreeSet::new();
        for (root, paths) in &groups {
            let finished = Journal::of(root).finish(Ending::Returned(self.tool_call(&id, &author, paths)));
            if let Some(files) = log_failure(finished)
                && root == self.root
            {
                changed.extend(files);
            }
        }
        changed
    }

    /// Records the state of the files that the command's inline scripts mention, unless another agent holds them.
    pub(crate) async fn begin_scripts(&self, checkouts: Checkouts<'_>) -> Result<()> {
        let mentioned = self
            .changes
            .script_files
            .iter()
            .flatten()
            .filter_map(|file| Journal::locate(file));
        let mut paths: Vec<RepoPath> = mentioned
            .filter(|(root, _)| root == self.root)
            .map(|(_, path)| path)
            .collect();

        // By the time that a background command ends, anyone may have changed them.
        if !paths.is_empty() && !self.changes.runs_in_background {
            let is_held = self.read_foreign_locks(checkouts).await?;
            paths.retain(|path| !is_held(path));
            log_failure(Journal::of(self.root).begin_script(&self.event.call_id(), &self.author(), &paths));
        }
        Ok(())
    }

    /// Records the agent as the author of those that have changed, and returns them.
    pub(crate) async fn finish_scripts(&self, checkouts: Checkouts<'_>) -> Result<Vec<LockPath>> {
        if self.changes.script_files.is_none() {
            return Ok(Vec::new());
        }
        let is_held = self.read_foreign_locks(checkouts).await?;
        let changed =
            log_failure(Journal::of(self.root).finish_script(&self.event.call_id(), &self.agent.name, is_held));
        Ok(changed
            .iter()
            .flatten()
            .filter_map(|path| LockPath::parse(&path.to_string()).ok())
            .collect())
    }

    /// Returns a test of whether anyone but the agent or its ancestors holds a file in the workspace's checkout.
    async fn read_foreign_locks(&self, checkouts: Checkouts<'_>) -> Result<impl Fn(&RepoPath) -> bool + use<>> {
        let store = self.agent.store().await?;
        let own_path = self.agent.owner_path(&store).await?;
        let mut held = list_endangered_files(&store, &own_path, &checkouts.id(self.root)?).await?;
        held.retain(|file| !own_path.starts_with(&file.lock.owner));

        Ok(move |path: &RepoPath| {
            LockPath::parse(&path.to_string()).is_ok_and(|path| held.iter().any(|file| file.path.overlaps(&path)))
        })
    }

    /// Records what has become of the files of tools that never reported back.
    pub(crate) fn abandon(&self) {
        for root in self.list_own_roots() {
            log_failure(Journal::of(&root).finish(Ending::Abandoned(&self.agent.name)));
        }
    }

    /// Records what has become of the agent's files, as a turn begins or ends.
    pub(crate) fn mark_turn(&self, is_beginning: bool) {
        for root in self.list_own_roots() {
            log_failure(Journal::of(&root).mark_turn(&self.author(), is_beginning));
        }
    }

    /// Records that files which the agent holds have changed during its command.
    pub(crate) fn adopt(&self, files: &[(PathBuf, LockPath)]) {
        let files: BTreeSet<PathBuf> = files.iter().map(|(root, path)| root.join(path.as_str())).collect();

        for (root, paths) in &group_by_checkout(&files) {
            log_failure(Journal::of(root).adopt(&self.author(), paths));
        }
    }

    /// Keeps the journal short.
    pub(crate) fn tidy_up(&self, has_committed: bool) {
        for root in self.list_own_roots() {
            log_failure(Journal::of(&root).tidy_up(has_committed));
        }
    }

    /// Lists the roots of the workspace's checkout, and of the submodule that the tool runs in.
    fn list_own_roots(&self) -> BTreeSet<PathBuf> {
        let dirs = [self.root.to_owned(), self.event.tool_dir()];
        let roots = dirs
            .iter()
            .filter_map(|dir| find_root(dir).filter(|root| root.starts_with(self.root)));
        roots.map(Path::to_owned).collect()
    }

    fn author(&self) -> Author {
        Author {
            name: self.agent.name.clone(),
            lead: self.agent.lead.clone(),
            conversation: (!self.agent.is_subagent).then(|| self.agent.conversation.clone()),
            parent_conversation: self.agent.is_subagent.then(|| self.agent.conversation.clone()),
        }
    }

    fn tool_call<'a>(&'a self, id: &'a str, author: &'a Author, paths: &'a BTreeSet<RepoPath>) -> ToolCall<'a> {
        ToolCall {
            id,
            author,
            paths,
            is_edit: self.event.change.as_shell().is_none(),
            index_only: &self.changes.index_only,
            removed_by_git: &self.changes.removed_by_git,
        }
    }
}

fn group_by_checkout(files: &BTreeSet<PathBuf>) -> Paths {
    let mut groups = Paths::new();
    for (root, path) in files.iter().filter_map(|file| Journal::locate(file)) {
        groups.entry(root).or_default().insert(path);
    }
    groups
}

fn log_failure<T>(result: Result<T, GitError>) -> Option<T> {
    result
        .inspect_err(|error| tracing::debug!(%error, "could not record who changed a file"))
        .ok()
}
