//! Ticks the items of completed tasks in their plans, under the plans' locks.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use agentcoord_plan::{
    CompletedTask, Obstacle, PlanError, PlanOrigin, TickError, Ticks, TrackedPart, find_plan_origins,
};
use agentcoord_util::escape::mention;
use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;
use agentcoord_views::operations::runs::{list_tracked_parts, save_run_outcomes};
use serde::Serialize;

use crate::operations::locks::guard::{LockRequest, with_locks};

#[derive(Debug, Default, Serialize)]
pub(crate) struct Ticked {
    pub(crate) plans: Vec<TickedPlan>,
    /// Plans that have completed tasks, but can't be ticked. If the plan was named, that's an error instead.
    pub(crate) skipped_plans: Vec<SkippedPlan>,
    pub(crate) dry_run: bool,
    #[serde(skip)]
    pub(crate) has_failed_write: bool,
}

#[derive(Debug, Serialize)]
pub(crate) struct TickedPlan {
    pub(crate) file: String,
    pub(crate) ticked: Vec<CompletedTask>,
    /// The IDs of the ticked tasks whose work may be gone.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) changed_by_hand: Vec<String>,
    pub(crate) skipped: Vec<SkippedTask>,
    pub(crate) already_ticked: usize,
}

#[derive(Debug, Serialize)]
pub(crate) struct SkippedTask {
    #[serde(flatten)]
    pub(crate) task: CompletedTask,
    pub(crate) reason: Obstacle,
}

#[derive(Debug, Serialize)]
pub(crate) struct SkippedPlan {
    pub(crate) file: String,
    pub(crate) completed: usize,
    pub(crate) message: String,
}

/// A plan, and what ticking it would change.
struct PendingPlan {
    /// What the output calls it.
    file: String,
    /// Its path in the worktree, or else the name that it was imported under.
    path: String,
    ticks: Ticks,
}

impl PendingPlan {
    fn has_changes(&self) -> bool {
        !self.ticks.ticked.is_empty()
    }
}

/// Ticks one plan, or every plan with completed tasks. `wait` is how long to wait for their locks.
pub(crate) async fn tick_plans(
    context: &Context,
    file: Option<&str>,
    dry_run: bool,
    wait: Duration,
) -> Result<Ticked, CliError> {
    let (plans, skipped_plans) = find_ticks(context, file).await?;
    if dry_run || !plans.iter().any(PendingPlan::has_changes) {
        return Ok(Ticked::new(plans, skipped_plans, dry_run));
    }

    let plans_to_change = plans.iter().filter(|plan| plan.has_changes());
    let paths_to_change: Vec<String> = plans_to_change.map(|plan| plan.path.clone()).collect();

    let tick = async || {
        // Whoever held the lock has probably edited the plan, so it has to be read again.
        let (mut plans, skipped_plans) = find_ticks(context, file).await?;
        // If another plan has gained something to tick in the meantime, we don't hold its lock and mustn't write it.
        plans.retain(|plan| !plan.has_changes() || paths_to_change.contains(&plan.path));

        let view = write_plans(plans, skipped_plans)?;
        save_run_outcomes(context).await;
        Ok(view)
    };

    // A file outside the worktree can't be locked, by us or by anyone else.
    let lockable = paths_to_change
        .iter()
        .filter_map(|path| to_lock_argument(context, path));
    let request = LockRequest {
        paths: lockable.collect(),
        intent: Some("ticking completed items".to_owned()),
        max_wait: Some(wait),
        ..LockRequest::exclusive("", "tick")
    };
    if request.paths.is_empty() {
        return tick().await;
    }
    with_locks(context, request, async |_| tick().await).await
}

