//! Reads the commits that a landing or a run has added.

use agentcoord_git::{CommitId, Git};
use agentcoord_land::{LandingFailure, State, Submission, to_landing_result};
use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;
use agentcoord_views::exit::Exit;
use agentcoord_views::operations::landings::open_queue;
use anyhow::Context as _;

use crate::diff::Diff;
use crate::html::commits::{render_check, render_commits, render_failed_landing};
use crate::html::layout::Content;
use crate::merge_queue::find_log;
use crate::passed_check::find_passed_check;

const MAX_COMMITS: usize = 50;

/// `range` comes from a URL, so it's only accepted as one or two complete commit IDs. `run` is the branch of the
/// run that these commits belong to, if any.
pub(crate) fn load_commits(context: &Context, range: &str, run: Option<&str>) -> Result<Content, CliError> {
    let git = Git::at(&context.settings().root);
    let find = |id: &str| -> Result<CommitId, CliError> {
        let id = CommitId::parse(id).map_err(|_| CliError::invalid("expected the complete ID of a commit"))?;
        let missing = || {
            CliError::new(
                Exit::NotFound,
                "NOT_FOUND",
                format!("this clone has no commit {}", id.short()),
            )
        };
        git.find_commit(id.as_str())?.ok_or_else(missing)
    };

    let (base, tip) = match range.split_once("..") {
        Some((base, tip)) => (find(base)?, find(tip)?),
        None => (git.parent_of(&find(range)?)?, find(range)?),
    };
    let commits = git.log_revisions(&format!("{base}..{tip}"), MAX_COMMITS)?;
    let diff = Diff::read(&git, &base, &tip).context("could not read the diff")?;
    let queue = open_queue(context)?;
    let submissions = queue.submissions()?;
    let check = match run.and_then(|branch| find_failed_landing(&submissions, branch)) {
        Some(failed) => to_landing_result(&failed).map(|why| render_failed_landing(&why, find_log(&queue, &failed))),
        None => find_passed_check(&git, &submissions, &commits)?
            .as_ref()
            .map(render_check),
    };
    let command = format!("git diff {} {}", base.short(), tip.short());

    Ok(Content {
        heading: commits.last().map(|first| first.subject.clone()),
        body: render_commits(&commits, &check.unwrap_or_default(), &diff, &command),
    })
}

/// Finds the check that has kept a run from landing, unless more work has landed on its branch since then.
fn find_failed_landing(submissions: &[Submission], branch: &str) -> Option<State> {
    let is_news = |one: &&Submission| one.branch == branch || (one.target.branch == branch && one.state.is_landed());
    let latest = submissions.iter().rfind(is_news)?;

    // A run's submission is withdrawn as soon as it fails, so its state doesn't say why.
    let has_ended_badly = matches!(latest.state, State::Failed(_) | State::Withdrawn(_));
    let failure = latest.failures.last().filter(|_| has_ended_badly)?;
    Some(State::Failed(LandingFailure::CheckFailed(failure.clone())))
}
