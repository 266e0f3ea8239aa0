//! The record of versions that have been replaced or removed.

use std::collections::BTreeMap;
use std::path::Path;

use agentcoord_git::{CommitId, RepoPath};
use agentcoord_util::digest::short_digest;
use agentcoord_util::duration::now_millis;
use serde::{Deserialize, Serialize};

use crate::call::{Origin, Party, Suspects};
use crate::place::Place;
use crate::version::{State, Version};

const ID_DIGITS: usize = 10;

/// Something that has happened to some files at once, and that can be taken back.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Change {
    /// What `agentcoord restore` calls it.
    pub id: String,
    /// When it was noticed, in milliseconds since the Unix epoch.
    pub at: u64,
    /// What kind of change it is.
    pub kind: ChangeKind,
    pub(crate) place: Place,
    /// The tool calls that were running.
    pub running: Vec<Activity>,
    /// The ID that it shares with everything else that those calls have done in the checkout.
    pub(crate) call: Option<String>,
    /// Whether those calls name the files.
    pub(crate) is_named: bool,
    /// Whether they were predicted to discard the files' changes.
    #[serde(default)]
    pub(crate) is_discarded: bool,
    /// Whether a hook has told the person and the owners about it.
    #[serde(default)]
    pub is_announced: bool,
    /// Whether the files were in a stash entry.
    pub is_stash: bool,
    /// The files.
    pub files: Vec<FileChange>,
}

/// What kind of change it is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ChangeKind {
    /// Uncommitted work has vanished.
    Loss,
    /// It may have, but git failed or time ran out before that was clear.
    PossibleLoss,
    /// Nothing of value seems to be gone, as after an edit or a commit.
    Ordinary,
    /// Another change has been taken back.
    Restore,
}

impl ChangeKind {
    /// Whether it's listed and reported as a loss, confirmed or not.
    pub(crate) fn is_loss(self) -> bool {
        matches!(self, Self::Loss | Self::PossibleLoss)
    }
}

/// A tool call that was running.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Activity {
    /// Who made it.
    pub agent: Party,
    /// The command, or the name of the editing tool.
    pub action: String,
}

/// What has happened to one file.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct FileChange {
    /// The file.
    pub path: RepoPath,
    pub(crate) origins: Vec<Origin>,
    pub(crate) before: State,
    /// The version that the change has left in its place.
    pub(crate) replacement: Option<Version>,
    /// The committed version that `before` was based on, if the store has that.
    pub(crate) base: Option<Version>,
    /// The commits that `before` and `replacement` were based on.
    pub(crate) head_before: Option<CommitId>,
    pub(crate) head_after: Option<CommitId>,
    /// Whether it had no uncommitted changes, and was removed along with files that had some. `head_before` has its content.
    #[serde(default)]
    pub(crate) was_clean: bool,
    /// Whether it has been restored or dismissed.
    pub(crate) is_settled: bool,
    /// Whether git ignores it. It may well be a secret, so the store doesn't have its `replacement`.
    #[serde(default)]
    pub is_ignored: bool,
}

impl Change {
    /// `seed` determines the ID, so that a change which is found again after a kill isn't recorded twice.
    pub(crate) fn new(kind: ChangeKind, place: &Place, suspects: &Suspects<'_>, seed: &str) -> Self {
        let running = suspects.calls.iter().map(|open| Activity {
            agent: open.call.agent.clone(),
            action: open.call.action.clone(),
        });
        let checkout = place.parent.as_ref().map_or(place, |(checkout, _)| checkout);
        let keys: String = suspects.calls.iter().filter_map(|open| open.key.as_deref()).collect();

        Self {
            id: make_id(&place.key, seed),
            call: (!keys.is_empty()).then(|| make_id(&checkout.key, &keys)),
            at: now_millis(),
            kind,
            place: place.clone(),
            running: running.collect(),
            is_named: suspects.is_named,
            is_discarded: false,
            is_announced: false,
            is_stash: false,
            files: Vec::new(),
        }
    }

    /// Combines the changes of one call, which are given newest first. It has one for each verdict and each submodule,
    /// and more if other hooks have looked while it ran.
    pub(crate) fn combine(id: &str, parts: &[Self]) -> Option<Self> {
        let mut files: BTreeMap<&RepoPath, FileChange> = BTreeMap::new();
        for part in parts.iter().rev() {
            for file in &part.files {
                // A file's earliest version is restored, unless the ID was given out for a later one.
                if let Some(first) = files.get_mut(&file.path).filter(|_| part.id != id) {
                    first.replacement.clone_from(&file.replacement);
                    first.head_after.clone_from(&file.head_after);
                } else {
                    files.insert(&file.path, file.clone());
                }
            }
        }

        Some(Self {
            id: id.to_owned(),
            files: files.into_values().collect(),
            ..parts.first()?.clone()
        })
    }

    /// Makes a submodule's change its checkout's, so that it's restored along with the rest of the call.
    pub(crate) fn move_to_checkout(&mut self) {
        if let Some((checkout, path)) = self.place.parent.take() {
            self.place = *checkout;
            for file in &mut self.files {
                file.path = path.join(file.path.as_bytes());
            }
        }
    }

    /// The root of the checkout, at the time.
    pub fn root(&self) -> &Path {
        &self.place.root
    }

    /// The call that did it, if only one names the files.
    pub fn culprit(&self) -> Option<&Activity> {
        match self.running.as_slice() {
            [only] if self.is_named => Some(only),
            _ => None,
        }
    }

    /// Whether this agent, whose call was running, should hear about it.
    pub fn concerns(&self, agent: &Party) -> bool {
        self.is_foreign_to(agent) || ((self.is_named || self.is_discarded) && self.list_owners().contains(&None))
    }

    /// Whether someone else's work has vanished during this agent's call.
    pub fn is_foreign_to(&self, agent: &Party) -> bool {
        let is_foreign = |origin: &Origin| match origin {
            Origin::Unknown => true,
            // Agents remove generated files on purpose all the time, so that's no cause for an alarm.
            Origin::SideEffect(_) if self.is_named || self.is_discarded => false,
            Origin::Edit(by) | Origin::Command(by) | Origin::SideEffect(by) => by.conversation != agent.conversation,
        };
        self.kind.is_loss() && self.files.iter().flat_map(|file| &file.origins).any(is_foreign)
    }

    /// Whether people should hear about it.
    pub fn is_alarming(&self) -> bool {
        self.running.iter().any(|activity| self.is_foreign_to(&activity.agent))
    }

    /// Lists whose work it was. `None` stands for changes that have no known owner.
    pub fn list_owners(&self) -> Vec<Option<&Party>> {
        list_distinct(self.files.iter().flat_map(FileChange::list_owners))
    }

    pub(crate) fn list_versions(&self) -> impl Iterator<Item = &Version> {
        self.files
            .iter()
            .flat_map(|file| [file.before.version(), file.replacement.as_ref(), file.base.as_ref()])
            .flatten()
    }
}

impl FileChange {
    /// Like [`Change::list_owners`].
    pub fn list_owners(&self) -> Vec<Option<&Party>> {
        list_distinct(self.origins.iter().map(Origin::owner))
    }
}

fn make_id(scope: &str, seed: &str) -> String {
    short_digest([scope, seed])[..ID_DIGITS].to_owned()
}

pub(crate) fn list_distinct<T: PartialEq>(items: impl IntoIterator<Item = T>) -> Vec<T> {
    let mut distinct = Vec::new();
    for item in items {
        if !distinct.contains(&item) {
            distinct.push(item);
        }
    }
    distinct
}