/// If there are several plans, one that can't be written doesn't stop the others, or hide that they were changed.
fn write_plans(plans: Vec<PendingPlan>, mut skipped_plans: Vec<SkippedPlan>) -> Result<Ticked, CliError> {
    let total = plans.len();
    let mut written = Vec::new();

    for plan in plans {
        match plan.ticks.write() {
            Ok(()) => written.push(plan),
            Err(error) if total == 1 => return Err(error.into()),
            Err(error) => skipped_plans.push(SkippedPlan {
                file: plan.file,
                completed: plan.ticks.ticked.len() + plan.ticks.skipped.len() + plan.ticks.already_ticked,
                message: error.to_string(),
            }),
        }
    }

    Ok(Ticked {
        has_failed_write: written.len() < total,
        ..Ticked::new(written, skipped_plans, false)
    })
}

/// Spells a plan's path so that it can be locked from the current directory.
fn to_lock_argument(context: &Context, path: &str) -> Option<String> {
    let settings = context.settings();
    let argument = if settings.cwd == settings.root {
        Path::new(path).to_owned()
    } else {
        settings.root.join(path)
    };

    let argument = argument.to_str()?.to_owned();
    context.lock_path(&argument).is_ok().then_some(argument)
}

/// Works out what to tick in `file`, or else in every plan with completed tasks. Also returns the plans that can't be
/// ticked.
async fn find_ticks(context: &Context, file: Option<&str>) -> Result<(Vec<PendingPlan>, Vec<SkippedPlan>), CliError> {
    let store = context.store().await?;
    let settings = context.settings();
    let runs = list_tracked_parts(context).await?;
    let tracked = |path: &str| runs.get(path).map(Vec::as_slice);

    if let Some(file) = file {
        let path = context.plan_path(file);
        let ticks = Ticks::find(&store, &settings.cwd, file, &path, tracked(&path)).await?;
        let file = file.to_owned();
        return Ok((vec![PendingPlan { file, path, ticks }], Vec::new()));
    }

    let mut origins = find_plan_origins(&store, &settings.root).await?;
    add_plans_of_runs(&mut origins, &runs, &settings.root);

    let mut plans = Vec::new();
    let mut skipped = Vec::new();
    for origin in origins {
        let file = origin.path;
        let completed = origin.completed;
        if !origin.is_in_worktree {
            let message = format!("{} isn't a file in this worktree", mention(&file));
            skipped.push(SkippedPlan {
                file,
                completed,
                message,
            });
            continue;
        }

        let found = Ticks::find(&store, &settings.root, &file, &file, tracked(&file)).await;
        match found {
            Ok(ticks) => {
                let path = file.clone();
                plans.push(PendingPlan { file, path, ticks });
            }
            // This isn't the plan's fault, and would affect the others too.
            Err(TickError::Plan(PlanError::Backend(error))) => return Err(error.into()),
            Err(error) => {
                let message = error.to_string();
                skipped.push(SkippedPlan {
                    file,
                    completed,
                    message,
                });
            }
        }
    }
    Ok((plans, skipped))
}

/// Adds the plans whose completed tasks are only known from the records of a team's runs, as they are after a prune.
fn add_plans_of_runs(origins: &mut Vec<PlanOrigin>, runs: &BTreeMap<String, Vec<TrackedPart>>, root: &Path) {
    for (path, parts) in runs {
        if origins.iter().any(|origin| origin.path == *path) {
            continue;
        }

        let completed = parts.iter().filter(|part| part.is_done).count();
        if completed > 0 && root.join(path).is_file() {
            origins.push(PlanOrigin {
                path: path.clone(),
                is_in_worktree: true,
                completed,
            });
        }
    }
}

impl Ticked {
    fn new(plans: Vec<PendingPlan>, skipped_plans: Vec<SkippedPlan>, dry_run: bool) -> Self {
        let view_plan = |PendingPlan { file, ticks, .. }| TickedPlan {
            file,
            ticked: ticks.ticked,
            changed_by_hand: ticks.changed_by_hand,
            skipped: ticks
                .skipped
                .into_iter()
                .map(|(task, reason)| SkippedTask { task, reason })
                .collect::<Vec<_>>(),
            already_ticked: ticks.already_ticked,
        };

        Self {
            plans: plans.into_iter().map(view_plan).collect(),
            skipped_plans,
            dry_run,
            has_failed_write: false,
        }
    }
}
