//! Decides which landing a `land` command is about, and starts its worker if it's a new one.

use std::time::Duration;

use agentcoord::outcome::Landing;
use agentcoord::settings::keys::{LAND_ONTO, LAND_REMOTE, LAND_TIMEOUT};
use agentcoord_build_queue::BuildQueue;
use agentcoord_caller::IfUnknown;
use agentcoord_git::{Checkout, Interrupt, branch_ref};
use agentcoord_land::{
    Entry, Foundation, LandError, Options, Outcome, Prepared, Queue, Request, find_free_branch, prepare,
    read_settings_in_tree, read_settings_on_branch,
};

use super::follow::Follower;
use super::handoff::{hand_off, list_candidates};
use super::project::batch_key;
use super::recording::record_conflict;
use super::spawn::start_worker;
use super::view::View;
use crate::context::Context;
use crate::error::CliError;
use crate::exit::Exit;
use crate::operations::checks::require_recipe;
use crate::operations::tasks::claimed::{ClaimSelector, ClaimedTask, assigned_claim};

/// Even with `--wait 0`, it's worth a moment to learn of a conflict now rather than later.
const MIN_FETCH_TIME: Duration = Duration::from_secs(2);

/// Which task a landing completes if none was named.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum DefaultTask {
    OnlyClaimed,
    None,
}

/// Whether the command waits for the landing.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Mode {
    Foreground,
    Background,
}

pub(super) enum Submitted {
    /// This entry is in the queue, or has an outcome to show.
    Queued(Box<Entry>),
    NothingToLand(View),
    Conflict(View),
}

