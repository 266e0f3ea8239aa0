//! `tasks work`: claims tasks and runs a command for each.
//!
//! The claims belong to this process's own session, which is either a child session of the calling agent or an
//! anonymous agent named after the command. No matter how the process exits, its unfinished tasks return to their place
//! in the queue.

mod report;

use std::sync::Arc;
use std::time::{Duration, SystemTime};

use agentcoord::backend::Connection;
use agentcoord::session::ReopeningClient;
use agentcoord::worker::WorkerSummary;
use agentcoord_caller::workspace_variables;
use agentcoord_system::supervisor::Supervisor;
use agentcoord_util::duration;
use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;
use agentcoord_views::exit::Exit;
use agentcoord_views::operations::landings::open_queue;
use agentcoord_views::operations::programs::find_program;
use agentcoord_views::output::{Page, Render};
use agentcoord_work::{ExitCodes, Job, ResultFormat, Shutdown, SnoozeRule};
use serde::Serialize;

use self::report::{
    Console, announce_shutdown, report_crashed_tasks, report_fate, report_pauses, report_stuck_tasks, summarize,
};
use crate::operations::land_workers::supervise_workers;
use crate::operations::session::close_session;
use crate::process::{self, Signals};
use crate::{number, terminal};

/// Which tasks, and what to run.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
CMD gets the task on stdin, as the same JSON object that `tasks show --json` prints. The object's dependency_results \
field has the results of the task's dependencies. CMD also gets these environment variables:

- AGENTCOORD_TASK: the same JSON. If it's over 100 KiB, dependency_results is omitted. If that isn't enough, \
description and payload are omitted too
- AGENTCOORD_TASK_ID: the task's ID, for `agentcoord tasks progress $AGENTCOORD_TASK_ID -m \"halfway\"`
- AGENTCOORD_FENCING_TOKEN: the claim's fencing token, for resources that check tokens
- AGENTCOORD_SESSION: the worker's session, which `agentcoord` uses when CMD calls it
- AGENTCOORD_OWNER: identifies this task as the owner of any locks that CMD takes, so other tasks can't take them. The \
locks are released when the task finishes or returns to the queue

If CMD exits with code 0, the task is completed. The --fatal code fails it without a retry, and a --snooze code \
returns it to the queue later without using up an attempt. Any other code, or a signal, fails the attempt, and the \
task is retried while it has attempts left. The last line of CMD's stderr is recorded as the reason, or the last line \
of its stdout if that came much later. If five different tasks fail in a row, the worker pauses before each task until \
one succeeds. The tasks of a group count as one. If CMD can't be started, the task returns to the queue and the \
worker exits with code 126 or 127.

CMD can also settle the task itself, with `land`, `commit --done`, `tasks done`, `tasks fail` or `tasks release`. In \
that case, CMD is left to finish, and its exit code is ignored.

The worker reports on stderr when each task starts and finishes. CMD's output is passed on unchanged. Any output \
counts as progress, except for stdout when the worker runs a single command on a terminal. When several commands write \
to a terminal, each line is labelled with its task's ID. CMD can't read from the terminal, so a password prompt fails.

The worker exits with code 8 if any of its tasks failed and won't be retried, or if a task that matches its tags has \
been marked dead since the worker started, because too many workers crashed while running it. Otherwise it exits with \
code 0. Use `agentcoord tasks retry ID` to requeue such a task.

On the first SIGINT, SIGTERM or SIGHUP, the worker stops claiming tasks and waits for the running commands. A second \
signal is forwarded to the commands, which are killed if they're still running 5 seconds later. A third signal kills \
them immediately. A command that fails during a shutdown doesn't use up an attempt. The exit code is 128 plus the \
number of the first signal. Under nohup, SIGHUP is ignored.

Each CMD runs in its own process group. The group gets SIGTERM, and SIGKILL 5 seconds later, when CMD exits, its claim \
expires, its task is cancelled or the worker's session is lost. If the worker is killed, so is the group.

