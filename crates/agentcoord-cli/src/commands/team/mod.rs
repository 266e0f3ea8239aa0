//! `team`: the command-line interface to `agentcoord-team`. It imports the plan, asks for consent, and shows the run.

mod args;
mod events;
mod view;

use std::io::Read;

use agentcoord::core::store::Backend;
use agentcoord::core::task::{Task, TaskFilter, TaskStatus};
use agentcoord_caller::IfUnknown;
use agentcoord_land::{LandError, target_of};
use agentcoord_plan::{Diff, Import, Preview, TaskIds, ValidLines};
use agentcoord_team::{Options, Summary, Team, TeamError};
use anyhow::Context as _;
use tokio::sync::{mpsc, oneshot};

pub(crate) use self::args::Args;
use self::events::Printer;
use self::view::{Proposal, View};
use crate::commands::Dispatch;
use crate::context::{Context, input};
use crate::error::CliError;
use crate::exit::Exit;
use crate::operations::checks::missing_check_error;
use crate::operations::landings::Repository;
use crate::operations::tasks::import::{ImportReporter, read_import};
use crate::output;
use crate::process::Signals;

/// How much of the plan is read for the agents' prompts.
const MAX_PLAN_BYTES: u64 = 16_000;

/// The tasks of a run, before anything has been written.
enum Work {
    Plan(Diff),
    Lines(ValidLines),
    Queue(Vec<Task>),
}

/// Runs the plan.
///
/// # Errors
/// If anything is wrong that can be found out before an agent starts.
pub(crate) async fn run(context: &Context, args: Args, dispatch: Dispatch) -> Result<View, CliError> {
    let repository = Repository::open(context)?;
    let land = repository.land_context(context);
    let options = Options {
        agents: args.list_agents(context)?,
        plan: args.plan.as_deref().map(|file| context.plan_path(file)),
        plan_text: args
            .plan
            .as_deref()
            .map(|file| read_start(context, file))
            .unwrap_or_default(),
        onto: args.onto.clone(),
        limits: args.limits(),
        waits_for_answers: args.serve || output::stderr_is_terminal() && !context.options().no_input,
    };

    let work = read_work(context, &args).await?;
    let queued = if let Work::Queue(tasks) = &work {
        &tasks[..]
    } else {
        &[]
    };
    let mut team = Team::new(land, options, queued).map_err(|error| match error {
        TeamError::Land(LandError::NoCheck) => missing_check_error(land.checkout),
        error => error.into(),
    })?;

    let proposal = Proposal::new(&team, land, &preview(context, work, &team).await?)?;
    if args.dry_run {
        return Ok(View::Preview(proposal));
    }
    confirm(context, &proposal, args.yes)?;

    team.prepare(land).await?;
    // The queue may have changed during the check.
    let task_ids = import(context, read_work(context, &args).await?, &team).await?;
    let base = land.target(false).ok().map(|target| target.branch);
    let logs = team.log_dir();

    let serve = async {
        if args.serve {
            dispatch(context, &["serve".to_owned()])?.await?;
        }
        std::future::pending().await
    };
    let (summary, signal) = tokio::select! {
        ended = follow(context, team, task_ids) => ended,
        failed = serve => failed,
    }?;
    Ok(View::ended(summary, base, logs, signal))
}

async fn read_work(context: &Context, args: &Args) -> Result<Work, CliError> {
    let store = context.store().await?;
    let reporter = ImportReporter(context);
    let Some(file) = &args.plan else {
        return list_open_tasks(context).await.map(Work::Queue);
    };
    if file == "-" {
        return Err(CliError::invalid(
            "the plan has to be a file, so that a later run can recognize it",
        ));
    }

    Ok(match read_import(context, file, args.no_phases)? {
        Import::Plan(plan) => Work::Plan(plan.diff(&store, &reporter).await?),
        Import::Issues(issues) => Work::Plan(issues.diff(&store, &reporter).await?),
        Import::JsonLines(lines) => {
            let open_store = async || context.store().await;
            Work::Lines(lines.validate(&context.settings().root, open_store, &reporter).await?)
        }
    })
}

