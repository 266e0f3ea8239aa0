//! `hook`: reads a coding agent's event from stdin, and prints the response.
//!
//! Coding agents differ in what they do when a hook fails, and some refuse the edit. So whatever goes wrong, this command
//! prints one response or nothing, and exits with 0. It only exits with 2 for coding agents that expect a refusal in
//! that form, and to wake an idle one.

use std::io;
use std::path::Path;
use std::sync::mpsc;
use std::time::{Duration, Instant};

use agentcoord::internal::Workspace;
use agentcoord::settings::keys::MAX_PROMPT_WAIT;
use agentcoord_build_queue::MAX_HOOK_WAIT;
use agentcoord_hooks::integrations::{EventKind, HookCall, Integration, Response};
use agentcoord_hooks::{
    CONVERSION_FLAG, CallLog, CallSource, Cancellation, Event, EventError, HookOptions, TRIAL_MERGE_FLAG, Watchdog,
    handle_event, response_if_abandoned, run_conversion, run_trial_merge,
};
use agentcoord_system::heap;
use agentcoord_system::signals::detach_from_terminal;
use agentcoord_util::environment::Environment;
use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;
use agentcoord_views::exit::Exit;

use crate::process::StopConditions;
use crate::terminal;

/// `init` tells coding agents to kill a hook after 10 seconds. We give up earlier, so that we can log the problem.
const HOOK_TIMEOUT: Duration = Duration::from_secs(6);

/// The coding agent that's calling the hook.
#[derive(Debug, clap::Args)]
#[command(after_help = "`agentcoord init` configures coding agents to call this. It exits with code 0 even on errors.")]
pub(crate) struct Args {
    /// The coding agent, such as claude-code. The event is read from stdin
    program: String,
    /// Extra arguments. Pass `--check` to test the connection to the backend instead of handling an event. Anything
    /// else is ignored, so that hooks installed by later versions still work
    #[arg(hide = true, trailing_var_arg = true, allow_hyphen_values = true)]
    rest: Vec<String>,
}

impl Args {
    /// Parses the command line without clap, which could reject it. Returns `None` unless it starts with `hook`, or if it
    /// asks for help.
    pub(crate) fn from_command_line() -> Option<Self> {
        let mut words = std::env::args_os()
            .skip(1)
            .map(|word| word.to_string_lossy().into_owned());
        if words.next()? != "hook" {
            return None;
        }

        let program = words.next().unwrap_or_default();
        if matches!(program.as_str(), "--help" | "-h") {
            return None;
        }

        let rest = words.collect();
        Some(Self { program, rest })
    }

    fn hook_call(&self) -> HookCall {
        [HookCall::Wake, HookCall::SelfTest, HookCall::BeforeShell]
            .into_iter()
            .find(|call| call.is_selected_by(&self.rest))
            .unwrap_or(HookCall::Standard)
    }
}

/// Only runs if global options come before `hook`. Otherwise `main` calls [`run_hook`] directly.
pub(crate) async fn run(_: &Context, args: Args) -> Result<Exit, CliError> {
    Ok(run_hook(&args))
}

pub(crate) fn run_hook(args: &Args) -> Exit {
    if args.program == TRIAL_MERGE_FLAG
        && let Some(pair_file) = args.rest.first()
    {
        // Nobody reads this process's output, and the next change will start another trial merge.
        drop(run_trial_merge(Path::new(pair_file), &Environment::process()));
        return Exit::Done;
    }

    if args.program == CONVERSION_FLAG
        && let Some(directory) = args.rest.first()
    {
        // Nobody reads this process's output. The next hook will try again, and `store upgrade` shows the error.
        drop(run_conversion(Path::new(directory), &Environment::process()));
        return Exit::Done;
    }

    let Some(integration) = Integration::find(&args.program) else {
        let problem = format!(
            "unknown coding agent `{}`; use one of {}",
            args.program,
            Integration::list_names()
        );
        terminal::write_stderr(&format!("agentcoord hook: {problem}\n"));
        log_unhandled_event(CallSource::Unknown, problem);
        return Exit::Done;
    };

    heap::tune_for_short_process();

    let call = args.hook_call();
    let source = CallSource::from_call(call, integration);

    let response = match handle_stdin_with_time_limit(integration, call) {
        Handling::Finished(Ok(response)) => response,
        Handling::Finished(Err(error)) => {
            log_unhandled_event(source, error.to_string());
            None
        }
        Handling::Abandoned(fallback) => {
            let seconds = HOOK_TIMEOUT.as_secs();
            log_unhandled_event(
                source,
                format!("the hook crashed, or didn't respond within {seconds} s"),
            );
            fallback
        }
    };
    response.map_or(Exit::Done, write_response)
}

/// The result of trying to handle an event.
enum Handling {
    Finished(Result<Option<Response>, EventError>),
    /// It hung or panicked. The response tells the model so.
    Abandoned(Option<Response>),
}

/// Reads the event and handles it.
fn handle_stdin_with_time_limit(integration: &'static Integration, call: HookCall) -> Handling {
    let deadline = Instant::now() + HOOK_TIMEOUT;
    let (kind_sender, kind_receiver) = mpsc::channel();

    let watchdog = Watchdog::spawn(move || {
        let Some(event) = Event::read(integration, io::stdin().lock())? else {
            return Ok(None);
        };
        // Sending only fails if the main thread has already given up.
        kind_sender
            .send((event.kind(), response_if_abandoned(&event)))
            .unwrap_or_default();

        let options = HookOptions {
            environment: Environment::process(),
            executable: std::env::current_exe().ok(),
            call,
            watch_for_cancellation,
        };
        Ok(handle_event(event, &options))
    });

    // Some events are allowed to wait, but we only know which kind this is once it's been read.
    let (kind, fallback) = kind_receiver.recv_timeout(HOOK_TIMEOUT).ok().unzip();
    let extra_time = match kind {
        Some(EventKind::PermissionRequest) => MAX_PROMPT_WAIT,
        Some(EventKind::SessionStart | EventKind::Stop) if call == HookCall::Wake => MAX_PROMPT_WAIT + HOOK_TIMEOUT,
        Some(EventKind::PreToolUse) if call == HookCall::BeforeShell => MAX_HOOK_WAIT + HOOK_TIMEOUT,
        _ => Duration::ZERO,
    };

    match watchdog.wait(deadline.saturating_duration_since(Instant::now()) + extra_time) {
        Some(result) => Handling::Finished(result),
        None => Handling::Abandoned(fallback.flatten()),
    }
}

/// A coding agent cancels a hook by sending it a signal, or by closing its stdout.
fn watch_for_cancellation() -> io::Result<Cancellation> {
    // Codex kills a hook's whole process group. Outside that group, we live long enough to withdraw the approval.
    detach_from_terminal();

    let mut stop = StopConditions::for_output().map_err(|error| io::Error::other(error.message))?;
    Ok(Box::pin(async move {
        stop.next().await;
    }))
}

fn write_response(response: Response) -> Exit {
    match response {
        Response::Print(text) => {
            // A coding agent that doesn't read the response carries on without it.
            terminal::print(&format!("{text}\n"));
            Exit::Done
        }
        Response::Fail(reason) => {
            terminal::write_stderr(&format!("{reason}\n"));
            Exit::Code(2)
        }
    }
}

/// Leaves the problem for `doctor` to find. Outside a repository, there's nowhere to put it.
fn log_unhandled_event(source: CallSource, problem: String) {
    if let Ok(workspace) = Workspace::discover(Path::new("."), None) {
        CallLog::record(&workspace.state_dir, source, Some(problem));
    }
}
