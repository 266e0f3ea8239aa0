//! Recognizes work that has been committed again after `git reset`, which hides where it came from.

use agentcoord_git::{CommitId, TreeId};

use super::series::Series;
use crate::error::Squash;

/// Pairs the commits of `series` with earlier ones that have the same files. `visited` says where HEAD has been, newest
/// first.
///
/// For example, `git reset --soft main && git commit` makes a commit with the same tree as the one that HEAD was at
/// before the reset. That one is its original.
pub(super) fn list_squashes(series: &Series, visited: &[(CommitId, TreeId)]) -> Vec<Squash> {
    if !series.is_linear() {
        return Vec::new();
    }

    let mut squashes = Vec::new();
    for commit in series.ids() {
        let Some(made_at) = visited.iter().rposition(|(other, _)| other == commit) else {
            continue;
        };
        let (_, files) = &visited[made_at];

        let earlier = visited[made_at..].iter();
        let originals = earlier.filter(|(other, tree)| tree == files && !series.contains(other));
        squashes.extend(originals.map(|(original, _)| Squash {
            commit: commit.clone(),
            original: original.clone(),
        }));
    }
    squashes
}
