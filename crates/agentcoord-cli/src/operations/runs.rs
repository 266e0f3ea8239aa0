//! Keeps the records of `team`'s runs in step with what people do to their tasks and plans.

use std::collections::BTreeMap;

use agentcoord_plan::TrackedPart;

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

/// Lists the path of each plan that `team` has run, with the tasks of that run.
pub(crate) async fn list_tracked_parts(context: &Context) -> Result<BTreeMap<String, Vec<TrackedPart>>, CliError> {
    match Repository::open(context) {
        Ok(repository) => Ok(agentcoord_team::list_tracked_parts(repository.land_context(context)).await?),
        Err(_) => Ok(BTreeMap::new()),
    }
}
