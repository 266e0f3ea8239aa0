//! `locks run @machine/NAME`: runs a command in one of the machine's build slots.
//!
//! This process doesn't hold the slot itself. It starts a *keeper*, a separate process that waits in the build queue
//! and then holds the slot until the command exits. That way, the command keeps it even if `locks run` is killed.

use std::future::pending;
use std::time::{Duration, Instant};

use agentcoord::core::ids::Token;
use agentcoord::core::redact;
use agentcoord::monitoring::outcome::Outcome;
use agentcoord_build_queue::variables::{SLOT, SLOT_TOKENS, format_tokens};
use agentcoord_build_queue::{
    BuildQueue, BuildQueueError, HeldSlot, KeeperReply, KeptSlot, SLOT_PREFIX, SlotRequest, WatchedCommand,
    describe_busy_slots,
};
use agentcoord_caller::shell_principal;
use agentcoord_system::quote::shell_quote;
use agentcoord_util::duration;
use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;
use agentcoord_views::exit::Exit;
use agentcoord_views::operations::outcomes::{record_outcome, record_slot_wait};
use tokio::process::Command;

use crate::operations::locks::guard::OnLoss;
use crate::process::{self, Signals};
use crate::terminal;

/// A keeper needs a time limit, so this stands in for "no limit".
const UNLIMITED_WAIT: Duration = Duration::from_secs(365 * 24 * 3_600);
/// Waits shorter than this aren't reported.
const NOTICEABLE_WAIT: Duration = Duration::from_secs(1);
const MAX_INTENT_CHARS: usize = 200;

/// A command that needs a slot.
pub(super) struct QueuedCommand<'a> {
    pub(super) slot_name: &'a str,
    pub(super) words: &'a [String],
    pub(super) intent: Option<&'a str>,
    pub(super) max_wait: Option<Duration>,
    /// The exit code if no slot becomes free in time.
    pub(super) conflict_exit: Exit,
    pub(super) on_loss: OnLoss,
}

/// The slot that a command gets to run in.
enum Admission {
    /// The queue is turned off or can't be used.
    WithoutSlot,
    /// This process already runs inside the slot with this number.
    Enclosing(usize),
    /// Another command has lent us its slot, because it's waiting for the lock that this process runs under.
    Borrowed(HeldSlot),
    /// Our keeper has reached the front of the queue, and holds this slot for the command.
    Kept(KeptSlot),
}

impl Admission {
    /// Sets the environment variables that tell the command, and any commands nested in it, which slot they're in.
    fn export(&self, command: &mut Command, queue: BuildQueue<'_>) {
        match self {
            Self::WithoutSlot => {}
            // The command inherits the enclosing slot's token from our own environment.
            Self::Enclosing(number) => {
                command.env(SLOT, number.to_string());
            }
            Self::Borrowed(slot) => export_slot(command, queue, slot.number, slot.token),
            Self::Kept(slot) => export_slot(command, queue, slot.number, slot.token),
        }
    }

    /// Returns the slot's token, if it's up to this process to notice that the slot has been lost.
    fn token_to_monitor(&self) -> Option<Token> {
        match self {
            // An enclosing slot is monitored by the command that took it.
            Self::WithoutSlot | Self::Enclosing(_) => None,
            Self::Borrowed(slot) => Some(slot.token),
            Self::Kept(slot) => Some(slot.token),
        }
    }
}

/// Waits for a slot, and runs the command in it. Fails with `LOCK_HELD` if none becomes free in time.
pub(super) async fn run_in_slot(context: &Context, queued: QueuedCommand<'_>) -> Result<Exit, CliError> {
    let mut signals = Signals::catch_forwarded()?;
    let summary = summarize_command(queued.words);

    // The wait is recorded even if it ends in an error.
    let wait_started = Instant::now();
    let waited = wait_for_admission(context, &queued, &mut signals).await;
    record_slot_wait(context, &summary, wait_started.elapsed()).await;
    let admission = waited?;

    let has_own_slot = matches!(admission, Admission::Kept(_));
    let started = Instant::now();
    let exit = run_admitted(context, &queued, admission, &mut signals).await;

    // We record the build ourselves. The keeper doesn't get this command's options, so it might use another workspace.
    if has_own_slot {
        let built = Outcome::Built {
            command: summary,
            millis: duration::millis(started.elapsed()),
        };
        record_outcome(context, built).await;
    }
    Ok(exit)
}

/// Runs the command in the slot that it was given, and returns its exit code.
async fn run_admitted(
    context: &Context,
    queued: &QueuedCommand<'_>,
    admission: Admission,
    signals: &mut Signals,
) -> Exit {
    let queue = BuildQueue::new(context.settings());
    let mut command = process::build_command(queued.words);
    command.current_dir(&context.settings().cwd);
    admission.export(&mut command, queue);

    let must_stop = monitor_slot(queue, admission.token_to_monitor(), queued);
    // Once the command has started, the keeper needs its process ID to know when to release the slot.
    let tell_keeper = |pid| {
        if let Admission::Kept(slot) = admission {
            // If the keeper is gone, the command has lost its slot, but that's no reason to stop it.
            drop(slot.hold_for(&WatchedCommand::child(pid), None));
        }
    };
    process::supervise_with_pid(command, signals, must_stop, tell_keeper).await
}

