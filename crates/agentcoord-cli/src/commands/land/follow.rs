//! Starts the process that lands a branch, waits for its end, and ends it on request.

use std::process::{Command, Stdio};
use std::time::Duration;

use agentcoord::notes::{self, Note};
use agentcoord_system::signals::{Signal, apart, in_background, send};
use tokio::time::Instant;

use super::queue::place;
use super::state::{Entry, Phase, State, outcome_of};
use super::target::Target;
use super::view::{Told, View};
use super::worker::{Outcome, Unread};
use crate::caller::identity::{Unknown, maybe};
use crate::commands::run::workspace;
use crate::context::Context;
use crate::error::CliError;
use crate::exit::Exit;
use crate::process::checkout::Checkout;
use crate::process::{Signals, exit_of_signal, in_thread};

/// A landing that ends sooner is not announced.
const MOMENT: Duration = Duration::from_secs(1);

/// Starts the process that lands a branch, with more arguments. When this returns, the process has the worktree's note.
///
/// # Errors
/// When it cannot be started.
pub(super) async fn start(
    context: &Context,
    checkout: &Checkout,
    entry: Entry,
    words: &[&str],
) -> Result<(), CliError> {
    let agent = maybe(context, Unknown::Register).await?.map(|caller| caller.name);
    let namespace = context.connection().await?.namespace();
    let fail = |cause| CliError::internal("the landing cannot be started", cause);
    let mut command = Command::new(std::env::current_exe().map_err(fail)?);
    command.args(["land-worker", &entry.branch]).current_dir(&checkout.root);
    in_background(apart(&mut command));
    command.args(words);
    command.envs(workspace(context, namespace)).envs(agent.as_ref().map(|agent| ("AGENTCOORD_AGENT", agent)));
    command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::null());
    let branch = entry.branch.clone();
    // The process looks for its entry as soon as it runs.
    State::change(checkout, |state| state.enter(Entry { agent, ..entry }));
    let mut worker = command.spawn().map_err(fail)?;
    let process = i32::try_from(worker.id()).unwrap_or_default();
    State::change(checkout, |state| {
        if let Some(entry) = state.entry(&branch) {
            entry.process = process;
        }
    });
    // It writes a line when it has the note, and nothing more. `follow` takes a free note for the end of the landing.
    let mut ready = [0; 1];
    if let Some(stdout) = &mut worker.stdout {
        std::io::Read::read(stdout, &mut ready).map_err(fail)?;
    }
    Ok(())
}

/// Returns whether the last landing here has left an outcome that no command has shown, and that still says something.
pub(super) fn is_unread(checkout: &Checkout) -> bool {
    let Ok(text) = std::fs::read_to_string(outcome_of(checkout)) else { return false };
    let Ok(unread) = serde_json::from_str::<Unread>(&text) else { return false };
    let is_final = matches!(unread.outcome, Outcome::Landed { .. } | Outcome::Failed { .. });
    // An outcome is about the commit that has landed or failed. After another commit, the agent asks for a new landing.
    is_final
        && checkout.under_way().is_none()
        && checkout.git.line(&["rev-parse", "HEAD"]).is_ok_and(|head| head == unread.head)
}

/// Waits for the end of the landing in a worktree, and takes its outcome; none when it is still under way after `wait`.
/// Ctrl-C ends the landing too.
///
/// # Errors
/// `INTERRUPTED` after a signal; `FAILED` when its process was killed.
pub(super) async fn follow(
    context: &Context,
    checkout: &Checkout,
    target: &Target,
    branch: &str,
    wait: Option<Duration>,
) -> Result<Option<Outcome>, CliError> {
    let mut signals = Signals::of_ending()?;
    let began = Instant::now();
    let note = outcome_of(checkout);
    // It resolves when no process has the note.
    let ended = in_thread("agentcoord-landing", move || Note::open(&note).is_ok())?;
    let told = async {
        tokio::time::sleep(MOMENT).await;
        if let Ok(place) = place(context, checkout, target, branch).await {
            context.note(&place.line(&target.branch));
        }
        std::future::pending::<()>().await;
    };
    let late = async {
        match wait {
            Some(wait) => tokio::time::sleep_until(began + wait).await,
            None => std::future::pending().await,
        }
    };
    tokio::select! {
        () = ended => {}
        () = told => {}
        () = late => return Ok(None),
        signal = signals.wait() => {
            // The shells of coding agents end commands with other signals.
            if signal == Signal::INT {
                stop(checkout, branch);
            }
            let what = if signal == Signal::INT { "the landing was cancelled" } else { "the landing goes on" };
            return Err(CliError::new(exit_of_signal(signal), "INTERRUPTED", what));
        }
    }
    take(checkout).map(Some)
}

/// Takes the outcome of a landing that has ended.
fn take(checkout: &Checkout) -> Result<Outcome, CliError> {
    let mut note = Note::open(&outcome_of(checkout))?;
    let unread = serde_json::from_str::<Unread>(&note.read()?);
    // The next call must not show the same outcome again.
    note.write("")?;
    let end = |entry: &mut Entry| std::mem::replace(&mut entry.phase, Phase::Over);
    let phase = State::change(checkout, |state| state.here(checkout).map(end));
    match unread {
        Ok(unread) => Ok(unread.outcome),
        // Its process was too young to say so.
        Err(_) if phase == Some(Phase::Cancelled) => Ok(Outcome::Cancelled),
        Err(_) => {
            let error =
                CliError::new(Exit::Failed, "FAILED", "the process of this landing was killed; nothing is lost");
            Err(error.retryable().next("to go on", "agentcoord land"))
        }
    }
}

/// Ends the landing of a worktree.
///
/// # Errors
/// `NOT_FOUND` when there is none.
pub(super) async fn cancel(context: &Context, checkout: &Checkout, target: &Target) -> Result<View, CliError> {
    let branch = State::change(checkout, |state| state.here(checkout).map(|entry| entry.branch.clone()));
    let Some(branch) = branch.filter(|_| notes::is_open(&outcome_of(checkout))) else {
        return Err(CliError::new(Exit::NotFound, "NOT_FOUND", "no branch of this worktree is about to land"));
    };
    stop(checkout, &branch);
    let told = match follow(context, checkout, target, &branch, None).await? {
        Some(Outcome::Landed { commit, commits, seconds, kept, .. }) => {
            Told::Landed { commit, commits, seconds, kept, done: None, next: None }
        }
        _ => Told::Cancelled,
    };
    Ok(View::of(&branch, target, told))
}

/// Takes a branch out of the queue, unless it has landed, and ends its process.
fn stop(checkout: &Checkout, branch: &str) {
    let process = State::change(checkout, |state| {
        // From this mark on, the target may already have the branch.
        let entry = state.waiting(branch).filter(|entry| entry.landed.is_none())?;
        entry.phase = Phase::Cancelled;
        u32::try_from(entry.process).ok()
    });
    // The process has the note open. Without it, the number may belong to another process.
    if let Some(process) = process.filter(|_| notes::is_open(&outcome_of(checkout))) {
        send(process, Signal::TERM);
    }
}
