//! Selects the files to commit or check.

use std::collections::{BTreeMap, BTreeSet};

use agentcoord_caller::{Invocation, LockOwner};
use agentcoord_git::{Checkout, RepoPath, TreeChanges, TreeId};
use agentcoord_util::duration::now_millis;

use super::ownership::Ownership;
use super::path_map::PathMapper;
use super::survey::{ChangedFile, Survey, find_matches};
use crate::changes::{FileState, Journal, Staging, Step};
use crate::error::{CommitError, NoChanges, Result};

/// The files and directories that the caller has named.
#[derive(Clone, Debug, Default)]
pub struct Choice {
    /// What to take instead of the agent's own changes.
    pub only: Vec<RepoPath>,
    /// What to take as well.
    pub include: Vec<RepoPath>,
    /// What to leave out.
    pub exclude: Vec<RepoPath>,
}

/// The changed files that an agent wants to commit or check. There's always at least one.
#[derive(Debug)]
pub struct Selection {
    checkout: Checkout,
    mapper: PathMapper,
    changes: TreeChanges,
    left_out: Vec<RepoPath>,
    inherited: Vec<RepoPath>,
    contributors: Vec<(RepoPath, Option<String>)>,
    /// When the files were selected, in milliseconds since the epoch.
    at: u64,
    /// The state of each file at that time.
    states: BTreeMap<RepoPath, FileState>,
    /// The files that the agent hasn't locked, so that others may start on them.
    unlocked: Vec<RepoPath>,
}

/// What a [`Choice`] says about one file.
#[derive(Clone, Copy)]
enum Wanted {
    /// It's named, so it's taken no matter who changed it.
    Always,
    /// It isn't mentioned, so it's taken if it belongs to the agent.
    IfOwn,
    /// It's excluded, or only other files are wanted.
    Never,
}

/// The changed files, divided according to a [`Choice`].
struct Partition<'a> {
    taken: Vec<(&'a RepoPath, &'a ChangedFile)>,
    /// The files that aren't taken, but that the agent should hear about.
    left_out: Vec<RepoPath>,
    /// The files that are taken without `--include`, and probably have a person's changes too.
    inherited: Vec<RepoPath>,
}

impl Choice {
    fn list_named_paths(&self) -> Vec<RepoPath> {
        [&self.only[..], &self.include].concat()
    }

    /// Decides which files to take. Fails if another agent has started on one that would be taken by default.
    fn partition<'a>(&self, checkout: &Checkout, survey: &'a Survey) -> Result<Partition<'a>> {
        let named = find_matches(checkout, &self.list_named_paths(), survey.files.keys())?;
        let excluded = find_matches(checkout, &self.exclude, survey.files.keys())?;

        let mut taken = Vec::new();
        let mut left_out = Vec::new();
        let mut contested = Vec::new();
        for (path, file) in &survey.files {
            let wanted = if excluded.contains(path) {
                Wanted::Never
            } else if named.contains(path) {
                Wanted::Always
            } else if self.only.is_empty() {
                Wanted::IfOwn
            } else {
                Wanted::Never
            };

            match (wanted, &file.ownership) {
                (Wanted::Always, _) | (Wanted::IfOwn, Ownership::Own) => taken.push((path, file)),
                (Wanted::IfOwn, Ownership::Contested(rival)) => contested.push((path.clone(), rival.clone())),
                // Another agent's work isn't worth mentioning, unless this agent may have changed the file unseen.
                (_, Ownership::Foreign) if !file.has_unknown_change => {}
                _ => left_out.push(path.clone()),
            }
        }

        if !contested.is_empty() {
            return Err(CommitError::Contested(contested));
        }

        // Agents list their own files out of habit, which doesn't show that they know of the other changes.
        let included = find_matches(checkout, &self.include, survey.files.keys())?;
        let is_inherited = |path: &RepoPath, file: &ChangedFile| {
            file.has_inherited_changes && !file.is_removed && !included.contains(path)
        };
        let inherited = taken.iter().filter(|(path, file)| is_inherited(path, file));
        let inherited = inherited.map(|(path, _)| (*path).clone()).collect();
        Ok(Partition {
            taken,
            left_out,
            inherited,
        })
    }
}

impl Selection {
    /// Selects what `choice` names, and by default the changes that `owner` has made.
    pub async fn new(
        checkout: Checkout,
        invocation: &Invocation,
        owner: Option<&LockOwner>,
        choice: &Choice,
    ) -> Result<Self> {
        let at = now_millis();
        let survey = Survey::take(&checkout, invocation, owner).await?;

        let Partition {
            taken,
            left_out,
            inherited,
        } = choice.partition(&checkout, &survey)?;
        if taken.is_empty() {
            let reason = explain_no_changes(&checkout, choice.list_named_paths(), &survey.locked)?;
            return Err(CommitError::NoChanges { reason, left_out });
        }

        let list = |is_wanted: fn(&ChangedFile) -> bool| -> Vec<RepoPath> {
            let wanted = taken.iter().filter(|(_, file)| is_wanted(file));
            wanted.map(|(path, _)| (*path).clone()).collect()
        };
        let changes = TreeChanges {
            files: list(|_| true),
            removed: list(|file| file.is_removed),
            modes: checkout.find_modes_only_in_index(&list(|file| file.is_staged && !file.is_removed))?,
        };
        let contributors = taken
            .iter()
            .flat_map(|(path, file)| file.contributors.iter().map(|who| ((*path).clone(), who.clone())));
        let read_state = |path: &RepoPath| (path.clone(), FileState::read(&checkout.root, path));

        Ok(Self {
            mapper: PathMapper::new(&invocation.settings().root, &checkout.root),
            left_out,
            inherited,
            contributors: contributors.collect(),
            at,
            states: changes.files.iter().map(read_state).collect(),
            unlocked: list(|file| !file.is_locked),
            changes,
            checkout,
        })
    }

