//! `tasks tick`: ticks the items of completed tasks in the plans that they were imported from, or that `team` has run.

use std::path::Path;
use std::time::Duration;

use agentcoord_plan::{CompletedTask, Obstacle, PlanError, PlanOrigin, TickError, Ticks, find_plan_origins};
use agentcoord_util::duration;
use agentcoord_util::escape::mention;
use serde::Serialize;

use crate::context::Context;
use crate::error::CliError;
use crate::exit::Exit;
use crate::operations::locks::guard::{LockRequest, with_locks};
use crate::operations::runs::{list_tracked_parts, save_run_outcomes};
use crate::output::text::{count, task_label};
use crate::output::{Page, Render, Tone};

/// Which plan to tick.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Only the checkboxes change, and nothing is ever unchecked. An item is skipped if it has been reworded, moved to \
another section or removed, or if it looks the same as another item. A task is also skipped if most of the plan has \
been replaced since it was completed. The command lists anything it skips.

A plan outside the worktree isn't found automatically, so pass the same path that you gave to `tasks import`.

This works for Markdown plans with checkboxes. Task lists that belong to other tools, such as Task Master and Beads, \
aren't changed.")]
pub(crate) struct Args {
    /// A Markdown plan that was imported [default: every plan with completed tasks]
    file: Option<String>,
    /// Show which items would be checked off, without changing anything
    #[arg(long)]
    dry_run: bool,
    /// Wait up to this long if another agent has locked the plan [default: fail immediately]
    #[arg(long, value_name = "DURATION", value_parser = duration::parse, allow_hyphen_values = true)]
    wait: Option<Duration>,
}

#[derive(Debug, Default, Serialize)]
pub(crate) struct View {
    plans: Vec<PlanView>,
    /// Plans that have completed tasks, but can't be ticked. If the plan was named, that's an error instead.
    skipped_plans: Vec<SkippedPlan>,
    dry_run: bool,
    #[serde(skip)]
    has_failed_write: bool,
}

#[derive(Debug, Serialize)]
struct PlanView {
    file: String,
    ticked: Vec<CompletedTask>,
    skipped: Vec<SkippedTask>,
    already_ticked: usize,
}

#[derive(Debug, Serialize)]
struct SkippedTask {
    #[serde(flatten)]
    task: CompletedTask,
    reason: Obstacle,
}

#[derive(Debug, Serialize)]
struct SkippedPlan {
    file: String,
    completed: usize,
    message: String,
}

/// A plan, and what ticking it would change.
struct PendingPlan {
    /// What the output calls it.
    file: String,
    /// Its path in the worktree, or else the name that it was imported under.
    path: String,
    ticks: Ticks,
}

pub(crate) async fn run(context: &Context, args: Args) -> Result<View, CliError> {
    let (plans, skipped_plans) = find_ticks(context, args.file.as_deref()).await?;
    if args.dry_run || plans.iter().all(|plan| plan.ticks.ticked.is_empty()) {
        return Ok(View::new(plans, skipped_plans, args.dry_run));
    }

    let changed = plans.iter().filter(|plan| !plan.ticks.ticked.is_empty());
    let changed: Vec<String> = changed.map(|plan| plan.path.clone()).collect();

    // Whoever held the lock has probably edited the plan, so it has to be read again.
    let tick = async || {
        let (mut plans, skipped_plans) = find_ticks(context, args.file.as_deref()).await?;
        plans.retain(|plan| plan.ticks.ticked.is_empty() || changed.contains(&plan.path));
        let view = write_plans(plans, skipped_plans)?;
        save_run_outcomes(context).await;
        Ok(view)
    };

    // A file outside the worktree can't be locked, by us or by anyone else.
    let lockable = changed.iter().filter_map(|path| to_lock_argument(context, path));
    let request = LockRequest {
        paths: lockable.collect(),
        intent: Some("ticking completed items".to_owned()),
        max_wait: Some(args.wait.unwrap_or_default()),
        ..LockRequest::exclusive("", "tick")
    };
    if request.paths.is_empty() {
        return tick().await;
    }
    with_locks(context, request, async |_| tick().await).await
}

/// Ticks a plan for another command, which says so if that changes anything.
pub(crate) async fn tick_plan(context: &Context, plan: &Path) -> Result<(), CliError> {
    let args = Args {
        file: Some(plan.to_string_lossy().into_owned()),
        dry_run: false,
        wait: None,
    };
    for plan in run(context, args)
        .await?
        .plans
        .iter()
        .filter(|plan| !plan.ticked.is_empty())
    {
        context.note(&format!("ticked the finished items in {}", plan.file));
    }
    Ok(())
}

