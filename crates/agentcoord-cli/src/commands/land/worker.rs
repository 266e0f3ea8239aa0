//! The process that lands one branch, and outlives the command that started it.

use std::convert::Infallible;
use std::time::Instant;

use agentcoord::CoordinationClient;
use agentcoord::core::task::CompleteTask;
use agentcoord::settings::keys::{LAND_ONTO, LAND_TIMEOUT};
use agentcoord_build_queue::BuildQueue;
use agentcoord_caller::{CallerError, IfUnknown};
use agentcoord_check::{ScratchSettings, find_shell};
use agentcoord_commit::{AgentLocks, CommitCredits};
use agentcoord_git::{Checkout, CommitId, GitError};
use agentcoord_land::{Custody, Entry, Environment, Handoff, LandError, Landing, Outcome, Queue, WorkerError};
use agentcoord_system::signals::leave_terminal;
use serde_json::json;

use super::handoff::conclude_handoff;
use super::project::ConfiguredProject;
use super::recording::{is_recorded_as_landed, record_finish, record_start};
use crate::context::Context;
use crate::error::CliError;
use crate::exit::Exit;
use crate::operations::locks::committed::committed_locks;
use crate::operations::session::close_session;
use crate::operations::tasks::claimed::{ClaimSelector, ClaimedTask};
use crate::output;
use crate::process::Signals;

/// Which branch to land. The queue has everything else.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// The branch to land
    branch: String,
    /// The task to complete, instead of the one recorded in the queue
    #[arg(long)]
    task: Option<String>,
    /// Has no effect; older versions passed it
    #[arg(long = "pr")]
    _pr: bool,
}

/// Lands the branch, and stores the outcome in the queue.
///
/// # Errors
/// If the queue can't be read or written. Any other error becomes the outcome.
pub(crate) async fn run(context: &Context, args: Args) -> Result<Exit, CliError> {
    // Signals from the terminal no longer reach us, and a program that asks for a passphrase fails instead of hanging.
    leave_terminal();
    let mut signals = Signals::catch_termination()?;

    // The agent doesn't read our log, so its news and messages have to stay unread.
    let context = &Context::silent(context.settings().clone(), context.options().clone());

    let checkout = Checkout::discover(&context.settings().cwd)?;
    let queue = Queue::open(&checkout, context.settings().value(LAND_ONTO))?;
    let _lock = queue.lock_worker(&args.branch)?;
    output::print("ready\n");

    let entry = queue.find(&args.branch)?.ok_or(LandError::NotQueued(args.branch))?;
    if let Some(task) = args.task {
        queue.set_task(&entry.id, task)?;
    }

    let cancel_on_signal = async {
        signals.wait().await;
        queue.request_cancel(&entry.branch)?;
        std::future::pending::<Result<Infallible, CliError>>().await
    };
    let handoff = queue.find_handoff(&entry.id)?;
    let mut aftermath = Aftermath::default();
    let outcome = tokio::select! {
        outcome = land_and_record(context, &checkout, &queue, &entry, &mut aftermath) => outcome,
        Err(error) = cancel_on_signal => return Err(error),
        Err(error) = keep_claim(context, &queue, &entry, handoff.as_ref()) => return Err(error),
    };

    if let Some(handoff) = &handoff {
        let custody = open_custody(context, &queue, &entry).await?;
        aftermath
            .notes
            .extend(conclude_handoff(custody, handoff, &outcome).await);
    }
    queue.finish(&entry.id, outcome, aftermath.completed_task, aftermath.notes)?;
    Ok(Exit::Done)
}

/// What was done for the agent after its branch landed.
#[derive(Default)]
struct Aftermath {
    completed_task: Option<String>,
    notes: Vec<String>,
}

/// Lands the entry in a session of its own, and adds the attempt to the event log.
async fn land_and_record(
    context: &Context,
    checkout: &Checkout,
    queue: &Queue,
    entry: &Entry,
    aftermath: &mut Aftermath,
) -> Outcome {
    let started = Instant::now();
    let session = open_session(context, queue, entry).await;
    let is_recorded = is_recorded_as_landed(context, entry).await;

    let result = match &session {
        Ok(client) => {
            if !is_recorded {
                record_start(context, client, entry).await;
            }
            land(context, client, checkout, queue, entry, aftermath).await
        }
        Err(error) => Err(error.clone()),
    };
    let outcome = result.unwrap_or_else(to_outcome);

    if !is_recorded {
        // The agent may have named a task since the branch was queued. If the queue can't be read, the caller says so.
        let latest = queue.find(&entry.branch).ok().flatten();
        record_finish(context, latest.as_ref().unwrap_or(entry), &outcome, started.elapsed()).await;
    }
    if let Ok(client) = &session {
        close_session(client, "its locks are released when it expires").await;
    }
    outcome
}

fn to_outcome(error: CliError) -> Outcome {
    let next = error.next.into_iter().map(|next| (next.purpose, next.command));

    Outcome::Error(WorkerError {
        exit: error.exit.code(),
        message: [&[error.message], &error.notes[..]].concat().join("\n"),
        next: next.collect(),
    })
}