    /// The checkout that the files are in.
    pub fn checkout(&self) -> &Checkout {
        &self.checkout
    }

    /// The changed, deleted and new files.
    pub fn files(&self) -> &[RepoPath] {
        &self.changes.files
    }

    /// What a commit does with them.
    pub fn changes(&self) -> &TreeChanges {
        &self.changes
    }

    /// The changed files that weren't selected, and don't belong to another agent.
    pub fn left_out(&self) -> &[RepoPath] {
        &self.left_out
    }

    /// Fails if a commit would include changes that are probably a person's, in a file that isn't in [`Choice::include`].
    pub fn ensure_nothing_inherited(&self) -> Result<()> {
        match self.inherited.as_slice() {
            [] => Ok(()),
            files => Err(CommitError::Inherited(files.to_vec())),
        }
    }

    /// The selected files that have someone else's changes too, each with that agent if it's known.
    pub fn contributors(&self) -> &[(RepoPath, Option<String>)] {
        &self.contributors
    }

    /// Lists the files that a commit removes from git, although they stay in the checkout.
    pub fn list_untracked(&self) -> Vec<RepoPath> {
        let removed = self.changes.removed.iter();
        removed
            .filter(|path| self.states[*path] != FileState::Missing)
            .cloned()
            .collect()
    }

    /// Names files of the checkout relative to the workspace, as locks do.
    pub fn to_workspace_paths(&self, files: &[RepoPath]) -> Vec<String> {
        self.mapper.to_workspace_paths(files)
    }

    /// Updates the record of changes after a commit. Returns the files that have been changed again since they were
    /// selected, or are about to be.
    pub fn conclude(&self) -> Result<BTreeSet<RepoPath>> {
        let journal = Journal::of(&self.checkout.root);
        let mut unfinished = BTreeSet::from_iter(journal.list_expected_changes(self.at)?);

        // A git hook may have changed a file too, by formatting it. That change is in the commit, so we ask git which
        // of the files still differ from it.
        let touched: Vec<RepoPath> = self
            .files()
            .iter()
            .filter(|path| self.has_changed(path))
            .cloned()
            .collect();
        if !touched.is_empty() {
            unfinished.extend(self.checkout.git.uncommitted_files(&touched)?);
        }

        // Remember which files the commit has untracked, so that the next one doesn't add them back.
        let untracked = self.list_untracked().into_iter().map(|path| {
            let step = Step {
                staging: Some(Staging::Untracked),
                ..Step::new(None, self.states[&path].clone())
            };
            (path, step)
        });
        // The commit has been made, so a failure here is only logged. The next commit will tidy up the journal.
        if let Err(error) = journal.add_steps(untracked).and_then(|()| journal.tidy_up(true)) {
            tracing::info!("could not update the record of changes: {error}");
        }
        Ok(unfinished)
    }

    /// Fails if someone has changed a file that the agent hasn't locked, such as while it waited for its turn.
    pub(crate) fn ensure_current(&self) -> Result<()> {
        match self.unlocked.iter().find(|path| self.has_changed(path)) {
            Some(path) => Err(CommitError::ChangedSinceSelected(path.clone())),
            None => Ok(()),
        }
    }

    /// Stores the tree that a commit of these files would have right now.
    pub(crate) fn write_tree(&self) -> Result<TreeId> {
        Ok(self.checkout.tree_with(&self.changes)?)
    }

    fn has_changed(&self, path: &RepoPath) -> bool {
        FileState::read(&self.checkout.root, path) != self.states[path]
    }
}

/// Works out why there are no changes in the `named` paths, or if there are none, in the agent's own.
fn explain_no_changes(checkout: &Checkout, named: Vec<RepoPath>, locked: &[RepoPath]) -> Result<NoChanges> {
    let hidden = checkout.hidden_paths(if named.is_empty() { locked } else { &named })?;

    // These paths aren't tracked either, or their deletion would have counted as a change.
    let is_missing = |path: &&RepoPath| path.under(&checkout.root).symlink_metadata().is_err();
    let missing: Vec<RepoPath> = named.iter().filter(is_missing).cloned().collect();

    Ok(if !hidden.is_empty() {
        NoChanges::Ignored(hidden)
    } else if !missing.is_empty() {
        NoChanges::Missing(missing)
    } else if named.is_empty() {
        NoChanges::InOwnFiles
    } else {
        NoChanges::InNamedFiles(named)
    })
}