If the worker's session expires, it opens a new one and continues. It exits with an error instead if it was evicted, or \
runs on behalf of another agent, as with --as.")]
pub(crate) struct Args {
    /// Only claim tasks with this tag; repeat to match any of several
    #[arg(long = "tag", value_name = "TAG")]
    tags: Vec<String>,
    /// Run up to this many tasks at once
    #[arg(long, value_name = "N", default_value = "1", value_parser = number::between::<u16>(1, 1000))]
    concurrency: u16,
    /// Declare a capability that tasks can require (repeatable)
    #[arg(long = "capability", value_name = "WORD")]
    capabilities: Vec<String>,
    /// How long each claim lasts unless it's extended [default: the task's --ttl, or unlimited]
    #[arg(long = "ttl", value_name = "DURATION")]
    #[arg(value_parser = duration::parse_positive, allow_hyphen_values = true)]
    lease: Option<Duration>,
    /// Stop after this many tasks
    #[arg(long, value_name = "N", value_parser = number::positive::<u64>)]
    limit: Option<u64>,
    /// Stop when there's nothing left to claim and none of this worker's tasks is running, snoozed or due for a retry
    #[arg(long)]
    until_empty: bool,
    /// Like --until-empty, but also wait while any other task is claimed, or one of this worker's tasks is scheduled for later or blocked by dependencies that can still finish
    #[arg(long)]
    until_done: bool,
    /// Store CMD's stdout as the task's result: as JSON if it parses, otherwise as text; over 8 MiB fails the task
    #[arg(long)]
    result: bool,
    /// Like --result, but always store the output as text
    #[arg(long)]
    result_text: bool,
    /// Fail the task without retrying if CMD exits with this code
    #[arg(long, value_name = "CODE", default_value_t = 65, value_parser = number::between::<u8>(1, 255))]
    fatal: u8,
    /// Snooze the task for DURATION if CMD exits with CODE, as in 75=5m (repeatable)
    #[arg(long = "snooze", value_name = "CODE=DURATION")]
    snoozes: Vec<SnoozeRule>,
    /// The command to run, and its arguments
    #[arg(last = true, required = true, value_name = "CMD")]
    command: Vec<String>,
}

impl Args {
    /// Returns how CMD's stdout is stored as the task's result, or `None` if it isn't.
    fn result_format(&self) -> Option<ResultFormat> {
        if self.result_text {
            Some(ResultFormat::Text)
        } else if self.result {
            Some(ResultFormat::Json)
        } else {
            None
        }
    }
}

/// Task counts by outcome. Stdout is left to the commands, unless their output is captured as results.
#[derive(Debug, Serialize)]
pub(crate) struct View {
    #[serde(flatten)]
    worked: WorkerSummary,
    #[serde(skip)]
    exit: Exit,
    #[serde(skip)]
    silent: bool,
}

impl Render for View {
    fn table(&self, page: &mut Page) {
        page.line(summarize(&self.worked));
    }

    fn exit(&self) -> Exit {
        self.exit
    }

    fn silent(&self) -> bool {
        self.silent
    }
}

