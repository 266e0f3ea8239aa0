//! `tasks work`: claims tasks and runs a command for each.
//!
//! The claims belong to a session of this process: a child session of the calling agent, or that of an anonymous agent
//! named after the command. However this process ends, its unfinished tasks return to their place in the queue.

mod exit_codes;
mod job;

use std::sync::Arc;
use std::time::Duration;

use agentcoord::escape::escape_line;
use agentcoord::{Task, Worked, duration};
use agentcoord_caller::session_variables;
use serde::Serialize;

use self::exit_codes::{ExitCodes, SnoozeRule};
use self::job::{Crew, Order};
use crate::context::Context;
use crate::error::CliError;
use crate::exit::Exit;
use crate::operations::session::close_session;
use crate::output::{self, Page, Render};
use crate::process::{self, Signals};

/// Which tasks, and what to run.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
CMD gets the task on stdin, as the same JSON object that `tasks show --json` prints. Its dependency_results field has \
the results of the tasks it depends on. CMD also gets these environment variables:

- AGENTCOORD_TASK: the same object; above 100 KiB, it leaves out dependency_results, then description and payload
- AGENTCOORD_TASK_ID: the task's id, for `agentcoord tasks progress $AGENTCOORD_TASK_ID -m \"half way\"`
- AGENTCOORD_FENCING_TOKEN: the fencing token of the claim, for resources that check tokens
- AGENTCOORD_SESSION: the worker's session, for which `agentcoord` acts within CMD
- AGENTCOORD_OWNER: makes the claim the owner of locks that CMD takes: they exclude all other tasks, and end with the \
claim

CMD's exit code determines the outcome. 0 completes the task. The --fatal code fails it without a retry, and a \
--snooze code returns it to the queue later without using up an attempt. Any other code, or a signal, fails the \
attempt, and the task is retried while it has attempts left. The last line of CMD's \
stderr is the reason; the worker prints each failure on stderr. If CMD cannot be started, the task returns to \
the queue and the worker exits with 126 or 127.

The worker exits with 8 if a task failed without a further retry, else with 0. `agentcoord tasks retry ID` queues \
such a task again.

After the first SIGINT, SIGTERM or SIGHUP, the worker claims no more tasks and waits for the running commands. The \
second signal is forwarded to the commands. Commands that still run 5 s later, or at the third signal, are killed, \
and their tasks return to the queue. The exit code is then 128 + the first signal. A command is also killed when its \
claim ends (lease expired, task cancelled, session lost). Each CMD runs in its own process group; processes that are \
left in the group are killed when CMD ends.")]
pub(crate) struct Args {
    /// Only tasks with this tag; repeat to accept any of several
    #[arg(long = "tag", value_name = "TAG")]
    tags: Vec<String>,
    /// Number of tasks that run at the same time
    #[arg(long, value_name = "N", default_value = "1", value_parser = clap::value_parser!(u16).range(1..=1000))]
    concurrency: u16,
    /// A capability of the command, which tasks may require; repeat for several
    #[arg(long = "capability", value_name = "WORD")]
    capabilities: Vec<String>,
    /// Each claim expires after this time unless it's extended [default: the task's --ttl, else never]
    #[arg(long = "ttl", alias = "lease", value_name = "DURATION")]
    #[arg(value_parser = duration::parse_positive, allow_hyphen_values = true)]
    lease: Option<Duration>,
    /// Stop after this many tasks
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    limit: Option<u64>,
    /// Stop when no task can be claimed and none that failed or was snoozed here is still to come back
    #[arg(long)]
    until_empty: bool,
    /// Use the stdout of CMD as the task's result: as JSON if it is JSON, else as text
    #[arg(long)]
    result: bool,
    /// Exit code of CMD that means: do not retry
    #[arg(long, value_name = "CODE", default_value_t = 65, value_parser = clap::value_parser!(u8).range(1..))]
    fatal: u8,
    /// Exit code of CMD that snoozes the task, and for how long, such as 75=5m; repeat for several
    #[arg(long = "snooze", value_name = "CODE=DURATION")]
    snoozes: Vec<SnoozeRule>,
    /// The command and its arguments
    #[arg(last = true, required = true, value_name = "CMD")]
    command: Vec<String>,
}