/// Queues the current branch, unless it's already there. So an agent can simply repeat the command.
///
/// If there's nothing to queue, the command is about an earlier branch from this worktree, if one is still pending.
pub(super) async fn submit(
    context: &Context,
    checkout: &Checkout,
    queue: &Queue,
    options: Options,
    default_task: DefaultTask,
    mode: Mode,
    follower: &mut Follower<'_>,
) -> Result<Submitted, CliError> {
    let _lock = Queue::lock_worktree(checkout)?;
    let settings = context.settings();
    let git = &checkout.git;
    let branch = git.current_branch()?;
    let head = git.find_head()?;

    let mut earlier: Option<Box<Entry>> = None;
    let mut snapshot = None;
    for entry in queue.entries()? {
        let is_current = Some(&entry.branch) == branch.as_ref();
        if !(is_current || entry.root == checkout.root) || !is_pending(checkout, queue, &entry)? {
            continue;
        }
        if !is_current {
            // Prefer the one that has the current commit, and otherwise the latest.
            if earlier
                .as_ref()
                .is_none_or(|earlier| Some(&earlier.tip) != head.as_ref())
            {
                earlier = Some(Box::new(entry));
            }
            continue;
        }

        if queue.is_active(&entry) {
            if Some(&entry.tip) == head.as_ref() {
                apply_late_options(queue, &entry, options, mode)?;
            } else if mode == Mode::Background && !entry.is_rewritten(checkout)? {
                // The queue has one entry for each branch, so the newer commits need a name of their own.
                snapshot = Some(find_free_branch(git, queue, &entry.branch)?);
                continue;
            }
        }
        return Ok(Submitted::Queued(Box::new(entry)));
    }
    if let Some(entry) = earlier.take_if(|entry| Some(&entry.tip) == head.as_ref()) {
        return Ok(Submitted::Queued(entry));
    }
    // Only a command that waits can be about another branch.
    let earlier = earlier.filter(|_| mode == Mode::Foreground);

    let mut request = Request {
        options,
        onto: settings.value(LAND_ONTO),
        remote: settings.value(LAND_REMOTE),
        max_fetch_time: follower.time_left().max(MIN_FETCH_TIME),
        snapshot: snapshot.clone(),
        is_stacked: false,
    };
    let target = request.target(git)?;
    let onto = target.branch.clone();

    // Don't make the agent resolve conflicts only to learn that there's no check.
    require_recipe(
        settings,
        checkout,
        read_settings_on_branch(settings, checkout, &onto)?.as_ref(),
    )?;

    if let Some((branch, head)) = branch
        .as_ref()
        .zip(head.as_ref())
        .filter(|(branch, _)| **branch != onto)
    {
        let foundation = Foundation::find(checkout, queue, &target, branch, head)?;
        build_on(context, queue, &foundation, branch, &mut request, mode).await?;
    }

    let named_task = request.options.task.clone();
    let interrupt = Interrupt::after(settings.duration(LAND_TIMEOUT));
    let entry = match (prepare(checkout, queue, request, &interrupt), earlier) {
        (Ok(Prepared::NothingToLand(_)) | Err(LandError::OnTarget(_)), Some(earlier)) => {
            return Ok(Submitted::Queued(earlier));
        }
        (Err(error @ (LandError::Uncommitted(_) | LandError::DetachedHead)), Some(earlier))
            if target.contains(git, &git.resolve_head()?)? =>
        {
            context.note(&format!(
                "reporting on {}; the current branch wasn't queued, because {error}",
                earlier.branch
            ));
            return Ok(Submitted::Queued(earlier));
        }
        (Err(error), _) => return Err(error.into()),
        (Ok(Prepared::NothingToLand(name)), None) => {
            let branch = snapshot.and(branch).unwrap_or(name);
            return Ok(Submitted::NothingToLand(View::nothing(branch, onto)));
        }
        (Ok(Prepared::Conflict(branch, conflicts)), _) => {
            if conflicts.is_new {
                let landing = Landing {
                    branch: branch.clone(),
                    target: onto.clone(),
                    task: named_task,
                };
                record_conflict(context, landing, &conflicts).await;
            }
            return Ok(Submitted::Conflict(View::conflict(branch, onto, conflicts)));
        }
        (Ok(Prepared::Interrupted(entry)), _) => {
            follower.attach(&entry)?;
            queue.submit(&entry)?;
            start_worker(context, checkout, queue, &entry).await?;
            return Ok(Submitted::Queued(entry));
        }
        (Ok(Prepared::Ready(entry, tree)), _) => {
            let committed = read_settings_in_tree(settings, checkout, &tree)?;
            require_recipe(settings, checkout, committed.as_ref())?;
            for key in committed
                .iter()
                .flat_map(|committed| committed.unapproved_commands())
                .filter(|key| !settings.is_set_by_variable(*key))
            {
                context.note(&format!(
                    "the `{key}` setting in the tree being landed isn't approved, so the working copy's settings \
                     apply; a person can approve it with `agentcoord trust`"
                ));
            }
            entry
        }
    };

    // A rebase may have changed the branch since it was first looked at.
    let foundation = Foundation::find(checkout, queue, &target, &entry.branch, &entry.tip)?;
    let mut entry = complete_entry(context, checkout, queue, entry, &foundation, default_task).await?;
    if snapshot.is_some() {
        git.update_refs([(branch_ref(&entry.branch), Some(&entry.tip))])?;
    }

    // Attach first. Otherwise an early Ctrl-C would kill this process and leave the worker running.
    follower.attach(&entry)?;
    match mode {
        Mode::Foreground => {
            foundation.take_over(queue, &entry)?;
            queue.submit(&entry)?;
        }
        Mode::Background => hand_off(context, queue, &mut entry, &foundation, snapshot.is_some()).await?,
    }
    start_worker(context, checkout, queue, &entry).await?;
    Ok(Submitted::Queued(entry))
}

