//! Keeps the records of `team`'s runs in step with what people do to their tasks and plans.

use std::collections::BTreeMap;

use agentcoord::attention::Need;
use agentcoord_plan::TrackedPart;
use agentcoord_team::{close_review, find_reviewed_branch, is_awaiting_review};

use super::landings::Repository;
use crate::context::Context;
use crate::error::CliError;

/// Copies the outcomes of tasks into their runs' records, so that they outlast a prune.
pub(crate) async fn save_run_outcomes(context: &Context) {
    // Outside a repository, there are no runs.
    let Ok(repository) = Repository::open(context) else {
        return;
    };
    if let Err(error) = agentcoord_team::save_outcomes(repository.land_context(context)).await {
        context.note(&format!("could not update the record of a team's run: {error}"));
    }
}

/// Returns whether a run's branch has yet to be merged or deleted, if this clone can tell.
pub(crate) fn awaits_review(context: &Context, branch: &str) -> Option<bool> {
    let repository = Repository::open(context).ok()?;
    is_awaiting_review(repository.land_context(context), branch).ok()?
}

/// Closes the reviews of branches that have been merged or deleted, however that was done, and returns the other needs.
pub(crate) async fn settle_reviews(context: &Context, needs: Vec<Need>) -> Result<Vec<Need>, CliError> {
    let mut open = Vec::new();
    for need in needs {
        match find_reviewed_branch(&need).filter(|branch| awaits_review(context, branch) == Some(false)) {
            Some(branch) => close_review(context.connection().await?, branch).await?,
            None => open.push(need),
        }
    }
    Ok(open)
}

/// Lists the path of each plan that `team` has run, with the tasks of that run.
pub(crate) async fn list_tracked_parts(context: &Context) -> Result<BTreeMap<String, Vec<TrackedPart>>, CliError> {
    match Repository::open(context) {
        Ok(repository) => Ok(agentcoord_team::list_tracked_parts(repository.land_context(context)).await?),
        Err(_) => Ok(BTreeMap::new()),
    }
}