async fn land(
    context: &Context,
    client: &CoordinationClient,
    checkout: &Checkout,
    queue: &Queue,
    entry: &Entry,
    aftermath: &mut Aftermath,
) -> Result<Outcome, CliError> {
    let settings = context.settings();
    let build_queue = BuildQueue::new(settings);
    let slots = build_queue.open_build_slots(entry.slot_tokens.clone()).await;

    let queue_lock = context.lock_path(&entry.target.lock_name())?;
    let _loan = build_queue.lend_slots(entry.slot_tokens.clone(), &[queue_lock]);

    // The agent may remove its worktree while the branch waits.
    let main = checkout.main_checkout();
    let stable = main.as_ref().unwrap_or(checkout);
    let environment = Environment {
        checkout: stable,
        queue,
        client,
        project: &ConfiguredProject {
            settings,
            checkout: stable,
            client,
        },
        scratch: &ScratchSettings::from_settings(settings),
        slots: slots.as_ref(),
        shell: &find_shell(settings.environment()),
        time_limit: settings.duration(LAND_TIMEOUT),
    };
    let landing = Landing::new(environment, entry);
    let outcome = landing.run().await;

    if let Ok(Outcome::Landed { commit, .. }) = &outcome {
        if let Err(error) = release_locks(context, checkout, &landing, commit).await {
            aftermath.notes.push(format!(
                "your locks on the files that landed weren't released: {}",
                error.message
            ));
        }
        if entry.options.is_squashed
            && let Err(error) = credit_squashed_commit(context, stable, &entry.tip, commit)
        {
            tracing::info!("the squashed commit wasn't credited to an agent: {error}");
        }
        if let Err(error) = open_custody(context, queue, entry).await?.withdraw_reports().await {
            tracing::info!("an earlier failure may still be in the inbox: {error}");
        }
        // The agent may have named it since the branch was queued.
        if let Some(task) = queue.find(&entry.branch)?.and_then(|entry| entry.options.task) {
            match complete_task(context, queue, entry, &task, commit).await {
                Ok(key) => aftermath.completed_task = Some(key),
                Err(error) => aftermath
                    .notes
                    .push(format!("couldn't mark the task as done: {}", error.message)),
            }
        }
    }

    if let Some(slots) = slots {
        slots.close().await;
    }
    Ok(outcome?)
}

async fn open_custody<'a>(context: &'a Context, queue: &'a Queue, entry: &'a Entry) -> Result<Custody<'a>, CliError> {
    Ok(Custody {
        connection: context.long_lived_connection().await?,
        queue,
        entry,
    })
}

/// Keeps the claim of a landing in the background alive, until this future is dropped.
async fn keep_claim(
    context: &Context,
    queue: &Queue,
    entry: &Entry,
    handoff: Option<&Handoff>,
) -> Result<Infallible, CliError> {
    match handoff.and_then(|handoff| handoff.task.as_ref()) {
        Some(held) => Ok(open_custody(context, queue, entry).await?.keep_alive(held).await),
        None => std::future::pending().await,
    }
}

async fn open_session(context: &Context, queue: &Queue, entry: &Entry) -> Result<CoordinationClient, CliError> {
    let connection = context.long_lived_connection().await?.clone();

    if let Some(handoff) = queue.find_handoff(&entry.id)? {
        let session = open_custody(context, queue, entry)
            .await?
            .prepare_session(&handoff)
            .await?;
        return Ok(session.dir(&context.settings().cwd).on(connection).await?);
    }

    let session = context.invocation().prepare_child_session("command", "land").await?;
    Ok(session.builder.on(connection).await?)
}

/// Releases the locks on the files that landed, except those that have been changed again.
async fn release_locks(
    context: &Context,
    checkout: &Checkout,
    landing: &Landing<'_>,
    commit: &CommitId,
) -> Result<(), CliError> {
    // Whoever landed the branch may not be the agent that wrote it.
    committed_locks(context).await?.release_all().await?;

    let owner = match context.invocation().find_lock_owner(IfUnknown::Fail).await {
        Ok(Some(owner)) => owner,
        // An agent that has left has no locks.
        Ok(None)
        | Err(
            CallerError::SessionEnded(_)
            | CallerError::OwnerSessionEnded(_)
            | CallerError::Backend(agentcoord::Error::Stale { .. }),
        ) => return Ok(()),
        Err(error) => return Err(error.into()),
    };
    let locks = AgentLocks::new(context.invocation(), &owner);
    if locks.file_paths().await?.is_empty() {
        return Ok(());
    }

    let files = landing.finished_paths(checkout, commit)?;
    locks.release_files(checkout, &files).await?;
    Ok(())
}

/// Credits a squashed commit to the agent that made the last of the commits that it replaces.
fn credit_squashed_commit(
    context: &Context,
    checkout: &Checkout,
    tip: &CommitId,
    squashed: &CommitId,
) -> Result<(), GitError> {
    let state_dir = &context.settings().state_dir;
    let read = |commit: &CommitId| checkout.git.log_revisions(commit.as_str(), 1).map(|mut log| log.pop());

    if let Some((tip, squashed)) = read(tip)?.zip(read(squashed)?)
        && let Some(agent) = CommitCredits::read(state_dir).find_agent(&tip)
    {
        CommitCredits::record(state_dir, &squashed, agent);
    }
    Ok(())
}

async fn complete_task(
    context: &Context,
    queue: &Queue,
    entry: &Entry,
    task: &str,
    commit: &CommitId,
) -> Result<String, CliError> {
    if let Some(held) = queue.find_handoff(&entry.id)?.and_then(|handoff| handoff.task)
        && open_custody(context, queue, entry)
            .await?
            .complete(&held, commit)
            .await?
    {
        return Ok(held.key);
    }

    let claim = ClaimedTask::find(context, &ClaimSelector::current(task.to_owned())).await?;
    let key = claim.key.clone();

    let result = json!({"commit": commit}).to_string();
    let body = CompleteTask::new(key.clone(), claim.id.clone(), claim.token, Some(result));
    claim.change(context, body).await?;
    Ok(key)
}
