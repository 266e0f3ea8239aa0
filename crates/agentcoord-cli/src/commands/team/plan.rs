//! Reads the plan, and decides who divides it into tasks. Issues and JSON lines have IDs of their own, so they're imported.

use std::io::Read;

use agentcoord::core::ids::IdPrefix;
use agentcoord_caller::IfUnknown;
use agentcoord_plan::{Diff, Import, PlanError, PlanFile, Preview, Reporter, Source, TaskIds, ValidLines};
use agentcoord_team::{Agent, Split, Team, TeamError, Work, list_open_tasks};

use super::args::{Args, SplitChoice};
use crate::context::Context;
use crate::error::CliError;
use crate::operations::tasks::import::ImportReporter;

/// How much of the plan is read for the agents' prompts.
const MAX_PLAN_BYTES: u64 = 16_000;

/// What the importer makes of a plan, before anything has been written.
enum Literal {
    /// Items that the run keeps track of by itself.
    Items {
        is_structured: bool,
    },
    Diff(Diff),
    Lines(ValidLines),
}

pub(super) async fn read_work(context: &Context, args: &Args, agents: &[Agent]) -> Result<Work, CliError> {
    let Some(file) = &args.plan else {
        return Ok(Work::Tasks(list_open_tasks(&context.store().await?).await?));
    };
    if file == "-" {
        return Err(CliError::invalid(
            "the plan has to be a file, so that a later run can recognize it",
        ));
    }

    let split = match args.split {
        Some(SplitChoice::Agent) => Split::Agent,
        Some(SplitChoice::Literal) => Split::Literal,
        None if args.no_phases || agents.iter().all(|agent| agent.product.is_none()) => Split::Literal,
        None => match read_literally(context, args, &()).await {
            Ok(Literal::Items { is_structured: false }) | Err(_) => Split::Agent,
            Ok(_) => Split::Literal,
        },
    };
    if split == Split::Literal
        && !matches!(
            read_literally(context, args, &ImportReporter(context)).await?,
            Literal::Items { .. }
        )
    {
        return Ok(Work::Tasks(Vec::new()));
    }

    let file = Box::new(read_plan(context, args)?);
    Ok(Work::Plan { file, split })
}

pub(super) fn read_plan(context: &Context, args: &Args) -> Result<PlanFile, PlanError> {
    let file = args.plan.as_deref().unwrap_or_default();
    PlanFile::read(&context.settings().cwd, file, &context.plan_path(file), args.phases())
}

/// Describes the tasks that would be imported, if the plan has to be.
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

/// Imports the plan if it has to be, and hands its tasks to the team.
pub(super) async fn import_tasks(context: &Context, args: &Args, team: &mut Team) -> Result<(), CliError> {
    let (Some(_), Work::Tasks(tasks)) = (&team.options.plan, &mut team.work) else {
        return Ok(());
    };
    let actor = context.invocation().principal(IfUnknown::Register).await?.actor;
    let connection = context.connection().await?;

    // The queue may have changed during the check.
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
            // A line's key outlives its task.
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

/// The import reports a file that can't be read.
pub(super) fn read_start(context: &Context, file: &str) -> String {
    let mut bytes = Vec::new();
    let file = std::fs::File::open(context.settings().cwd.join(file));
    drop(file.and_then(|file| file.take(MAX_PLAN_BYTES).read_to_end(&mut bytes)));
    String::from_utf8_lossy(&bytes).replace('\0', "")
}

async fn read_literally(context: &Context, args: &Args, reporter: &dyn Reporter) -> Result<Literal, CliError> {
    let file = args.plan.as_deref().unwrap_or_default();
    let source = Source::open(&context.settings().cwd, file)?;
    let store = context.store().await?;

    Ok(
        match Import::read(source, Some(&context.plan_path(file)), args.phases(), reporter)? {
            Import::Plan(plan) if plan.is_task_file() => Literal::Diff(plan.diff(&store, reporter).await?),
            Import::Plan(plan) => Literal::Items {
                is_structured: plan.is_structured(),
            },
            Import::Issues(issues) => Literal::Diff(issues.diff(&store, reporter).await?),
            Import::JsonLines(lines) => {
                let open_store = async || context.store().await;
                Literal::Lines(lines.validate(&context.settings().root, open_store, reporter).await?)
            }
        },
    )
}
