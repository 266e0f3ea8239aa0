//! Catches a branch that undoes someone's landing by accident.
//!
//! Two commands leave a branch at the target's new commit with its old files: `git reset --soft main`, and
//! `git switch --create NAME main` if main moves between its two lookups. The next commit then reverts whatever had
//! landed, tests included, and git reports no conflict.

use std::collections::BTreeSet;

use agentcoord_git::{CommitId, Git, ObjectId, RepoPath, branch_ref};

use super::series::Series;
use crate::error::{LandError, Result};
use crate::target::Target;

/// How many of the landings since a branch started are looked at.
const MAX_LANDINGS: usize = 50;

type Reflog = [(CommitId, String)];

/// Fails if `series` undoes a whole landing that was made since `branch` started, and doesn't say so.
///
/// `own_landings` has the commits that the branch has landed as before. Its new work started after those.
pub(crate) fn ensure_nothing_is_undone(
    git: &Git,
    branch: &str,
    target: &Target,
    series: &Series,
    own_landings: &[CommitId],
) -> Result<()> {
    let Some(fork) = series.start(git)? else { return Ok(()) };
    let reflog = read_history(git, branch, target, series)?;
    let Some(started) = find_start(git, &reflog, &fork)? else {
        return Ok(());
    };

    // A reset can skip landings without a conflict. A rebase or a merge shows the agent what it's dropping.
    let was_reset = reflog[..started].iter().any(|(_, reason)| reason.starts_with("reset"));
    let (start, reason) = &reflog[started];
    let is_from_target = reason.starts_with("branch: ") && reason.ends_with(&target.branch);
    if *start == fork && !is_from_target {
        return Ok(());
    }

    let moves = list_moves(git, target, start)?;
    let since = git.rev_list(&fork, own_landings.iter().chain([start]))?;
    let newest_first = since.iter().rev();
    let landings = newest_first.flat_map(|commit| moves.iter().filter(|(after, _)| *after == commit.id));

    // The oldest comes last, and the way to repair the branch starts from there.
    let mut undone = None;
    for (after, before) in landings.take(MAX_LANDINGS) {
        let landing = Landing::read(git, before, after)?;
        if landing.is_undone_between(&fork, &series.tip, was_reset)? {
            undone = Some(landing);
        }
    }

    // The stale files are already in the first commit. If that has nothing else, it was made to undo the landing.
    if let Some((_, before)) = moves.iter().find(|(after, _)| is_from_target && after == start)
        && let Some(first) = series.commits.first()
        && was_created_by_switching(git, branch, start)?
    {
        let landing = Landing::read(git, before, start)?;
        if landing.is_undone_between(&fork, &first.id, false)?
            && landing.is_undone_between(&fork, &series.tip, false)?
            && git.tree_of(&first.id)? != git.tree_of(&landing.before)?
        {
            undone = Some(landing);
        }
    }

    match undone {
        Some(landing) if !announces_revert(git, series)? => Err(LandError::UndoesLanding {
            commit: git.describe_last_change(&landing.after, &landing.paths[0])?,
            before: landing.before,
            paths: landing.paths,
        }),
        _ => Ok(()),
    }
}

/// Lists where the target has moved to and from, here and on the remote.
fn list_moves(git: &Git, target: &Target, start: &CommitId) -> Result<BTreeSet<(CommitId, CommitId)>> {
    let read = |name: &str| Ok::<_, LandError>(git.reflog(name)?.into_iter().map(|(commit, _)| commit));
    let mut histories = vec![Vec::from_iter(read(&branch_ref(&target.branch))?)];

    let tracking_ref = target.tracking_ref(target.remote().unwrap_or("origin"));
    if git.find_commit(&tracking_ref)?.is_some() {
        // A clone doesn't log where a remote-tracking branch began.
        histories.push(read(&tracking_ref)?.chain([start.clone()]).collect());
    }

    let steps = histories.iter().flat_map(|history| history.windows(2));
    let moves = steps.filter(|step| step[0] != step[1]);
    Ok(moves.map(|step| (step[0].clone(), step[1].clone())).collect())
}

