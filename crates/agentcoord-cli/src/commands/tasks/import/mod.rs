//! `tasks import`: creates tasks from plans, issues or JSON lines, and keeps them up to date.

mod view;

use agentcoord::core::boxed;
use agentcoord::core::op::Actor;
use agentcoord_caller::IfUnknown;
use agentcoord_plan::{Import, JsonLines, Phases, Plan, PlanFile, TaskIds};
use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;
use agentcoord_views::operations::runs::list_tracked_parts;
use agentcoord_views::output::Format;
use agentcoord_views::output::text::count;

use self::view::View;
use crate::operations::tasks::import::{ImportReporter, read_import};

/// Explains the formats and their fields.
const HELP: &str = "\
The format is detected from the content. The command lists any items it skips and any dependencies it can't find.

Markdown: each item with an empty checkbox, such as `- [ ] title`, is a task. Its first sentence is the title, and the \
rest is the description. Items in code blocks, quotes and comments are ignored, as are items marked cancelled, \
deferred or blocked. If there are no checkboxes, numbered headings such as `### 2. Add a reader` become the tasks. If \
there are no numbered headings either, list items are used.

A task waits for the items nested under it, and for any items that it names, as in `(depends on T2)`. If the plan is \
divided into phases, waves or steps, the task also waits for the tasks in earlier phases. A later import can't change \
the dependencies of an existing task, so check them with --dry-run first.

After changing a plan, import it again. New items become tasks. If you edited an item, its task is updated, and if you \
checked it off, its task is closed. If you deleted it from the file, its task is cancelled until it's back. Tasks \
that an agent has started are left alone. AgentCoord uses a plan's path to match it with earlier imports. A plan read \
from stdin has no path, so it only matches an earlier import if the text is identical or its items have IDs.

You can also import from Task Master (`.taskmaster/tasks/tasks.json`), Beads (`.beads/issues.jsonl`), Cursor \
(`.plan.md`), Backlog.md and similar tools. Priorities and dependencies are preserved.

GitHub issues: `gh issue list --state all --limit 1000 --json number,title,body,labels,state,url | agentcoord tasks \
import -`. Each issue becomes a task that you can refer to by number, as in '#42'. The task waits for any issues it \
names, as in `Depends on #41`. A later import updates the task, or closes it if the issue was closed and no agent is \
working on it.

You can also import JSON lines or a JSON array. Each object describes one task, using these fields:

- title: one line of text; the only required field
- description: longer text
- priority: 1 to 5, or a word as in `tasks add`; 5 is claimed first
- tags, requires: lists of words
- max_attempts: 1 to 1000
- lease, backoff: a duration such as \"30m\", or seconds
- not_before: a time such as \"2026-01-31T12:00:00Z\"
- touches: a list of paths that the task will change, relative to the worktree root, as in `tasks add`
- depends_on: a list of keys from earlier lines, or IDs of existing tasks
- payload: any JSON
- arguments: a JSON object, as for `tasks add --arguments`
- key: a name for the line, which is also an idempotency key for the whole workspace
- group, group_limit, cleanup: as in `tasks add`
- rerun, replace: true or false, as in `tasks add`; rerun can also be \"queue\"

The whole file is validated first, and nothing is written if any of it is invalid. If the import is interrupted, run \
the same command again within a day, and it will resume without creating duplicates.";

/// What to import.
#[derive(Debug, clap::Args)]
#[command(after_help = HELP)]
pub(crate) struct Args {
    /// A file with a Markdown plan, GitHub issues or JSON tasks, or - for stdin
    file: String,
    /// Show what would be created, updated and closed, without changing anything
    #[arg(long)]
    dry_run: bool,
    /// Ignore the order of the plan's Phase, Wave and Step sections; explicit dependencies still apply
    #[arg(long)]
    no_phases: bool,
}

pub(crate) async fn run(context: &Context, args: Args) -> Result<View, CliError> {
    let reporter = ImportReporter(context);

    let diff = match read_import(context, &args.file, args.no_phases)? {
        Import::Plan(mut plan) => {
            leave_out_runs_items(context, &args.file, &mut plan).await?;
            plan.diff(&context.store().await?, &reporter).await?
        }
        Import::Issues(issues) => issues.diff(&context.store().await?, &reporter).await?,
        Import::JsonLines(lines) => return import_lines(context, lines, &args).await,
    };
    if args.dry_run {
        return Ok(diff.preview().into());
    }

    let actor = identify_caller(context).await?;
    let report = diff.apply(context.connection().await?, &actor).await?;
    Ok(report.into())
}

/// A team's tasks have IDs of their own, so an import wouldn't recognize them.
async fn leave_out_runs_items(context: &Context, file: &str, plan: &mut Plan) -> Result<(), CliError> {
    let path = context.plan_path(file);
    let Some(tracked) = list_tracked_parts(context).await?.remove(&path) else {
        return Ok(());
    };

    let content = PlanFile::read(&context.settings().cwd, file, &path, Phases::InOrder)?;
    let skipped = content.leave_alone(plan, &tracked);
    if skipped > 0 {
        let items = count(skipped as u64, "open item");
        context.note(&format!(
            "ignoring {items} that `agentcoord team` has already queued or finished"
        ));
    }
    Ok(())
}

#[boxed(?Send)]
async fn import_lines(context: &Context, lines: JsonLines, args: &Args) -> Result<View, CliError> {
    let reporter = ImportReporter(context);

    let open_store = async || context.store().await;
    let lines = lines.validate(&context.settings().root, open_store, &reporter).await?;
    if args.dry_run {
        return Ok(lines.preview(&context.store().await?).await?.into());
    }

    // A table only shows counts.
    let task_ids = if context.options().format == Format::Table {
        TaskIds::Discard
    } else {
        TaskIds::Collect
    };

    let actor = identify_caller(context).await?;
    let connection = context.connection().await?;
    Ok(lines.apply(connection, &actor, task_ids, &reporter).await?.into())
}

/// This may register an agent, so it has to wait until the import is known to be valid and isn't a dry run.
async fn identify_caller(context: &Context) -> Result<Actor, CliError> {
    Ok(context.invocation().principal(IfUnknown::Register).await?.actor)
}
