//! `locks acquire`: locks files for a shell agent. It takes all or none of them, or with `--any`, whichever are free.

use std::time::{Duration, Instant};

use agentcoord::core::lock::{Acquire, AcquireLock, LockMode, LockPath};
use agentcoord_caller::{IfUnknown, LockOwner, Reservation, ScriptLocks};
use agentcoord_commit::to_repo_paths;
use agentcoord_git::{Git, RecentCommit};
use agentcoord_util::duration;
use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;
use agentcoord_views::locks::view::GrantView;
use agentcoord_views::operations::locks::committed::{release_committed, release_committed_during};
use agentcoord_views::operations::locks::conflicts::{
    ConflictView, Refusal, check_outcome, describe_blockers, quote_paths, view_conflicts,
};
use agentcoord_views::output::{Page, Render, Stamp, Taken, Tone, ago};
use serde::Serialize;

use crate::operations::locks::any::{PartialAcquire, acquire_first, acquire_free, add_free_files};
use crate::operations::locks::scripts::wait_for_scripts;
use crate::operations::locks::suggest::warn_about_typos;
use crate::operations::waiting::interruptible;

/// What to lock, and how long to wait for it.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "Shorthand: `agentcoord lock PATH`. If a file has the same name as a subcommand, prefix it with ./, \
        as in `agentcoord lock ./run`."
)]
pub(crate) struct Args {
    /// Files, directories or globs to lock, or @NAME for a resource that isn't a file. Globs only cover files that
    /// already exist
    #[arg(required = true, value_name = "PATH")]
    paths: Vec<String>,
    /// Lock whichever files are free; if none are, wait for the first one to become free
    #[arg(long)]
    any: bool,
    /// Wait up to this long for the locks; 0 fails immediately
    #[arg(long, value_name = "DURATION", default_value = "0", value_parser = duration::parse, allow_hyphen_values = true)]
    wait: Duration,
    /// How long the lock lasts unless it's renewed
    #[arg(long, value_name = "DURATION", default_value = "1h", value_parser = duration::parse_positive)]
    #[arg(allow_hyphen_values = true)]
    ttl: Duration,
    /// Take shared locks, which only conflict with exclusive ones
    #[arg(long)]
    shared: bool,
    /// Why you need the files; shown to other agents that want them
    #[arg(short = 'm', long, value_name = "TEXT")]
    intent: Option<String>,
}

#[derive(Debug, Serialize)]
pub(crate) struct View {
    #[serde(flatten)]
    grant: GrantView,
    /// When and why the files were locked, if the caller already held them.
    since: Option<Stamp>,
    intent: Option<String>,
    /// Commits that changed the files during the wait.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    commits: Vec<String>,
    /// What blocks the files that `--any` skipped.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    conflicts: Vec<ConflictView>,
}

impl Render for View {
    fn table(&self, page: &mut Page) {
        let verb = if self.grant.reacquired {
            "already yours:"
        } else {
            "locked"
        };
        self.grant.print(verb, page);

        if self.grant.reacquired
            && let Some(since) = self.since
        {
            let why = self
                .intent
                .as_ref()
                .map(|why| format!(" for \"{why}\""))
                .unwrap_or_default();
            page.toned(
                Tone::Faint,
                format!(
                    "locked {}{why}; if that wasn't you, another shell is using the same agent name",
                    ago(since)
                ),
            );
        }

        for commit in &self.commits {
            page.toned(Tone::Warn, format!("changed while you waited: {commit}"));
        }
        for conflict in &self.conflicts {
            page.line(format!("taken {}", conflict.summarize()));
        }
    }

    fn ids(&self) -> Vec<String> {
        vec![self.grant.id.clone()]
    }

    fn taken(&self) -> Option<Taken> {
        let paths: Vec<&str> = self.grant.locks.iter().map(|lock| lock.path.as_str()).collect();
        let verb = if paths.len() == 1 { "is" } else { "are" };
        Some(Taken {
            fact: format!("{} {verb} locked", paths.join(", ")),
            undo: format!("locks release --id {}", self.grant.id),
        })
    }
}

/// Locks the files.
///
/// # Errors
/// `LOCK_HELD`, naming the agents that block the request, or `INVALID` if an argument isn't a valid path.
pub(crate) async fn run(context: &Context, args: Args) -> Result<View, CliError> {
    // Invalid paths are refused before an agent is registered.
    let paths = context.locked_paths(&args.paths).await?;
    let mode = if args.shared {
        LockMode::Shared
    } else {
        LockMode::Exclusive
    };
    let mut body = AcquireLock {
        mode,
        intent: args.intent.clone(),
        ttl: Some(duration::millis(args.ttl)),
        wait: Some(duration::millis(args.wait)),
        ..AcquireLock::new(paths)
    };
    agentcoord::core::op::Verb::validate(&body)?;

    context.allow_backend_wait(args.wait);
    let owner = context.invocation().lock_owner(IfUnknown::Register).await?;
    body.lane = owner.owner.lane.clone();

    let started = Instant::now();
    let paths = body.paths.clone();
    let PartialAcquire { outcome, skipped } = reserve_and_request(context, &owner, body, &args).await?;
    let granted = match check_outcome(context, &owner.owner.session, outcome).await? {
        Ok(granted) => granted,
        Err(refusal) => {
            refusal.record(context, &paths).await;
            return Err(explain_refusal(&refusal, &args));
        }
    };

    let grant = GrantView::new(context, granted);
    // If a locked file doesn't exist, its path may have a typo.
    if grant.locks.iter().any(|lock| lock.is_new || lock.path.starts_with('@')) {
        warn_about_typos(context, &args.paths).await?;
    }

    let conflicts = view_conflicts(context, skipped).await;
    if !grant.reacquired {
        let commits = describe_commits_during_wait(context, &paths, started.elapsed());
        return Ok(View {
            grant,
            since: None,
            intent: None,
            commits,
            conflicts,
        });
    }

    // Another shell may be using the same agent name, so report when and why the files were locked.
    let held = context.store().await?.locks().of_session(&owner.owner.session).await?;
    let lock = held.into_iter().find(|lock| lock.number == grant.number);
    let since = lock.as_ref().map(|lock| Stamp(lock.since));
    let intent = lock.and_then(|lock| lock.record.intent);
    Ok(View {
        grant,
        since,
        intent,
        commits: Vec::new(),
        conflicts,
    })
}

