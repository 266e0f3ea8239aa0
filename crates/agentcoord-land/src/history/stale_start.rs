//! Catches a branch that undoes a landing by accident, because the target moved while the branch was being created.
//!
//! `git switch --create NAME main` looks main up twice: first for the files, and then for the commit. If main moves in
//! between, the landing's reverse is left staged, and the next commit includes it. Git reports no conflict for that.

use agentcoord_git::{CommitId, Git, branch_ref};

use super::series::Series;
use crate::error::{LandError, Result};

/// How the reflog begins the entries of `git switch --create` and `--force-create`. The starting point follows.
const STARTING_ACTIONS: [&str; 2] = ["branch: Created from ", "branch: Reset to "];
/// How long git may take between its two lookups. A branch that was created later undoes the landing on purpose.
const MAX_GAP_SECONDS: u64 = 2;

struct ReflogEntry {
    commit: CommitId,
    /// Seconds since the Unix epoch.
    time: u64,
    reason: String,
}

/// Fails if `branch` was created just as `target` moved, and has undone all of that move along with its own work.
pub(crate) fn ensure_fresh_start(git: &Git, branch: &str, target: &str, series: &Series) -> Result<()> {
    let Some((before, start)) = find_racing_move(git, branch, target)? else {
        return Ok(());
    };
    if !series.is_linear() || series.start(git)?.as_ref() != Some(&start) {
        return Ok(());
    }

    let landed = git.changed_paths(&before, &start)?;
    let own = git.changed_paths(&before, &series.tip)?;
    // A branch that does nothing but undo the landing was made for that.
    if landed.is_empty() || own.is_empty() || own.iter().any(|path| landed.contains(path)) {
        return Ok(());
    }
    if git.messages(series.ids())?.to_lowercase().contains("revert") {
        return Ok(());
    }

    Err(LandError::UndoesLanding {
        target: target.to_owned(),
        before,
        paths: landed,
    })
}

/// Returns where the target was before and after a move that coincided with the creation of the branch.
fn find_racing_move(git: &Git, branch: &str, target: &str) -> Result<Option<(CommitId, CommitId)>> {
    let history = read_reflog(git, &branch_ref(branch))?;
    let creation = history.iter().find_map(|entry| {
        let mut sources = STARTING_ACTIONS.iter();
        Some((entry, sources.find_map(|action| entry.reason.strip_prefix(*action))?))
    });
    let Some((creation, source)) = creation else {
        return Ok(None);
    };

    // The branch may have been started from the remote's copy of the target.
    let is_target = source == target || source.ends_with(&format!("/{target}"));
    if !is_target || git.find_commit(source)?.is_none() {
        return Ok(None);
    }

    let moves = read_reflog(git, source)?;
    let racing = moves
        .windows(2)
        .find(|pair| pair[0].commit == creation.commit && pair[0].time.abs_diff(creation.time) <= MAX_GAP_SECONDS);
    // A landing never moves the target with `git commit`, and scripts do commit and then branch at once.
    let racing = racing.filter(|pair| !pair[0].reason.starts_with("commit"));
    Ok(racing.map(|pair| (pair[1].commit.clone(), creation.commit.clone())))
}

/// Reads the recent part of a reflog, newest first.
fn read_reflog(git: &Git, name: &str) -> Result<Vec<ReflogEntry>> {
    let options = [
        "log",
        "--walk-reflogs",
        "--max-count=1000",
        "--no-show-signature",
        "--date=unix",
        "--format=%H %gd %gs",
    ];
    let log = git.command(options).args([name, "--"]).text()?;

    let parse = |line: &str| {
        let (commit, rest) = line.split_once(' ')?;
        let (time, reason) = rest.split_once("@{")?.1.split_once("} ")?;
        Some(ReflogEntry {
            commit: CommitId::parse(commit).ok()?,
            time: time.parse().ok()?,
            reason: reason.to_owned(),
        })
    };
    Ok(log.lines().filter_map(parse).collect())
}