/// Warns if the slot is lost. With `--on-loss kill`, it then resolves, which stops the command.
async fn monitor_slot(queue: BuildQueue<'_>, token: Option<Token>, queued: &QueuedCommand<'_>) {
    let Some(token) = token else { return pending().await };
    queue.wait_for_loss(token).await;

    terminal::write_stderr(&format!(
        "warning: the command has lost its {SLOT_PREFIX}{} slot, so another command may be using it\n",
        queued.slot_name
    ));
    if queued.on_loss != OnLoss::Kill {
        pending::<()>().await;
    }
}

/// Decides which slot the command runs in, and waits in the build queue if it needs one of its own.
async fn wait_for_admission(
    context: &Context,
    queued: &QueuedCommand<'_>,
    signals: &mut Signals,
) -> Result<Admission, CliError> {
    let queue = BuildQueue::new(context.settings());
    let name = queued.slot_name;

    if queue.slot_count(name) == 0 {
        return Ok(Admission::WithoutSlot);
    }
    if let Some(number) = queue.enclosing_slot(name).await {
        tracing::info!("already running inside slot {number} of {SLOT_PREFIX}{name}");
        return Ok(Admission::Enclosing(number));
    }

    let executable = std::env::current_exe().map_err(BuildQueueError::StartKeeper)?;
    let request = SlotRequest {
        name,
        intent: &describe_intent(context, queued),
        max_wait: queued.max_wait.unwrap_or(UNLIMITED_WAIT),
    };
    let keeper = queue.start_keeper(&executable, request)?;

    // While the keeper waits, another command may lend us its slot, or a signal may end the wait.
    let reply = tokio::select! {
        reply = keeper.wait_for_slot() => reply,
        slot = queue.borrow_slot(context.invocation(), name) => return Ok(Admission::Borrowed(slot)),
        never = announce_wait(context, name) => match never {},
        // The keeper leaves the queue when this process exits.
        exit = signals.next() => return Err(CliError::new(exit, "INTERRUPTED", "interrupted")),
    };

    match reply {
        Ok(KeeperReply::Granted(slot)) => Ok(Admission::Kept(slot)),
        Ok(KeeperReply::Busy(busy)) => {
            let running = describe_busy_slots(&busy.running);
            let message = format!("no {SLOT_PREFIX}{name} slot became free in time: {running}");
            Err(CliError::new(queued.conflict_exit, "LOCK_HELD", message).retryable())
        }
        // This happens in a coding agent's sandbox, which may only write to the repository.
        Err(error) => {
            context.note(&format!("running the command now, without a build slot: {error}"));
            Ok(Admission::WithoutSlot)
        }
    }
}

/// Describes who is running what, for the commands that have to wait for this one.
fn describe_intent(context: &Context, queued: &QueuedCommand<'_>) -> String {
    let principal = context
        .settings()
        .agent()
        .map_or_else(|| shell_principal(context.environment()), str::to_owned);
    // Leave out a prefix such as the `human:` in `human:ada`.
    let who = principal.split_once(':').map_or(principal.as_str(), |(_, name)| name);
    let what = queued
        .intent
        .map_or_else(|| summarize_command(queued.words), str::to_owned);

    format!("{who} runs {what}").chars().take(MAX_INTENT_CHARS).collect()
}

/// Formats the command as a line of shell, with any secrets removed.
fn summarize_command(words: &[String]) -> String {
    let quoted: Vec<String> = words.iter().map(|word| shell_quote(word)).collect();
    redact::command(&quoted.join(" ")).to_string()
}

/// Says what the command is waiting for, once the wait is noticeable. This never resolves, so it can't end the wait.
async fn announce_wait(context: &Context, name: &str) -> ! {
    tokio::time::sleep(NOTICEABLE_WAIT).await;

    let all_usage = BuildQueue::new(context.settings()).usage().await;
    if let Some(usage) = all_usage.iter().find(|usage| usage.name == name) {
        let running = describe_busy_slots(&usage.running);
        // Our own keeper is one of the waiters.
        let ahead = usage.waiting.saturating_sub(1);
        context.note(&format!(
            "waiting for {SLOT_PREFIX}{name}: {running}; {ahead} ahead of you"
        ));
    }
    pending().await
}

/// Passes on a slot's number, and adds its token to the tokens of the slots that this process already runs inside.
fn export_slot(command: &mut Command, queue: BuildQueue<'_>, number: usize, token: Token) {
    let mut tokens = queue.enclosing_tokens();
    tokens.push(token);

    command
        .env(SLOT, number.to_string())
        .env(SLOT_TOKENS, format_tokens(&tokens));
}
