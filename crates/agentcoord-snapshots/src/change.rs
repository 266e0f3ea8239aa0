//! The record of versions that have been replaced or removed.

use std::path::Path;

use agentcoord_git::RepoPath;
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
    /// Whether those calls name the files.
    pub(crate) is_named: bool,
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
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct FileChange {
    /// The file.
    pub path: RepoPath,
    pub(crate) origins: Vec<Origin>,
    pub(crate) before: State,
    /// The version that the change has left in its place, if a restore may overwrite that.
    pub(crate) replacement: Option<Version>,
    /// The committed version that `before` was based on, if that's known.
    pub(crate) base: Option<Version>,
    /// Whether it has been restored or dismissed.
    pub(crate) is_settled: bool,
}

impl Change {
    /// `seed` determines the ID, so that a change which is found again after a kill isn't recorded twice.
    pub(crate) fn new(kind: ChangeKind, place: &Place, suspects: &Suspects<'_>, seed: &str) -> Self {
        let running = suspects.calls.iter().map(|open| Activity {
            agent: open.call.agent.clone(),
            action: open.call.action.clone(),
        });

        Self {
            id: short_digest([place.key.as_str(), seed])[..ID_DIGITS].to_owned(),
            at: now_millis(),
            kind,
            place: place.clone(),
            running: running.collect(),
            is_named: suspects.is_named,
            is_stash: false,
            files: Vec::new(),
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

    /// Whether someone else's work has vanished during this agent's call.
    pub fn concerns(&self, agent: &Party) -> bool {
        let mut origins = self.files.iter().flat_map(|file| &file.origins);
        self.kind.is_loss() && origins.any(|origin| origin.is_foreign_to(agent))
    }

    /// Whether people should hear about it.
    pub fn is_alarming(&self) -> bool {
        self.running.iter().any(|activity| self.concerns(&activity.agent))
    }

    /// Lists whose work it was. `None` stands for changes that no agent's tool has made.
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
        list_distinct(self.origins.iter().map(Origin::agent))
    }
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
