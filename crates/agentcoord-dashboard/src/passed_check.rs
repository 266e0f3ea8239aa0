//! Finds the check that the merge queue has recorded for some commits, and how far it holds for the last of them.

use agentcoord_git::{CommitId, Git, LogEntry, RepoPath};
use agentcoord_land::{CheckRun, Delivery, State, Submission};
use agentcoord_plan::{Phases, PlanFile};
use agentcoord_views::error::CliError;

pub(crate) struct PassedCheck {
    pub(crate) commit: CommitId,
    pub(crate) run: CheckRun,
    pub(crate) since: ChangedSince,
}

/// What the check hasn't seen.
pub(crate) enum ChangedSince {
    Nothing,
    /// Only the checkboxes in this plan.
    Ticks(RepoPath),
    Files(Vec<RepoPath>),
}

/// Finds the latest of `commits` that's known to have passed. They start with the tip.
pub(crate) fn find_passed_check(
    git: &Git,
    submissions: &[Submission],
    commits: &[LogEntry],
) -> Result<Option<PassedCheck>, CliError> {
    let found = commits
        .iter()
        .find_map(|one| Some((&one.id, find_run(submissions, &one.id)?)));
    let Some((commit, run)) = found else { return Ok(None) };

    let tip = &commits[0].id;
    let paths = git.changed_paths(commit, tip)?;
    let since = match &paths[..] {
        [] => ChangedSince::Nothing,
        [path] if has_only_new_ticks(git, path, [commit, tip]) => ChangedSince::Ticks(path.clone()),
        _ => ChangedSince::Files(paths),
    };
    Ok(Some(PassedCheck {
        commit: commit.clone(),
        run: run.clone(),
        since,
    }))
}

fn find_run<'a>(submissions: &'a [Submission], id: &CommitId) -> Option<&'a CheckRun> {
    let landed = submissions
        .iter()
        .find(|one| matches!(&one.state, State::Landed { commit, .. } if commit == id))?;

    // A batch shares one check, which only ran on its top. And a pull request is merged by the server.
    let may_be_inside_batch = submissions
        .iter()
        .any(|next| next.landed_on.as_ref() == Some(id) && next.check == landed.check);
    if may_be_inside_batch || matches!(landed.target.delivery, Delivery::PullRequest(_)) {
        return None;
    }
    landed.check.as_ref()
}

/// A file that can't be read as a plan has no ticks.
fn has_only_new_ticks(git: &Git, path: &RepoPath, commits: [&CommitId; 2]) -> bool {
    let read = |commit: &CommitId| {
        PlanFile::parse(git.read_file(commit, path).ok()??, &path.to_string(), Phases::InOrder).ok()
    };
    match commits.map(read) {
        [Some(old), Some(new)] => old.digest == new.digest && old.count_ticks() != new.count_ticks(),
        _ => false,
    }
}