async fn list_open_tasks(context: &Context) -> Result<Vec<Task>, CliError> {
    let store = context.store().await?;
    let mut filter = TaskFilter {
        statuses: TaskStatus::ALL
            .into_iter()
            .filter(|status| !status.is_final())
            .collect(),
        ..TaskFilter::default()
    };

    let mut tasks = Vec::new();
    loop {
        let page = store.tasks().list(&filter).await?;
        tasks.extend(page.items);
        filter.cursor = page.cursor;
        if filter.cursor.is_none() {
            return Ok(tasks);
        }
    }
}

async fn preview(context: &Context, work: Work, team: &Team) -> Result<Preview, CliError> {
    Ok(match work {
        Work::Plan(diff) => diff.preview(),
        Work::Lines(lines) => lines.preview(&context.store().await?).await?,
        Work::Queue(tasks) => {
            let mut preview = Preview::default();
            preview.report.duplicates = select_tasks(tasks, team).len();
            preview
        }
    })
}

/// Creates the tasks, and returns their IDs.
async fn import(context: &Context, work: Work, team: &Team) -> Result<Vec<String>, CliError> {
    let actor = context.invocation().principal(IfUnknown::Register).await?.actor;
    let connection = context.connection().await?;

    Ok(match work {
        Work::Plan(mut diff) => {
            diff.add_tags(&team.tags());
            diff.apply(connection, &actor).await?.task_ids
        }
        Work::Lines(lines) => {
            let report = lines
                .apply(connection, &actor, TaskIds::Collect, &ImportReporter(context))
                .await?;
            report.task_ids
        }
        Work::Queue(tasks) => select_tasks(tasks, team),
    })
}

/// Lists the IDs of the tasks that aren't meant for another target.
fn select_tasks(mut tasks: Vec<Task>, team: &Team) -> Vec<String> {
    tasks.retain(|task| target_of(task).is_none_or(|target| target == team.target));
    tasks.into_iter().map(|task| task.key).collect()
}

/// The import reports a file that can't be read.
fn read_start(context: &Context, file: &str) -> String {
    let mut bytes = Vec::new();
    let file = std::fs::File::open(context.settings().cwd.join(file));
    drop(file.and_then(|file| file.take(MAX_PLAN_BYTES).read_to_end(&mut bytes)));
    String::from_utf8_lossy(&bytes).replace('\0', "")
}

fn confirm(context: &Context, proposal: &Proposal, is_accepted: bool) -> Result<(), CliError> {
    let description = proposal.describe().join("\n");
    if is_accepted {
        output::write_stderr(&format!("{description}\n"));
        return Ok(());
    }

    match input::confirm(context, &format!("{description}\nStart?"))? {
        Some(true) => Ok(()),
        Some(false) => Err(CliError::new(Exit::Refused, "REFUSED", "nothing was started")),
        None => Err(
            CliError::new(Exit::Refused, "REFUSED", "starting agents needs your consent")
                .notes(proposal.describe())
                .next("to give it, add", "--yes"),
        ),
    }
}

/// Runs the team on threads of its own, and prints its events. Returns the signal that ended it, if one did.
async fn follow(context: &Context, team: Team, task_ids: Vec<String>) -> Result<(Summary, Option<Exit>), CliError> {
    let mut signals = Signals::catch_termination()?;
    let mut printer = Printer::new(context);
    let (sender, mut events) = mpsc::unbounded_channel();
    let (interrupt, interrupted) = oneshot::channel::<()>();

    let running = std::thread::spawn(move || {
        let runtime = tokio::runtime::Builder::new_multi_thread()
            .worker_threads(2)
            .enable_all()
            .build();
        let runtime = runtime.context("could not start the async runtime")?;
        let interrupted = async { drop(interrupted.await) };
        Ok::<_, CliError>(agentcoord_team::run(
            team,
            &task_ids,
            runtime.handle(),
            sender,
            interrupted,
        )?)
    });

    let mut interrupt = Some(interrupt);
    let mut signal = None;
    loop {
        tokio::select! {
            event = events.recv() => match event {
                Some(event) => printer.print(&event),
                None => break,
            },
            exit = signals.next() => {
                // The agents die with this process, and the next run picks up their work.
                if interrupt.take().is_none() {
                    return Err(CliError::new(exit, "INTERRUPTED", "interrupted; run the same command to continue"));
                }
                output::write_stderr("stopping the agents and saving their work; press Ctrl-C again to exit at once\n");
                signal = Some(exit);
            }
        }
    }

    let summary = running
        .join()
        .map_err(|_| CliError::internal("the run has crashed", "run it again to continue"))?;
    Ok((summary?, signal))
}
