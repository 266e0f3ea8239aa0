//! What was last seen of a checkout's uncommitted files.

use std::collections::BTreeSet;
use std::fs::Metadata;

use agentcoord_git::{CommitId, RepoPath};
use serde::{Deserialize, Serialize};

use crate::call::Origin;
use crate::change::list_distinct;
use crate::gap::Gap;
use crate::place::Place;
use crate::version::Version;
use crate::working_file::Stamp;

/// How many of a file's latest steps are kept apart.
const MAX_STEPS: usize = 8;
const MAX_DEPARTED: usize = 100;

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Inventory {
    pub(crate) place: Place,
    /// An edit doesn't run `git status`, so some of these may be committed.
    pub(crate) entries: Vec<Entry>,
    /// The files whose deletion hadn't been committed, and the commit that was checked out then.
    pub(crate) deleted: BTreeSet<RepoPath>,
    pub(crate) deleted_from: Option<CommitId>,
    /// Versions that have left the checkout, as for the stash. If one comes back, it still has its owners.
    departed: Vec<Entry>,
    /// The gaps that have been reported.
    told: BTreeSet<String>,
    pub(crate) withheld: Vec<Withheld>,
}

/// An uncommitted file whose copies a person has deleted. It isn't saved until a call is about to destroy it.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Withheld {
    pub(crate) path: RepoPath,
    /// If they didn't single it out, it's also saved once it no longer has this stamp.
    pub(crate) stamp: Option<Stamp>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Entry {
    pub(crate) path: RepoPath,
    pub(crate) version: Version,
    /// While the file has this stamp, it needn't be read again.
    pub(crate) stamp: Option<Stamp>,
    pub(crate) saved_at: u64,
    /// The commit that the version is based on.
    pub(crate) head: Option<CommitId>,
    /// How the version has come about, oldest first.
    pub(crate) steps: Vec<Step>,
}

/// Someone's part in a file.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Step {
    pub(crate) origin: Origin,
    /// The content that it left. Once that's been committed, neither this step nor any earlier one can be lost.
    pub(crate) hash: String,
}

impl Inventory {
    pub(crate) fn withholds(&self, path: &RepoPath, found: &Metadata) -> bool {
        let mut files = self.withheld.iter();
        files.any(|file| file.path == *path && file.stamp.is_none_or(|stamp| stamp == Stamp::new(found)))
    }

    pub(crate) fn record_departure(&mut self, entry: &Entry) {
        // Anyone's build may produce the same file again.
        let is_generated = |step: &Step| matches!(step.origin, Origin::SideEffect(_));
        if entry.version.size == 0 || entry.steps.iter().all(is_generated) {
            return;
        }

        self.departed
            .retain(|earlier| earlier.path != entry.path || earlier.version != entry.version);
        self.departed.push(entry.clone());
        self.departed.drain(..self.departed.len().saturating_sub(MAX_DEPARTED));
    }

    pub(crate) fn find_departed(&self, path: &RepoPath, version: &Version) -> Option<&[Step]> {
        let is_same = |entry: &&Entry| entry.path == *path && entry.version.has_same_content(version);
        Some(&self.departed.iter().rfind(is_same)?.steps)
    }

    /// Records that a gap is being reported. Returns false if it already has been.
    pub(crate) fn mark_told(&mut self, gap: &Gap) -> bool {
        gap.topic().is_some_and(|topic| self.told.insert(topic.to_owned()))
    }
}

/// Adds a step for each origin. Of the older steps, only the last one of each origin stays.
pub(crate) fn add_steps(steps: &mut Vec<Step>, origins: impl IntoIterator<Item = Origin>, version: &Version) {
    steps.extend(origins.into_iter().map(|origin| Step {
        origin,
        hash: version.hash.clone(),
    }));

    while steps.len() > MAX_STEPS {
        let is_repeated = |&index: &usize| {
            steps[index + 1..]
                .iter()
                .any(|later| later.origin == steps[index].origin)
        };
        let Some(index) = (0..steps.len()).find(is_repeated) else {
            return;
        };
        steps.remove(index);
    }
}

pub(crate) fn list_origins(steps: &[Step]) -> Vec<Origin> {
    list_distinct(steps.iter().map(|step| step.origin.clone()))
}