/// Runs the worker.
///
/// # Errors
/// `STALE` if the session has ended permanently, or `INVALID` for an invalid tag.
pub(crate) async fn run(context: &Context, args: Args) -> Result<View, CliError> {
    let result_format = args.result_format();
    // Validate the arguments before anything registers an agent.
    let exit_codes = ExitCodes::new(args.fatal, args.snoozes).map_err(|error| CliError::invalid(error.to_string()))?;
    reject_capabilities_for_named_agent(context, &args.capabilities)?;

    // Catch signals before opening the session. Otherwise one could kill this process in between, and nothing would
    // close the session.
    let signals = Signals::catch_termination()?;
    let started = SystemTime::now();
    let connection = context.long_lived_connection().await?;
    let sessions = open_session(context, connection, &args.command, args.capabilities).await?;

    let (landings, submitted) = tokio::sync::mpsc::unbounded_channel();
    let is_quiet = context.options().quiet;
    let job = Arc::new(Job {
        program: find_program(&args.command[0]),
        arguments: args.command[1..].to_vec(),
        directory: context.settings().cwd.clone(),
        merge_queue: open_queue(context)?,
        landings,
        environment: workspace_variables(context.settings(), connection.namespace()),
        result: result_format,
        is_parallel: args.concurrency > 1,
        exit_codes,
        shutdown: Shutdown::default(),
        supervisor: Supervisor::for_commands(args.concurrency),
        front_end: Console {
            program: args.command[0].clone(),
            is_quiet,
        },
    });

    let mut worker = sessions
        .current()
        .worker(args.tags.clone())
        .continue_in(sessions.clone(), || true)
        .concurrency(args.concurrency.into());
    if let Some(lease) = args.lease {
        worker = worker.lease(lease);
    }
    if let Some(tasks) = args.limit {
        worker = worker.limit(tasks);
    }
    if args.until_empty {
        worker = worker.until_empty();
    }
    if args.until_done {
        worker = worker.until_done();
    }
    let worker = worker.on_fate(move |task, fate| report_fate(task, fate, is_quiet));

    // Only the job itself ever finishes. The other branches run alongside it.
    let outcome = tokio::select! {
        outcome = job.run(worker) => outcome,
        never = job.shutdown.listen(signals.0, announce_shutdown) => match never {},
        never = job.supervisor.reap_orphans() => match never {},
        never = supervise_workers(context, &job.merge_queue, submitted) => match never {},
    };
    // Close the session before returning an error, so that its tasks go straight back to the queue.
    close_session(
        &sessions.stop_reopening().await,
        "claimed tasks will return to the queue when it expires",
    )
    .await;
    let worked = outcome?;

    let stops_when_idle = args.until_empty || args.until_done;
    // This report is only a hint, so it's skipped if the backend is unavailable.
    if stops_when_idle
        && !is_quiet
        && let Ok(store) = context.store().await
    {
        report_stuck_tasks(&store, &args.tags).await;
        report_pauses(&store).await;
    }
    let has_crashed_task = report_crashed_tasks(context, args.tags, started).await;

    // If stdout belongs to the commands, the summary goes to stderr instead.
    let commands_own_stdout = result_format.is_none();
    if commands_own_stdout && !is_quiet {
        terminal::write_stderr(&format!("{}\n", summarize(&worked)));
    }

    let exit = match job.shutdown.cause() {
        Some(cause) => report::to_exit(cause),
        None if has_crashed_task || worked.failed > 0 => Exit::CheckFailed,
        None => Exit::Done,
    };
    Ok(View {
        worked,
        exit,
        silent: commands_own_stdout,
    })
}

fn reject_capabilities_for_named_agent(context: &Context, capabilities: &[String]) -> Result<(), CliError> {
    if let Some(name) = context.settings().agent()
        && !capabilities.is_empty()
    {
        let message = format!("--capability can't be used with an agent name; {name} uses its registered capabilities");
        let command = "agentcoord agents register --capability WORD";
        return Err(CliError::invalid(message).next("add a capability", command));
    }
    Ok(())
}

/// Opens the session that holds the worker's claims. Without a calling agent, it's named after the command.
async fn open_session(
    context: &Context,
    connection: &Connection,
    command: &[String],
    capabilities: Vec<String>,
) -> Result<ReopeningClient, CliError> {
    let name = process::program_name(command);
    let mut session = context
        .invocation()
        .prepare_child_session("worker", &name)
        .await?
        .builder;
    for capability in capabilities {
        session = session.capability(capability);
    }
    Ok(ReopeningClient::new(session.on(connection.clone()).await?))
}