/// Adapts a request to the handed-off commits below the branch, or refuses it. This happens before any rebase, which
/// would hide those commits.
async fn build_on(
    context: &Context,
    queue: &Queue,
    foundation: &Foundation,
    branch: &str,
    request: &mut Request<'_>,
    mode: Mode,
) -> Result<(), CliError> {
    let task = &mut request.options.task;

    // Nobody would be there to hear that the task couldn't be completed.
    if let Some(typed) = task.as_mut().filter(|_| mode == Mode::Background) {
        *typed = ClaimedTask::find(context, &ClaimSelector::current(typed.clone()))
            .await?
            .key;
    }
    if foundation.is_empty() {
        return Ok(());
    }

    let claimed = list_candidates(context, queue, branch).await?;
    *task = task.take().or_else(|| foundation.find_continued_task(&claimed));
    let expected = task.clone().or_else(|| foundation.find_only_task(&claimed));

    request.is_stacked = foundation.is_stacked();
    Ok(foundation.ensure_sound(expected.as_deref())?)
}

/// Handles options that are given for a commit that's already in the queue. Its check may have started by now.
fn apply_late_options(queue: &Queue, entry: &Entry, options: Options, mode: Mode) -> Result<(), CliError> {
    let is_handed_off = queue.find_handoff(&entry.id)?.is_some();
    let is_same_task = |named: &String| {
        entry
            .options
            .task
            .as_ref()
            .is_some_and(|key| key.starts_with(named) || named.starts_with(key))
    };
    let other_task = options
        .task
        .as_ref()
        .filter(|named| is_handed_off && !is_same_task(named));
    let task_flag = format!("--task {}", other_task.map_or("", String::as_str));

    let flags = [
        ("--squash", options.is_squashed && !entry.options.is_squashed),
        ("--pr", options.uses_pull_request && !entry.options.uses_pull_request),
        ("--no-wait", mode == Mode::Background && !is_handed_off),
        (task_flag.as_str(), other_task.is_some()),
    ];
    if let Some((flag, _)) = flags.into_iter().find(|(_, is_new)| *is_new) {
        let message = format!(
            "{} is already in the merge queue without {flag}, and will land that way",
            entry.branch
        );
        let again = format!("agentcoord land --cancel && agentcoord land {flag}");
        return Err(CliError::new(Exit::Refused, "REFUSED", message).next("queue it again with that flag", again));
    }

    if let Some(task) = options.task.filter(|_| !is_handed_off) {
        queue.set_task(&entry.id, task)?;
    }
    Ok(())
}

/// Returns whether an entry is still being landed, or has an outcome that the agent should still see.
fn is_pending(checkout: &Checkout, queue: &Queue, entry: &Entry) -> Result<bool, CliError> {
    if queue.has_worker(&entry.branch) {
        return Ok(true);
    }

    // The worker may have finished since the entry was read.
    Ok(
        match queue.find(&entry.branch)?.as_ref().and_then(Entry::unreported_outcome) {
            Some(Outcome::Landed { commit, .. }) => entry.target.contains(&checkout.git, commit)?,
            Some(Outcome::Cancelled) | None => false,
            Some(_) => true,
        },
    )
}

/// Adds what the library doesn't know: who is landing, with which settings, and for which task.
async fn complete_entry(
    context: &Context,
    checkout: &Checkout,
    queue: &Queue,
    mut entry: Box<Entry>,
    foundation: &Foundation,
    default_task: DefaultTask,
) -> Result<Box<Entry>, CliError> {
    entry.batch_key = batch_key(context.settings(), checkout)?;
    entry.slot_tokens = BuildQueue::new(context.settings()).enclosing_tokens();

    if let Some(caller) = context.invocation().find_caller(IfUnknown::Register).await? {
        if entry.options.task.is_none() && default_task == DefaultTask::OnlyClaimed {
            // This is decided now, because the agent may claim another task while the branch waits.
            let mut claimed = list_candidates(context, queue, &entry.branch).await?;
            entry.options.task = match assigned_claim(context, &caller.session) {
                Some(_) => claimed.pop(),
                None => foundation.find_only_task(&claimed),
            };
        }
        entry.agent = Some(caller.name);
    }
    Ok(entry)
}