/// The numbers of tasks by outcome. Stdout belongs to the commands, unless their output became results.
#[derive(Debug, Serialize)]
pub(crate) struct View {
    #[serde(flatten)]
    worked: Worked,
    #[serde(skip)]
    exit: Option<Exit>,
    #[serde(skip)]
    silent: bool,
}

impl Render for View {
    fn table(&self, page: &mut Page) {
        page.line(summary(&self.worked));
    }

    fn exit(&self) -> Exit {
        self.exit.unwrap_or(if self.worked.failed > 0 {
            Exit::CheckFailed
        } else {
            Exit::Done
        })
    }

    fn silent(&self) -> bool {
        self.silent
    }
}

fn summary(worked: &Worked) -> String {
    let Worked {
        completed,
        retried,
        failed,
        released,
        lost,
    } = worked;
    let mut parts = vec![format!("{completed} done")];
    for (count, what) in [
        (retried, "retried"),
        (failed, "failed"),
        (released, "returned"),
        (lost, "lost"),
    ] {
        if *count > 0 {
            parts.push(format!("{count} {what}"));
        }
    }
    parts.join(", ")
}

/// Prints a task that has failed, and whether it is retried.
fn tell(task: &Task, reason: &str, pause: Option<Duration>) {
    let (title, reason) = (escape_line(task.title()), escape_line(reason));
    let again = |pause| {
        format!(
            "next attempt in about {}",
            duration::format_short(duration::millis(pause))
        )
    };
    let fate = pause.map_or_else(|| "no further attempt".to_owned(), again);
    output::complain(&format!("{} {title}: {reason} ({fate})\n", task.id()));
}

/// Runs the worker.
///
/// # Errors
/// `STALE` when the session was lost, and its tasks with it; `INVALID` for invalid tags.
pub(crate) async fn run(context: &Context, args: Args) -> Result<View, CliError> {
    // Checked before anything registers an agent.
    let exit_codes = ExitCodes::new(args.fatal, args.snoozes)?;
    if let Some(name) = context.settings().agent().filter(|_| !args.capabilities.is_empty()) {
        let message = format!("--capability applies only without an agent name; {name} has registered capabilities");
        let command = "agentcoord agents register --capability WORD";
        return Err(CliError::invalid(message).next("add a capability", command));
    }
    // Caught before the session begins: a signal in between would end this process, and nothing would close the
    // session.
    let signals = Signals::catch_termination()?;
    let connection = context.long_lived_connection().await?;
    let name = process::program_name(&args.command);
    let mut session = context
        .invocation()
        .prepare_child_session("worker", &name)
        .await?
        .builder;
    for capability in args.capabilities {
        session = session.capability(capability);
    }
    let client = session.on(connection.clone()).await?;
    let directory = context.settings().cwd.clone();
    let crew = Crew::new(
        args.command,
        directory,
        session_variables(context.settings(), &client),
        args.result,
        exit_codes,
    );
    let crew = Arc::new(crew);
    let listening = tokio::spawn(Arc::clone(&crew).listen(signals));
    let mut worker = client.worker(args.tags).concurrency(args.concurrency.into());
    if let Some(lease) = args.lease {
        worker = worker.lease(lease);
    }
    if let Some(tasks) = args.limit {
        worker = worker.limit(tasks);
    }
    if args.until_empty {
        worker = worker.until_empty();
    }
    let at_work = Arc::clone(&crew);
    let outcome = worker
        .on_failure(tell)
        .until(Arc::clone(&crew).ordered(Order::Finish))
        .release_when(Arc::clone(&crew).ordered(Order::Release))
        .run(move |task| Arc::clone(&at_work).perform(task))
        .await;
    listening.abort();
    // Closed before a failure is returned, so that the tasks go back to the queue at once.
    close_session(&client, "claimed tasks return to the queue when it expires").await;
    let worked = outcome?;
    if !args.result && !context.options().quiet {
        output::complain(&format!("{}\n", summary(&worked)));
    }
    Ok(View {
        worked,
        exit: crew.exit(),
        silent: !args.result,
    })
}
