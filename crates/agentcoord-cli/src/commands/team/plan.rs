//! Reads the plan, and decides who divides it into tasks. Issues and JSON lines have IDs of their own, so they're imported.

use std::io::Read;

use agentcoord::core::ids::IdPrefix;
use agentcoord_caller::IfUnknown;
use agentcoord_plan::{Diff, Import, PlanError, PlanFile, Preview, Reporter, Source, TaskIds, ValidLines};
use agentcoord_team::{Agent, Split, Team, TeamError, Work, list_open_tasks};
use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;

use super::args::{Args, SplitChoice};
use crate::operations::tasks::import::ImportReporter;

/// How much of the plan is read for the agents' prompts.
const MAX_PLAN_BYTES: u64 = 16_000;

/// What the literal rules of `tasks import` make of a plan, before anything has been written.
enum Literal {
    /// Items that the run keeps track of by itself, without importing them.
    Items {
        /// Whether they come from JSON or YAML, where each item has an ID.
        is_structured: bool,
    },
    /// Issues or a task file, and what importing them would change.
    Diff(Diff),
    /// JSON lines to import.
    Lines(ValidLines),
}

/// Determines what the team works on: the queue's open tasks, a plan's items, or tasks that have yet to be imported.
pub(super) async fn read_work(context: &Context, args: &Args, agents: &[Agent]) -> Result<Work, CliError> {
    let Some(file) = &args.plan else {
        return Ok(Work::Tasks(list_open_tasks(&context.store().await?).await?));
    };
    if file == "-" {
        return Err(CliError::invalid(
            "the plan has to be a file, so that a later run can recognize it",
        ));
    }

    let split = choose_split(context, args, agents).await;
    if split == Split::Literal {
        match read_literally(context, args, &ImportReporter(context)).await? {
            Literal::Items { .. } => {}
            // `import_tasks` fills in the list, once the person has agreed to the run.
            Literal::Diff(_) | Literal::Lines(_) => return Ok(Work::Tasks(Vec::new())),
        }
    }

    let file = Box::new(read_plan(context, args)?);
    Ok(Work::Plan { file, split })
}

/// Decides who divides the plan into tasks.
async fn choose_split(context: &Context, args: &Args, agents: &[Agent]) -> Split {
    match args.split {
        Some(SplitChoice::Agent) => return Split::Agent,
        Some(SplitChoice::Literal) => return Split::Literal,
        None => {}
    }

    // Only a coding agent can split a plan, and --no-phases is an option of the literal rules.
    let has_coding_agent = agents.iter().any(|agent| agent.product.is_some());
    if args.no_phases || !has_coding_agent {
        return Split::Literal;
    }

    // This is only a trial, so nothing is reported.
    match read_literally(context, args, &()).await {
        Ok(Literal::Items { is_structured: false }) => Split::Agent,
        // These formats already say exactly what the tasks are.
        Ok(Literal::Items { is_structured: true } | Literal::Diff(_) | Literal::Lines(_)) => Split::Literal,
        // An agent may understand a text that the importer doesn't. If the file is unreadable, `read_plan` will say so.
        Err(_) => Split::Agent,
    }
}

pub(super) fn read_plan(context: &Context, args: &Args) -> Result<PlanFile, PlanError> {
    let file = args.plan.as_deref().unwrap_or_default();
    PlanFile::read(&context.settings().cwd, file, &context.plan_path(file), args.phases())
}

/// Describes the tasks that [`import_tasks`] would import. Returns `None` if there's no plan, or it needs no import.
pub(super) async fn preview_import(context: &Context, args: &Args, team: &Team) -> Result<Option<Preview>, CliError> {
    let (Some(plan), Work::Tasks(_)) = (&team.options.plan, &team.work) else {
        return Ok(None);
    };
    let preview = match read_literally(context, args, &()).await? {
        Literal::Diff(diff) => diff.preview(),
        Literal::Lines(lines) => lines.preview(&context.store().await?).await?,
        Literal::Items { .. } => Preview::default(),
    };

    match preview.report.created + preview.report.updated + preview.report.duplicates {
        0 => Err(TeamError::NoTasks(plan.clone()).into()),
        _ => Ok(Some(preview)),
    }
}

/// Imports a plan whose entries have IDs of their own, and hands the tasks to the team. Other plans need no import.
pub(super) async fn import_tasks(context: &Context, args: &Args, team: &mut Team) -> Result<(), CliError> {
    let (Some(_), Work::Tasks(tasks)) = (&team.options.plan, &mut team.work) else {
        return Ok(());
    };
    let actor = context.invocation().principal(IfUnknown::Register).await?.actor;
    let connection = context.connection().await?;

    // Read the plan again, because the queue may have changed while the check was running.
    let reporter = ImportReporter(context);
    let ids = match read_literally(context, args, &reporter).await? {
        Literal::Diff(diff) => diff.apply(connection, &actor).await?.task_ids,
        Literal::Lines(lines) => {
            lines
                .apply(connection, &actor, TaskIds::Collect, &reporter)
                .await?
                .task_ids
        }
        Literal::Items { .. } => return Err(CliError::invalid("the plan has changed; run the command again")),
    };

    let store = context.store().await?;
    for id in ids {
        match store.tasks().find(&IdPrefix::parse("task", &id)?).await {
            // The import remembers a line's key even after its task has been pruned.
            Err(agentcoord::Error::NotFound { .. }) => {}
            task => tasks.push(task?),
        }
    }
    tasks.sort_by_key(|task| task.seq);
    if tasks.is_empty() {
        return Err(TeamError::NoTasks(team.options.plan.clone().unwrap_or_default()).into());
    }
    Ok(())
}

/// Reads the start of the plan, for the agents' prompts.
///
/// Errors are ignored, because [`read_work`] reads the same file and reports them.
pub(super) fn read_plan_excerpt(context: &Context, file: &str) -> String {
    let mut bytes = Vec::new();
    let file = std::fs::File::open(context.settings().cwd.join(file));
    drop(file.and_then(|file| file.take(MAX_PLAN_BYTES).read_to_end(&mut bytes)));
    String::from_utf8_lossy(&bytes).replace('\0', "")
}

async fn read_literally(context: &Context, args: &Args, reporter: &dyn Reporter) -> Result<Literal, CliError> {
    let file = args.plan.as_deref().unwrap_or_default();
    let source = Source::open(&context.settings().cwd, file)?;
    let store = context.store().await?;

    let import = Import::read(source, Some(&context.plan_path(file)), args.phases(), reporter)?;
    // The run's own record says what's done, and what has to be done again.
    Ok(match import.ignoring_pruned() {
        Import::Plan(plan) if plan.is_task_file() => Literal::Diff(plan.diff(&store, reporter).await?),
        Import::Plan(plan) => Literal::Items {
            is_structured: plan.is_structured(),
        },
        Import::Issues(issues) => Literal::Diff(issues.diff(&store, reporter).await?),
        Import::JsonLines(lines) => {
            let open_store = async || context.store().await;
            Literal::Lines(lines.validate(&context.settings().root, open_store, reporter).await?)
        }
    })
}
