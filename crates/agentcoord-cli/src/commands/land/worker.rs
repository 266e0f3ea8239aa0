//! The process that lands a branch. It outlives the command that has started it, because the shells of
//! coding agents end a command after some minutes.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use agentcoord::core::task::CompleteTask;
use agentcoord::notes::Note;
use agentcoord_system::signals::leave_terminal;
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::queue::{intent, lock};
use super::state::{Entry, Failure, Phase, State, outcome_of};
use super::target::Target;
use super::turn::{End, Turn, onto_target};
use crate::commands::commit::check;
use crate::commands::locks::run::{Args as Request, holding};
use crate::commands::tasks::held::{Held as Claim, Which};
use crate::config::LAND_TIMEOUT;
use crate::context::Context;
use crate::error::CliError;
use crate::exit::Exit;
use crate::output;
use crate::process::checkout::Checkout;
use crate::process::lines::all_slipped;
use crate::process::switch::{Switched, switch};

/// How often a waiting landing looks whether the target has moved.
const PAUSE: Duration = Duration::from_secs(1);

/// What git notes when a branch follows the target.
const FOLLOWS: &str = "land: follow";

/// Which branch to land.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Its name
    branch: String,
    /// The task that ends with it
    #[arg(long)]
    task: Option<String>,
    /// Land it by a pull request
    #[arg(long)]
    pr: bool,
}

/// What has become of a landing.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Outcome {
    Landed {
        commit: String,
        commits: u64,
        seconds: u64,
        task: Option<String>,
        kept: BTreeSet<String>,
        notes: Vec<String>,
    },
    Nothing,
    Conflict,
    Failed {
        why: String,
        log: PathBuf,
        onto: String,
    },
    Cancelled,
    Error {
        exit: u8,
        message: String,
    },
}

/// An outcome that a command has not shown yet.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Unread {
    pub(super) outcome: Outcome,
    /// The commit that the worktree had at the end.
    pub(super) head: String,
}

/// Lands the branch, and leaves the outcome in the worktree.
///
/// # Errors
/// When the worktree cannot be read or written.
pub(crate) async fn run(context: &Context, args: Args) -> Result<Exit, CliError> {
    // A signal from the terminal, or to the process group of a shell, does not end it.
    leave_terminal();
    let checkout = Checkout::around(&context.settings().cwd)?;
    let mut note = Note::open(&outcome_of(&checkout))?;
    // An earlier outcome must not count for this landing.
    note.write("")?;
    output::print("ready\n");
    let outcome = land(context, &checkout, args).await.unwrap_or_else(|error| match error.code {
        "INTERRUPTED" => Outcome::Cancelled,
        _ => Outcome::Error { exit: error.exit.code(), message: error.message },
    });
    let unread = Unread { outcome, head: checkout.git.line(&["rev-parse", "HEAD"])? };
    let text = serde_json::to_string(&unread).map_err(|cause| CliError::internal("the outcome is no JSON", cause))?;
    note.write(&text)?;
    Ok(Exit::Done)
}

async fn land(context: &Context, checkout: &Checkout, Args { branch, task, pr }: Args) -> Result<Outcome, CliError> {
    let began = Instant::now();
    let target = Target::find(context, checkout, pr)?;
    let limit = context.settings().span(LAND_TIMEOUT);
    let check = check::configured(context, checkout)?;
    let turn = Turn { context, checkout, target: &target, check, limit, notes: RefCell::default() };
    let Some(entry) = State::change(checkout, |state| state.waiting(&branch).cloned()) else {
        return Ok(Outcome::Cancelled);
    };
    // Afterwards, the target has all of them.
    let commits = count(checkout, &entry, &target)?;
    let at_head = Cell::new(false);
    let request = Request::of(&lock(&target.branch), "land").because(intent(&branch));
    let end = {
        let held = holding(context, request, async |held| {
            at_head.set(true);
            turn.run(&branch, held).await
        });
        tokio::select! {
            end = held => end?,
            // The agent of a waiting branch should hear of a conflict at once, and not at the head of the queue.
            conflict = conflict(checkout, &target, &branch, &at_head) => conflict?,
        }
    };
    let (outcome, phase) = match end {
        End::Landed(commit, kept) => {
            let mut notes = turn.notes.take();
            notes.extend(all_slipped(&checkout.git, &entry.tip, &commit)?);
            notes.extend(bring_along(checkout, &entry, &commit, &target)?);
            let task = complete(context, &commit, task).await.unwrap_or_else(|error| {
                notes.push(format!("the task was not completed: {}", error.message));
                None
            });
            let commit = checkout.git.line(&["rev-parse", "--short", &commit])?;
            return Ok(Outcome::Landed { commit, commits, seconds: began.elapsed().as_secs(), task, kept, notes });
        }
        End::Nothing => (Outcome::Nothing, Phase::Over),
        End::Conflict => (Outcome::Conflict, Phase::Conflict),
        End::Failed(Failure { why, log, .. }, onto) => (Outcome::Failed { why, log, onto }, Phase::CheckFailed),
        End::Cancelled => (Outcome::Cancelled, Phase::Over),
    };
    State::change(checkout, |state| state.end(&branch, phase));
    Ok(outcome)
}