/// Requests the paths once the agent's other scripts aren't using them.
async fn reserve_and_request(
    context: &Context,
    owner: &LockOwner,
    mut body: AcquireLock,
    args: &Args,
) -> Result<PartialAcquire, CliError> {
    let reservation = if args.any { Reservation::Any } else { Reservation::All };
    let clearance = wait_for_scripts(context, owner, &mut body, reservation).await?;
    let conflicts = clearance.conflicts;
    if clearance.paths.is_empty() {
        return Ok(Acquire::Contended { conflicts }.into());
    }

    body.paths = clearance.paths;
    let mut acquired = send_request(context, owner, body, args).await?;
    ScriptLocks::new(context.settings()).settle(match &acquired.outcome {
        Acquire::Granted(grant) => &grant.paths,
        _ => &[],
    });

    acquired.skipped.extend(conflicts);
    Ok(acquired)
}

/// Sends the request, and waits if it has to.
async fn send_request(
    context: &Context,
    owner: &LockOwner,
    body: AcquireLock,
    args: &Args,
) -> Result<PartialAcquire, CliError> {
    let connection = context.connection().await?;
    let actor = owner.actor();
    let may_wait = body.wait.is_some_and(|millis| millis > 0);
    let explain = |error| owner.explain_error(error);
    release_committed(context, &body.paths).await?;

    if args.any {
        // Try without waiting first, so that free files don't wait for busy ones.
        let free = acquire_free(connection, &actor, &body).await.map_err(explain)?;
        let are_all_taken = matches!(free.outcome, Acquire::Contended { .. });
        if are_all_taken && may_wait {
            return wait_for_locks(context, owner, body, args).await;
        }
        return Ok(free);
    }

    if may_wait {
        wait_for_locks(context, owner, body, args).await
    } else {
        Ok(connection.acquire(&actor, body).await.map_err(explain)?.into())
    }
}

/// Queues the request until it's granted, its time is up, or a signal arrives. With `--any`, it waits for the first
/// file to become free, and then adds any others that are free by then.
async fn wait_for_locks(
    context: &Context,
    owner: &LockOwner,
    body: AcquireLock,
    args: &Args,
) -> Result<PartialAcquire, CliError> {
    let connection = context.connection().await?;
    let actor = owner.actor();
    let max_wait = body.wait.map(Duration::from_millis);
    let explain = |error| owner.explain_error(error);

    // The backend can't detect a deadlock with our parent command, because that command isn't waiting in the backend.
    let store = connection.store().await?;
    owner.check_for_deadlock(&store, &body.paths).await?;

    let blockers = describe_blockers(&store, &body.paths, &owner.owner.session).await?;
    let acquire = async {
        let result = if args.any {
            acquire_first(connection, &actor, &body).await
        } else {
            connection.acquire(&actor, body.clone()).await
        };
        // The backend's error is passed through as a value, so that the cleanup below runs before it's reported.
        Ok(result)
    };
    let waiting = release_committed_during(context, &body.paths, acquire);
    let waiting = context.invocation().excusing_task(waiting);
    let outcome = interruptible(context, &blockers, max_wait, waiting).await?;

    // With `--any`, the first outcome ends the wait, and the requests for the other files are still queued.
    if let Err(error) = connection.settle().await {
        tracing::warn!(%error, "could not withdraw the requests for the other files; they'll expire on their own");
    }

    match outcome.map_err(explain)? {
        Acquire::Granted(first) if args.any => Ok(add_free_files(connection, &actor, &body, first)
            .await
            .map_err(explain)?),
        outcome => Ok(outcome.into()),
    }
}

fn explain_refusal(refusal: &Refusal, args: &Args) -> CliError {
    let mut error = refusal.to_error(&args.paths);
    if !args.any || matches!(refusal, Refusal::Deadlock(_)) {
        return error;
    }

    // The usual next steps would wait for all of the files.
    error.next.clear();
    let command = format!("agentcoord locks acquire --any {} --wait 10m", quote_paths(&args.paths));
    error.next("wait and lock the first free file", command)
}

/// Describes the commits that changed `paths` while the caller was waiting for them.
fn describe_commits_during_wait(context: &Context, paths: &[LockPath], waited: Duration) -> Vec<String> {
    const MAX_COMMITS: usize = 10;

    // Git counts whole seconds, so after a shorter wait it would list commits from before it.
    if waited < Duration::from_secs(1) {
        return Vec::new();
    }

    // Without git, or without a commit, there's nothing to report.
    let commits = Git::at(&context.settings().root)
        .recent_commits(&to_repo_paths(paths), waited, MAX_COMMITS)
        .unwrap_or_default();

    let describe =
        |commit: &RecentCommit| format!("{} {} ({})", commit.short_id, commit.subject, commit.files.join(", "));
    commits.iter().map(describe).collect()
}
