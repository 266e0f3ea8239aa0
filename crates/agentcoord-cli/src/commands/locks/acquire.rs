//! `locks acquire`: locks files for a shell agent: all or none, or with `--any` those that are free.

use std::time::{Duration, Instant};

use agentcoord::core::lock::{Acquire, AcquireLock, Conflict, Grant, LockMode, LockPath, ReleaseLock};
use agentcoord::core::store::Backend;
use agentcoord::duration;
use agentcoord_caller::{IfUnknown, LockOwner};
use agentcoord_commit::to_repo_paths;
use agentcoord_git::{Git, RecentCommit};
use serde::Serialize;

use super::alike;
use super::view::{ConflictView, GrantView, awaited, blocking, granted, words};
use crate::commands::any;
use crate::context::Context;
use crate::error::CliError;
use crate::output::{Page, Render, Stamp, Taken, Tone, ago};

/// What to lock, and how long to wait for it.
#[derive(Debug, clap::Args)]
#[command(after_help = "Short: `agentcoord lock PATH`. If a file has the name of a verb: `agentcoord lock ./run`.")]
pub(crate) struct Args {
    /// Paths in the worktree, or @names; `src/` includes everything below it, '*.rs' means the files that match now
    #[arg(required = true, value_name = "PATH")]
    paths: Vec<String>,
    /// Lock those that are free; wait only if none is, for the first one
    #[arg(long)]
    any: bool,
    /// Wait up to this long; 0 = fail at once
    #[arg(long, value_name = "DURATION", default_value = "0", value_parser = duration::parse, allow_hyphen_values = true)]
    wait: Duration,
    /// Lease: the lock expires after this time unless renewed
    #[arg(long, value_name = "DURATION", default_value = "1h", value_parser = duration::parse_positive)]
    #[arg(allow_hyphen_values = true)]
    ttl: Duration,
    /// Take shared locks; they exclude only exclusive ones
    #[arg(long)]
    shared: bool,
    /// Reason; shown to other agents that want the files
    #[arg(short = 'm', long, value_name = "TEXT")]
    intent: Option<String>,
}

#[derive(Debug, Serialize)]
pub(crate) struct View {
    #[serde(flatten)]
    grant: GrantView,
    since: Option<Stamp>,
    intent: Option<String>,
    /// Commits that changed the files during the wait.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    commits: Vec<String>,
    /// What blocks the other files of `--any`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    conflicts: Vec<ConflictView>,
}