fn count(checkout: &Checkout, entry: &Entry, target: &Target) -> Result<u64, CliError> {
    if entry.is_squashed {
        return Ok(1);
    }
    let base = target.commit(checkout)?;
    Ok(checkout.git.on_range(&["rev-list", "--count"], &entry.tip, &entry.without(&base))?.parse().unwrap_or(0))
}

/// Resolves when the target has changed the same lines as a branch that still waits.
async fn conflict(checkout: &Checkout, target: &Target, branch: &str, at_head: &Cell<bool>) -> Result<End, CliError> {
    let mut seen = target.commit(checkout)?;
    loop {
        tokio::time::sleep(PAUSE).await;
        let base = target.commit(checkout)?;
        if at_head.get() || base == seen {
            continue;
        }
        let entry = State::change(checkout, |state| state.waiting(branch).cloned());
        if let Some(entry) = entry.filter(|entry| entry.landed.is_none())
            && onto_target(&checkout.git, &entry, &base, &base)?.is_none()
        {
            return Ok(End::Conflict);
        }
        seen = base;
    }
}

/// Moves the branch and its worktree to the commit that has landed. Returns why it has not, if so.
fn bring_along(checkout: &Checkout, entry: &Entry, commit: &str, target: &Target) -> Result<Option<String>, CliError> {
    let (branch, target) = (&entry.branch, &target.branch);
    // The agent may have begun its next branch in this worktree.
    let is_here = checkout.git.line(&["symbolic-ref", "--short", "HEAD"]).is_ok_and(|name| name == *branch);
    let name = format!("refs/heads/{branch}");
    let switched = if is_here {
        switch(checkout, &entry.tip, commit, FOLLOWS)?
    } else if checkout.git.apart().run_as_user(&["update-ref", "-m", FOLLOWS, &name, commit, &entry.tip]).is_ok() {
        Switched::Done
    } else {
        Switched::Moved
    };
    let why = match switched {
        Switched::Done => {
            State::change(checkout, |state| state.entries.retain(|entry| entry.branch != *branch));
            return Ok(None);
        }
        Switched::Blocked => format!("you have unsaved changes in files that {target} has changed"),
        Switched::Moved => "it has changed meanwhile".to_owned(),
    };
    // The entry stays: it says which commits of the branch have landed.
    State::change(checkout, |state| state.end(branch, Phase::Over));
    Ok(Some(format!(
        "{branch} has not moved to the new commits, because {why}. You can go on there, and land it again"
    )))
}

/// Completes the task that ends with the branch: the named one, else the only one that the agent has claimed.
async fn complete(context: &Context, commit: &str, task: Option<String>) -> Result<Option<String>, CliError> {
    let claim = match task {
        Some(id) => Claim::find(context, Which::of(id)).await?,
        None => match Claim::only(context).await {
            // Without a task of its own, a branch lands all the same.
            Err(error) if ["NOT_FOUND", "NO_AGENT", "AMBIGUOUS"].contains(&error.code) => return Ok(None),
            claim => claim?,
        },
    };
    let (key, result) = (claim.key.clone(), json!({"commit": commit}).to_string());
    let body = CompleteTask::new(key.clone(), claim.id.clone(), claim.token, Some(result));
    claim.change(context, body).await?;
    Ok(Some(key))
}