/// If there are several plans, one that can't be written doesn't stop the others, or hide that they were changed.
fn write_plans(plans: Vec<PendingPlan>, mut skipped_plans: Vec<SkippedPlan>) -> Result<View, CliError> {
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

    Ok(View {
        has_failed_write: written.len() < total,
        ..View::new(written, skipped_plans, false)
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

    let mut plans = Vec::new();
    let mut skipped = Vec::new();

    let mut origins = find_plan_origins(&store, &settings.root).await?;
    for (path, parts) in &runs {
        let is_known = origins.iter().any(|origin| origin.path == *path);
        let completed = parts.iter().filter(|part| part.is_done).count();
        if !is_known && completed > 0 && settings.root.join(path).is_file() {
            origins.push(PlanOrigin {
                path: path.clone(),
                is_in_worktree: true,
                completed,
            });
        }
    }

    for origin in origins {
        let file = origin.path;
        let message = if origin.is_in_worktree {
            match Ticks::find(&store, &settings.root, &file, &file, tracked(&file)).await {
                Ok(ticks) => {
                    let path = file.clone();
                    plans.push(PendingPlan { file, path, ticks });
                    continue;
                }
                Err(TickError::Plan(PlanError::Backend(error))) => return Err(error.into()),
                Err(error) => error.to_string(),
            }
        } else {
            format!("{} isn't a file in this worktree", mention(&file))
        };

        skipped.push(SkippedPlan {
            file,
            completed: origin.completed,
            message,
        });
    }
    Ok((plans, skipped))
}

impl View {
    fn new(plans: Vec<PendingPlan>, skipped_plans: Vec<SkippedPlan>, dry_run: bool) -> Self {
        let view_plan = |PendingPlan { file, ticks, .. }| PlanView {
            file,
            ticked: ticks.ticked,
            skipped: Vec::from_iter(
                ticks
                    .skipped
                    .into_iter()
                    .map(|(task, reason)| SkippedTask { task, reason }),
            ),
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

impl Render for View {
    fn table(&self, page: &mut Page) {
        if self.plans.is_empty() && self.skipped_plans.is_empty() {
            page.line("nothing to tick: none of the completed tasks came from a plan file");
        }

        for plan in &self.plans {
            page.gap();
            print_plan(plan, self.dry_run, page);
        }
        for plan in &self.skipped_plans {
            let tasks = count(plan.completed as u64, "completed task");
            page.gap();
            page.toned(Tone::Warn, format!("skipped {tasks}: {}", plan.message));
        }
    }

    fn ids(&self) -> Vec<String> {
        let tasks = self.plans.iter().flat_map(|plan| &plan.ticked);
        tasks.map(|task| task.id.clone()).collect()
    }

    fn exit(&self) -> Exit {
        if self.has_failed_write {
            Exit::Failed
        } else {
            Exit::Done
        }
    }
}

fn print_plan(plan: &PlanView, dry_run: bool, page: &mut Page) {
    let file = mention(&plan.file);
    let items = count(plan.ticked.len() as u64, "item");
    let mut summary = match (plan.ticked.len(), dry_run) {
        (0, _) => format!("nothing to tick in {file}"),
        (_, true) => format!("would tick {items} in {file}"),
        (_, false) => format!("ticked {items} in {file}"),
    };
    if plan.already_ticked > 0 {
        summary += &format!(" ({} already ticked)", plan.already_ticked);
    }
    page.line(summary);

    for task in &plan.ticked {
        let line = task.line.unwrap_or_default();
        page.line(format!("  line {line}: {}", task_label(&task.id, &task.title)));
    }

    for SkippedTask { task, reason } in &plan.skipped {
        let reason = match reason {
            Obstacle::NotFound => "its item was reworded, moved or removed",
            Obstacle::Ambiguous => "several items could be the one",
            Obstacle::NotOpen => "its item is marked as cancelled, deferred or blocked",
            Obstacle::PlanReplaced => "the task seems to belong to an earlier plan in this file",
        };
        let place = task.line.map(|line| format!(" (see line {line})")).unwrap_or_default();
        let label = task_label(&task.id, &task.title);
        page.toned(Tone::Warn, format!("  skipped {label}: {reason}{place}"));
    }
}