/// Reads a branch's reflog. If it's only a new name for work that was under way, this goes back to where that started.
fn read_history(git: &Git, branch: &str, target: &Target, series: &Series) -> Result<Vec<(CommitId, String)>> {
    let mut reflog = git.reflog(&branch_ref(branch))?;
    let Some((created_at, _)) = reflog
        .last()
        .filter(|(_, reason)| reason == "branch: Created from HEAD")
    else {
        return Ok(reflog);
    };

    let head = git.reflog("HEAD")?;
    // Commits that were made on the target itself start from everything that had landed.
    let from_target = format!("checkout: moving from {} to", target.branch);
    let is_creation = |(commit, reason): &(CommitId, String)| {
        commit == created_at && is_switch_to(branch, reason) && !reason.starts_with(&from_target)
    };
    let earlier = head.iter().rposition(is_creation).map_or(&[][..], |at| &head[at + 1..]);

    // The work was either committed already, or staged by a soft reset.
    let is_continued = match (earlier, series.commits.first()) {
        ([(_, reason), (old_tip, _), ..], Some(first))
            if reason.starts_with("reset") && !series.contains(created_at) =>
        {
            git.tree_of(old_tip)? == git.tree_of(&first.id)?
        }
        _ => !earlier.is_empty() && series.contains(created_at),
    };
    if is_continued {
        let is_start =
            |(commit, reason): &(CommitId, String)| reason.starts_with("checkout: ") && !series.contains(commit);
        let count = earlier.iter().position(is_start).map_or(earlier.len(), |at| at + 1);
        reflog.pop();
        reflog.extend_from_slice(&earlier[..count]);
    }
    Ok(reflog)
}

fn is_switch_to(branch: &str, reason: &str) -> bool {
    reason.starts_with("checkout: ") && reason.ends_with(&format!(" to {branch}"))
}

/// Finds the newest entry of a branch's reflog at which it was created, or had nothing but commits that have landed.
fn find_start(git: &Git, reflog: &Reflog, fork: &CommitId) -> Result<Option<usize>> {
    for (index, (commit, reason)) in reflog.iter().enumerate() {
        let is_creation = index + 1 == reflog.len() || reason.starts_with("branch: ");
        let is_own_work = reason.starts_with("commit") || reason.starts_with("land");
        if is_creation || is_own_work && (commit == fork || git.is_ancestor(commit, fork)?) {
            return Ok(Some(index));
        }
    }
    Ok(None)
}

/// Returns whether this worktree switched to a new branch at `start` from some other commit.
fn was_created_by_switching(git: &Git, branch: &str, start: &CommitId) -> Result<bool> {
    let reflog = git.reflog("HEAD")?;

    let mut steps = reflog.windows(2);
    Ok(steps.any(|step| step[0].0 == *start && step[1].0 != *start && is_switch_to(branch, &step[0].1)))
}

/// Recognizes what `git revert` writes, and subjects such as `revert: drop the cache`.
fn announces_revert(git: &Git, series: &Series) -> Result<bool> {
    for commit in series.ids() {
        let message = git.messages([commit])?.to_lowercase();
        if message.starts_with("revert") || message.contains("this reverts commit") {
            return Ok(true);
        }
    }
    Ok(false)
}

/// One move of the target.
struct Landing<'a> {
    git: &'a Git,
    before: CommitId,
    after: CommitId,
    paths: Vec<RepoPath>,
}

impl<'a> Landing<'a> {
    fn read(git: &'a Git, before: &CommitId, after: &CommitId) -> Result<Self> {
        Ok(Self {
            git,
            before: before.clone(),
            after: after.clone(),
            paths: git.changed_paths(before, after)?,
        })
    }

    /// Returns whether the changes from `old` to `new` take back the landing's change to each of its files. Unless
    /// `may_be_mixed` is set, one of the files has to be exactly as it was before.
    fn is_undone_between(&self, old: &CommitId, new: &CommitId, may_be_mixed: bool) -> Result<bool> {
        let changed = self.git.changed_paths(old, new)?;
        if self.paths.is_empty() || !self.paths.iter().all(|path| changed.contains(path)) {
            return Ok(false);
        }

        let mut has_restored_file = false;
        for path in &self.paths {
            let find = |commit| self.git.find_object(commit, path);
            let versions = [find(&self.before)?, find(&self.after)?, find(old)?, find(new)?];

            if versions[3] == versions[0] {
                has_restored_file = true;
            } else if !self.are_lines_undone(&versions) {
                return Ok(false);
            }
        }
        Ok(has_restored_file || may_be_mixed)
    }

    /// Returns whether the branch has flipped most of the lines that the landing added to a file or removed from it.
    /// The branch may have changes of its own there, as in a changelog, and a few of its lines may be the same.
    fn are_lines_undone(&self, versions: &[Option<ObjectId>; 4]) -> bool {
        // A directory or a submodule has no lines.
        let read = |id: &Option<ObjectId>| {
            id.as_ref()
                .and_then(|id| self.git.read_blob(id).ok())
                .unwrap_or_default()
        };
        let contents = versions.each_ref().map(read);
        let [before, after, old, new] = contents
            .each_ref()
            .map(|content| content.split(|byte| *byte == b'\n').collect::<BTreeSet<_>>());

        let landed = &before ^ &after;
        let is_undone = |line: &&&[u8]| {
            let was_added = after.contains(**line);
            old.contains(**line) == was_added && new.contains(**line) != was_added
        };
        landed.iter().filter(is_undone).count() * 2 > landed.len()
    }
}
