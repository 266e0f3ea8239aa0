//! `tasks tick`: ticks the items of completed tasks in the plans that they were imported from, or that `team` has run.

use std::time::Duration;

use agentcoord_plan::Obstacle;
use agentcoord_util::duration;
use agentcoord_util::escape::mention;
use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;
use agentcoord_views::exit::Exit;
use agentcoord_views::output::text::{count, task_label};
use agentcoord_views::output::{Page, Render, Tone};

use crate::operations::tasks::tick::{SkippedTask, Ticked, TickedPlan, tick_plans};

/// Which plan to tick.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Only the checkboxes change, and nothing is ever unchecked. An item is skipped if it has been reworded, moved to \
another section or removed, or if it looks the same as another item. A task is also skipped if the file seems to hold \
a new plan, because half or more of the items that had been imported when it was completed have been replaced. The \
command lists anything it skips, so that you can check it off by hand.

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

pub(crate) type View = Ticked;

pub(crate) async fn run(context: &Context, args: Args) -> Result<View, CliError> {
    tick_plans(
        context,
        args.file.as_deref(),
        args.dry_run,
        args.wait.unwrap_or_default(),
    )
    .await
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

fn print_plan(plan: &TickedPlan, dry_run: bool, page: &mut Page) {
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
        if plan.changed_by_hand.contains(&task.id) {
            page.toned(
                Tone::Warn,
                "    its work has been changed by hand, so untick it if it isn't done",
            );
        }
    }

    for SkippedTask { task, reason } in &plan.skipped {
        let reason = match reason {
            Obstacle::NotFound => "its item was reworded, moved or removed",
            Obstacle::Ambiguous => "it matches several items",
            Obstacle::NotOpen => "its item is marked as cancelled, deferred or blocked",
            Obstacle::PlanReplaced => "the task seems to belong to an earlier plan in this file",
            Obstacle::Reverted => "its work has been reverted or removed",
        };
        let place = task.line.map(|line| format!(" (see line {line})")).unwrap_or_default();
        let label = task_label(&task.id, &task.title);
        page.toned(Tone::Warn, format!("  skipped {label}: {reason}{place}"));
    }
}
