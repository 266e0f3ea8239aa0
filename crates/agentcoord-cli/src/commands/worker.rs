//! `worker`: serves the definitions in some Python modules.

use std::time::Duration;

use agentcoord::settings::{Origin, Settings, keys};
use agentcoord_util::duration;
use agentcoord_util::escape::escape_line;
use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;
use agentcoord_views::exit::Exit;
use agentcoord_work::python::{Event, Pool, Program, WorkerOptions, find_interpreter};
use anyhow::Context as _;

use crate::process::Signals;
use crate::{number, terminal};

/// Which definitions, and how many processes.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
A process that dies is restarted. One is replaced if a handler is still running 12 seconds after its timeout. The old \
process stops claiming, and exits once its other running steps have been saved.

On SIGTERM or Ctrl-C, running steps finish, each task returns to the queue at its next step, and the exit code is 0. A \
second Ctrl-C kills the processes.

If an earlier version of AgentCoord stored the workspace in another format, the worker waits until that version's \
processes have stopped, and converts it.

Django is set up if DJANGO_SETTINGS_MODULE is set. The worker uses the first Python that has the agentcoord package: \
the one beside this command, in the active virtual environment, in .venv, or on the PATH. To choose another, run \
`python -m agentcoord worker`.")]
pub(crate) struct Args {
    /// The modules to import, such as jobs or shop.tasks
    #[arg(required = true, value_name = "MODULE")]
    modules: Vec<String>,
    /// Run up to this many blocking tasks at once in each process, and as many asyncio tasks
    #[arg(long, value_name = "N", default_value = "1", value_parser = number::between::<u16>(1, 1000))]
    concurrency: u16,
    /// Run this many processes
    #[arg(long, value_name = "N", default_value = "1", value_parser = number::between::<u16>(1, 256))]
    processes: u16,
    /// Only serve the definition with this name (repeatable)
    #[arg(long, value_name = "NAME")]
    only: Vec<String>,
    /// Replace a process once it has run this many tasks
    #[arg(long, value_name = "N", value_parser = number::positive::<u64>)]
    max_tasks: Option<u64>,
    /// How long running steps get to finish when the worker stops
    #[arg(long, value_name = "DURATION", default_value = "20s")]
    #[arg(value_parser = duration::parse, allow_hyphen_values = true)]
    grace: Duration,
    /// Restart when a Python file in this directory changes
    #[arg(long)]
    reload: bool,
    /// Run each task in the context of this Flask application, named as in `flask --app`
    #[arg(long, value_name = "APP")]
    app: Option<String>,
}

/// Runs the worker until it's stopped, or fails to start.
pub(crate) async fn run(context: &Context, args: Args) -> Result<Exit, CliError> {
    let signals = Signals::catch_termination()?;
    context.start_logging();

    let directory = context.settings().cwd.clone();
    let command = std::env::current_exe().context("could not find this program's path")?;
    let Some(interpreter) = find_interpreter(&command, &directory, context.environment()) else {
        let error = CliError::invalid("could not find a Python that has the agentcoord package");
        return Err(error.next(
            "install it beside your application, and run",
            "python -m agentcoord worker MODULE",
        ));
    };

    let is_quiet = context.options().quiet;
    let program = Program {
        interpreter,
        directory,
        environment: convert_flags(context.settings()),
        options: WorkerOptions {
            modules: args.modules,
            only: args.only,
            app: args.app,
            concurrency: args.concurrency,
            max_tasks: args.max_tasks,
            grace: args.grace.as_secs_f64(),
            is_quiet,
        },
    };
    let pool = Pool::new(program, args.processes, |event| report_event(event, is_quiet));

    let failure = pool.run(signals.0, args.reload).await;
    Ok(match failure.context("could not run Python")? {
        None => Exit::Done,
        Some(status) if status.code().is_some_and(|code| code != 0) => status.into(),
        Some(status) => return Err(anyhow::anyhow!("Python exited before the worker had started ({status})").into()),
    })
}

/// Returns variables for the flags that choose the workspace. The processes work out the rest for themselves, because
/// the application may set variables while it's imported, as its web server does.
fn convert_flags(settings: &Settings) -> Vec<(String, String)> {
    let state_dir = settings.state_dir.display().to_string();
    let values = [
        (keys::BACKEND, settings.value(keys::BACKEND)),
        (keys::NAMESPACE, settings.value(keys::NAMESPACE)),
        (keys::REDIS_URL, settings.value(keys::REDIS_URL)),
        (keys::STATE_DIR, Some(state_dir.as_str())),
    ];

    let is_flag = |key| {
        let setting = settings.setting(key);
        setting.is_some_and(|setting| matches!(setting.origin, Origin::Argument(_)))
    };
    values
        .into_iter()
        .filter(|(key, _)| is_flag(*key))
        .filter_map(|(key, value)| Some((key.variable()?, value?.to_owned())))
        .collect()
}

fn report_event(event: Event, is_quiet: bool) {
    let line = match event {
        Event::Died(status, delay) => {
            format!("warning: a worker process has died ({status}); starting another in {delay:?}")
        }
        Event::Froze => "warning: replacing a worker process, because a handler that has timed out is blocking all \
                         of its threads"
            .to_owned(),
        _ if is_quiet => return,
        Event::AwaitingChange => "The worker couldn't start. Waiting for a file to change.".to_owned(),
        Event::Reloading(path) => format!("{} has changed. Reloading.", escape_line(&path.to_string_lossy())),
        Event::Stopping => "Stopping once the running steps have finished. Press Ctrl-C to stop now.".to_owned(),
    };
    terminal::write_stderr(&format!("{line}\n"));
}