impl Render for View {
    fn table(&self, page: &mut Page) {
        self.grant.table(
            if self.grant.reacquired {
                "already yours:"
            } else {
                "locked"
            },
            page,
        );
        if let Some(since) = self.since.filter(|_| self.grant.reacquired) {
            let why = self
                .intent
                .as_ref()
                .map(|why| format!(", \"{why}\""))
                .unwrap_or_default();
            page.toned(
                Tone::Faint,
                format!(
                    "locked {}{why}; if that was not you, another shell uses the same agent name",
                    ago(since)
                ),
            );
        }
        for commit in &self.commits {
            page.toned(Tone::Warn, format!("changed while you waited: {commit}"));
        }
        for conflict in &self.conflicts {
            page.line(format!("taken {}", conflict.brief()));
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
/// `LOCK_HELD` with the agents that block the request; `INVALID` for a word that is no path.
pub(crate) async fn run(context: &Context, args: Args) -> Result<View, CliError> {
    // Invalid paths are refused before an agent is registered.
    let paths = context.lock_paths(&args.paths)?;
    let mode = if args.shared {
        LockMode::Shared
    } else {
        LockMode::Exclusive
    };
    let (ttl, wait) = (Some(duration::millis(args.ttl)), Some(duration::millis(args.wait)));
    let mut body = AcquireLock {
        mode,
        intent: args.intent,
        ttl,
        wait,
        ..AcquireLock::new(paths)
    };
    agentcoord::core::op::Verb::validate(&body)?;
    context.allow_backend_wait(args.wait);
    let owner = context.invocation().lock_owner(IfUnknown::Register).await?;
    body.lane = owner.owner.lane.clone();
    let (began, paths) = (Instant::now(), body.paths.clone());
    let (outcome, conflicts) = ask(context, &owner, body, args.any).await?;
    let granted = granted(context, &owner.owner.session, outcome, &args.paths)
        .await
        .map_err(|error| match error.code {
            "LOCK_HELD" if args.any => {
                let command = format!("agentcoord locks acquire --any {} --wait 10m", words(&args.paths));
                CliError {
                    next: Vec::new(),
                    ..error
                }
                .next("wait and lock the first free one", command)
            }
            _ => error,
        })?;
    let grant = GrantView::new(context, granted);
    // A lock on a file that is not there may be a slip in the path.
    if grant.locks.iter().any(|lock| lock.is_new || lock.path.starts_with('@')) {
        alike::tell(context, &args.paths).await?;
    }
    let conflicts = blocking(context, conflicts).await;
    if !grant.reacquired {
        let commits = describe_commits_during_wait(context, &paths, began.elapsed());
        return Ok(View {
            grant,
            since: None,
            intent: None,
            commits,
            conflicts,
        });
    }
    // Another shell may use the same agent name, so the answer says when and why the files were locked.
    let held = context.store().await?.locks().of_session(&owner.owner.session).await?;
    let lock = held.into_iter().find(|lock| lock.number == grant.number);
    let (since, intent) = lock.map_or((None, None), |lock| (Some(Stamp(lock.since)), lock.record.intent));
    Ok(View {
        grant,
        since,
        intent,
        commits: Vec::new(),
        conflicts,
    })
}

/// Sends the request, and waits if it must. Also returns what blocks the files that `any` leaves out.
async fn ask(
    context: &Context,
    owner: &LockOwner,
    body: AcquireLock,
    any: bool,
) -> Result<(Acquire, Vec<Conflict>), CliError> {
    let (connection, actor) = (context.connection().await?, owner.actor());
    let most = body.wait.filter(|wait| *wait > 0).map(Duration::from_millis);
    let explain = |error| owner.explain_error(error);
    if any {
        // First without a wait: free files must not wait for taken ones.
        let (outcome, taken) = any::free(connection, &actor, &body).await.map_err(explain)?;
        if most.is_none() || !matches!(outcome, Acquire::Contended { .. }) {
            return Ok((outcome, taken));
        }
    }
    if most.is_none() {
        return Ok((connection.acquire(&actor, body).await.map_err(explain)?, Vec::new()));
    }
    let store = connection.store().await?;
    // The store finds no deadlock between this command and the one that has started it, because that one waits outside
    // of the store.
    owner.check_for_deadlock(&store, &body.paths).await?;
    let awaited = awaited(&store, &body.paths, &owner.owner.session).await?;
    let asked_for = body.clone();
    let asked = async {
        Ok(if any {
            any::first(connection, &actor, &body).await
        } else {
            connection.acquire(&actor, body).await
        })
    };
    let outcome = context.interruptible(&awaited, most, asked).await?;
    // With `any`, the first answer ends the wait, and the requests for the other files still stand in their queues.
    if let Err(error) = connection.settle().await {
        tracing::warn!(%error, "requests for other files could not be withdrawn; they expire by themselves");
    }
    match outcome.map_err(explain)? {
        Acquire::Granted(first) if any => {
            // Files become free together, as the locks of a commit do.
            let (all, taken) = any::free(connection, &actor, &asked_for).await.map_err(explain)?;
            let Acquire::Granted(all) = all else {
                return Ok((Acquire::Granted(first), taken));
            };
            // The second lock has the first file too. The caller learns only of that one, and could not release the
            // other by its id.
            if all.number != first.number {
                let body = ReleaseLock {
                    number: first.number,
                    paths: Vec::new(),
                };
                connection.run(&actor, body).await.map_err(explain)?;
            }
            Ok((
                Acquire::Granted(Grant {
                    reacquired: false,
                    ..all
                }),
                taken,
            ))
        }
        outcome => Ok((outcome, Vec::new())),
    }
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
