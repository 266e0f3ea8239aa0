//! Locks the files that a tool is about to change, or explains why it can't.

use std::collections::BTreeSet;
use std::path::Path;

use agentcoord::core::agent::Agent as AgentRecord;
use agentcoord::core::ids::Id;
use agentcoord::core::lock::{Acquire, AcquireLock, Conflict, Grant, LockPath, ReleaseLock};
use agentcoord::core::{boxed, limits};
use agentcoord::internal::Workspace;
use agentcoord::monitoring::outcome::Refusal;
use agentcoord::{Error, Noun};
use agentcoord_caller::{merge_conflicts, refusal_from_conflicts, refusal_from_locks};
use agentcoord_commit::to_argument;
use agentcoord_git::RepoPath;
use agentcoord_system::files::real;
use agentcoord_system::quote::shell_quote;
use agentcoord_util::duration::format_ahead;
use agentcoord_util::escape::{mention, quote_path};

use super::awaited_files::await_files;
use super::committed::CommittedLocks;
use super::foreign_changes::ForeignChanges;
use super::objection::Rejection;
use super::overlaps::Overlaps;
use super::purpose::describe_purpose;
use super::refused_files::remember_refused_files;
use super::renewal::LOCK_TTL_MS;
use crate::context::Checkouts;
use crate::context::agent::Agent;
use crate::context::error::{HookError, Result};
use crate::event::Event;
use crate::state::conversation::StateFile;

/// The result of trying to lock all of an event's files.
#[derive(Debug)]
pub(crate) enum LockOutcome {
    /// The tool may run, and the agent holds at least one of its files.
    Locked,
    /// The tool may run, but there was nothing to lock. In warn mode, others may hold its files.
    NothingLocked,
    /// The tool mustn't run.
    Refused(Rejection),
}

/// The result of one lock request.
enum Attempt {
    Granted {
        grant: Grant,
        warnings: Vec<String>,
    },
    /// The agent already held the files, but they may have been released since, because they were committed.
    Unconfirmed {
        grant: Grant,
        warnings: Vec<String>,
    },
    /// Another agent is in the way of `paths`.
    Blocked {
        reason: String,
        paths: Vec<LockPath>,
        cause: Option<Refusal>,
    },
}

/// Takes the locks for an agent's tool call.
pub(crate) struct Locker<'a> {
    pub(crate) agent: &'a Agent,
    pub(crate) event: &'a Event,
    pub(crate) state: &'a StateFile,
    pub(crate) checkouts: Checkouts<'a>,
}

impl Locker<'_> {
    /// Locks all of the event's files in this repository, or none of them. Anything that the model should know is added
    /// to `warnings`.
    pub(crate) async fn lock_changed_files(
        &self,
        is_warn_mode: bool,
        warnings: &mut Vec<String>,
    ) -> Result<LockOutcome> {
        let mut grants = Vec::new();

        for (root, changes) in self.checkouts.changed {
            let checkout = self.checkouts.id(root)?;
            let paths: Vec<LockPath> = changes.paths.iter().cloned().collect();
            if paths.is_empty() {
                continue;
            }
            let paths = self.agent.connection.spell_for_locking(root, &paths).await?;

            // `rm *.rs` can name more files than fit in one request.
            for batch in paths.chunks(limits::PATHS) {
                match self.lock_and_confirm(root, &checkout, batch, warnings).await? {
                    // A lock only stays unconfirmed if the state file can't be written. Committed files aren't
                    // released in that case, so the agent does hold it.
                    Attempt::Granted { grant, warnings: more } | Attempt::Unconfirmed { grant, warnings: more } => {
                        grants.push(grant);
                        warnings.extend(more);
                    }
                    Attempt::Blocked { reason, .. } if is_warn_mode => warnings.push(format!(
                        "{reason} Your change is allowed anyway, but coordinate with the holder."
                    )),
                    Attempt::Blocked { reason, paths, cause } => {
                        tracing::debug!(?paths, "refusing a change to locked files");
                        self.release_new_locks(&grants).await?;
                        remember_refused_files(self.state, &checkout, &paths);
                        // The refusal must stand even if this fails.
                        let will_be_woken = await_files(self.agent, self.checkouts.state_dir, root, &checkout, &paths)
                            .await
                            .unwrap_or(false);

                        let wait_command = self.format_wait_command(root, &paths);
                        let advice = self.agent.audience.advise_on_locked_file(&wait_command, will_be_woken);
                        let message = format!("{reason} Nothing was changed. {advice}");
                        return Ok(LockOutcome::Refused(Rejection { message, cause }));
                    }
                }
            }
        }

        if grants.is_empty() {
            return Ok(LockOutcome::NothingLocked);
        }
        Ok(LockOutcome::Locked)
    }

    /// Requests a lock, and repeats the request once if the lock may have been released at the same moment.
    async fn lock_and_confirm(
        &self,
        root: &Path,
        checkout: &Id,
        paths: &[LockPath],
        warnings: &mut Vec<String>,
    ) -> Result<Attempt> {
        match self.try_lock(root, checkout, paths).await? {
            Attempt::Unconfirmed { warnings: more, .. } => warnings.extend(more),
            attempt => return Ok(attempt),
        }
        self.try_lock(root, checkout, paths).await
    }

    /// Swaps the lock on a path that a command has turned into a directory for locks on the `changed` files there.
    /// Those that don't fit in one request stay unlocked, but they're still recorded as the agent's work.
    pub(crate) async fn lock_new_directories(&self, changed: &BTreeSet<RepoPath>) -> Result<()> {
        if self.event.change.as_shell().is_none() || changed.is_empty() {
            return Ok(());
        }
        let root = self.checkouts.own_root;
        let checkout = self.checkouts.id(root)?;
        let directories = self.release_new_directories(&checkout, changed).await?;

        let files: Vec<LockPath> = changed
            .iter()
            .filter(|file| directories.iter().any(|dir| file.starts_with(dir)))
            // A file whose name isn't a valid lock path can't be locked by anyone.
            .filter_map(|file| LockPath::parse(&file.to_string()).ok())
            .take(limits::PATHS)
            .collect();
        self.lock_after_change(root, &files).await
    }

    /// Locks files that have already been changed. It's too late to refuse that if another agent holds one of them.
    pub(crate) async fn lock_after_change(&self, root: &Path, files: &[LockPath]) -> Result<()> {
        let mut batches: Vec<&[LockPath]> = files.chunks(limits::PATHS).collect();

        while let Some(batch) = batches.pop() {
            match self.try_lock(root, &self.checkouts.id(root)?, batch).await? {
                Attempt::Blocked { .. } if batch.len() > 1 => batches.extend(batch.chunks(1)),
                Attempt::Blocked { .. } => {}
                _ => self
                    .foreign_changes()
                    .record_finished_changes(root, &batch.iter().cloned().collect())?,
            }
        }
        Ok(())
    }

    /// Releases the paths that were locked as files in the agent's own checkout, but are now directories with `changed`
    /// files in them. Returns those paths.
    async fn release_new_directories(&self, checkout: &Id, changed: &BTreeSet<RepoPath>) -> Result<Vec<RepoPath>> {
        let root = self.checkouts.own_root;
        let parents: BTreeSet<RepoPath> = changed.iter().flat_map(RepoPath::parents).collect();
        let is_new_directory = |path: &LockPath| {
            if path.is_subtree() {
                return false;
            }
            parents.contains(&RepoPath::new(path.as_str())) && root.join(path.as_str()).is_dir()
        };

        let mut directories = Vec::new();
        for lock in self.agent.held_locks(&self.agent.store().await?).await? {
            if lock.checkout.as_ref() != Some(checkout) {
                continue;
            }

            // A request without paths would release the whole lock.
            let paths: Vec<LockPath> = lock
                .paths
                .iter()
                .filter(|path| is_new_directory(path))
                .cloned()
                .collect();
            if paths.is_empty() {
                continue;
            }

            directories.extend(paths.iter().map(|path| RepoPath::new(path.as_str())));
            let release = ReleaseLock {
                number: lock.number,
                paths,
            };
            self.agent.connection.run(&self.agent.actor(), release).await?;
        }
        Ok(directories)
    }

    fn foreign_changes(&self) -> ForeignChanges<'_> {
        ForeignChanges {
            agent: self.agent,
            event: self.event,
            state: self.state,
            checkouts: self.checkouts,
        }
    }

    /// Writes the command that waits for files of the checkout at `root`, as the agent would have to type it.
    fn format_wait_command(&self, root: &Path, paths: &[LockPath]) -> String {
        // A working directory that no longer exists counts as outside the checkout, so the command starts with `cd`.
        let cwd = real(&self.event.cwd).unwrap_or_default();
        let is_in_checkout = match Workspace::discover(&cwd, None) {
            Ok(workspace) => workspace.root == root,
            Err(_) => cwd.starts_with(root),
        };

        let command_dir = if is_in_checkout { cwd.as_path() } else { root };
        let arguments: Vec<String> = paths
            .iter()
            .map(|path| to_argument(root, command_dir, &RepoPath::new(path.as_str())))
            .collect();

        let mut command = format!("agentcoord locks wait {} --wait 10m", arguments.join(" "));
        if self.agent.is_subagent {
            command = format!("{command} --as {}", shell_quote(&self.agent.name));
        }
        if is_in_checkout {
            command
        } else {
            format!("(cd {} && {command})", quote_path(root.as_os_str().as_encoded_bytes()))
        }
    }

    /// Requests one lock without waiting. If others are in the way, clears away the locks on committed files and those
    /// of dead processes, and asks again.
    #[boxed]
    async fn try_lock(&self, root: &Path, checkout: &Id, paths: &[LockPath]) -> Result<Attempt> {
        let connection = &self.agent.connection;
        let actor = self.agent.actor();
        let request = AcquireLock {
            lane: self.agent.owner.lane.clone(),
            checkout: Some(checkout.clone()),
            ttl: Some(LOCK_TTL_MS),
            // The coding agent would kill a hook that waits, and the model can do other work in the meantime.
            wait: Some(0),
            ..AcquireLock::new(paths.to_vec())
        };

        let mut earlier_conflicts = Vec::new();
        let outcome = match connection.run(&actor, request.clone()).await {
            Ok(Acquire::Contended { conflicts }) => {
                earlier_conflicts = conflicts;
                let committed = CommittedLocks::new(connection, self.checkouts.state_dir);
                committed.release_overlapping(paths).await?;

                // Unlike `run`, this first ends the sessions of processes that have died.
                connection.acquire(&actor, request).await?
            }
            Err(Error::Refused {
                policy: "lock_upgrade",
                reason,
            }) => {
                return Ok(Attempt::Blocked {
                    reason: format!("You share the lock on this file with others: {reason}"),
                    paths: paths.to_vec(),
                    cause: refusal_from_locks(&self.agent.store().await?, &self.agent.name, paths).await,
                });
            }
            outcome => outcome?,
        };

        match outcome {
            Acquire::Granted(grant) => {
                self.record_grant(root, checkout, paths, grant, &earlier_conflicts)
                    .await
            }
            Acquire::Contended { conflicts } => self.explain_conflicts(paths, conflicts).await,
            outcome => Err(HookError::UnexpectedLockOutcome(Box::new(outcome))),
        }
    }

    /// Records that the agent is about to change the files that it was granted, and collects the warnings about them.
    async fn record_grant(
        &self,
        root: &Path,
        checkout: &Id,
        paths: &[LockPath],
        grant: Grant,
        earlier_conflicts: &[Conflict],
    ) -> Result<Attempt> {
        let mut warnings = self.warn_of_dead_holders(earlier_conflicts).await?;
        let upcoming = self.foreign_changes().record_upcoming_changes(root, checkout, paths);
        warnings.extend(upcoming.warnings);

        // Whoever releases a committed file removes its record first, so the lock may have gone just now.
        if grant.reacquired && !upcoming.were_all_recorded {
            return Ok(Attempt::Unconfirmed { grant, warnings });
        }

        // An agent edits a file many times, but only needs to hear about other checkouts once.
        if !grant.reacquired {
            let overlaps = Overlaps {
                agent: self.agent,
                state: self.state,
                checkouts: self.checkouts,
            };
            warnings.extend(overlaps.warn(root, checkout, &grant).await?);
        }
        Ok(Attempt::Granted { grant, warnings })
    }

    /// Explains who kept the agent from locking the `requested` paths.
    async fn explain_conflicts(&self, requested: &[LockPath], mut conflicts: Vec<Conflict>) -> Result<Attempt> {
        merge_conflicts(&mut conflicts);

        // Both reads share their round trips, so finding the cause doesn't delay the refusal.
        let store = self.agent.store().await?;
        let (agents, cause) = tokio::join!(
            store.agents().list(false),
            refusal_from_conflicts(&store, &self.agent.name, requested, &conflicts)
        );

        let agents = agents?;
        let sentences: Vec<String> = conflicts
            .iter()
            .map(|conflict| describe_conflict(conflict, &agents))
            .collect();

        let mut paths: Vec<LockPath> = conflicts.into_iter().map(|conflict| conflict.path).collect();
        paths.dedup();
        Ok(Attempt::Blocked {
            reason: sentences.join(" "),
            paths,
            cause,
        })
    }

    /// Releases what this event has locked. Files that the agent already held stay locked.
    async fn release_new_locks(&self, grants: &[Grant]) -> Result<()> {
        for grant in grants.iter().filter(|grant| !grant.reacquired) {
            let release = ReleaseLock {
                number: grant.number,
                paths: Vec::new(),
            };

            match self.agent.connection.run(&self.agent.actor(), release).await {
                // A stale lock is already gone.
                Ok(_) | Err(Error::Stale { noun: Noun::Lock, .. }) => {}
                Err(error) => return Err(error.into()),
            }
        }
        Ok(())
    }

    /// Warns about each file that only became free because its holder's process died.
    async fn warn_of_dead_holders(&self, earlier_conflicts: &[Conflict]) -> Result<Vec<String>> {
        let mut warnings = Vec::new();

        for Conflict { path, name, .. } in earlier_conflicts.iter().filter(|conflict| !conflict.waiting) {
            // If the holder can't be looked up, a needless warning is the safer mistake.
            let holder = self.agent.store().await?.agent(name).await;
            if !holder.is_ok_and(|holder| holder.is_live) {
                warnings.push(format!(
                    "{} is yours now: its previous holder, {}, exited without finishing. The file may contain \
                     unfinished changes, so review them first (git diff).",
                    mention(path),
                    mention(name)
                ));
            }
        }
        Ok(warnings)
    }
}

/// Says who is in the way, why, and for how long.
fn describe_conflict(conflict: &Conflict, agents: &[AgentRecord]) -> String {
    let path = mention(&conflict.path);
    let name = mention(&conflict.name);
    let holder = agents.iter().find(|agent| agent.key == conflict.agent);
    let purpose = describe_purpose(conflict.intent.as_deref(), holder);

    if conflict.waiting {
        return format!("{name}{purpose} is ahead of you in the queue for {path}.");
    }

    let expiry = conflict
        .deadline_at
        .map(|deadline| format!("; the lock expires {} unless renewed", format_ahead(deadline)))
        .unwrap_or_default();
    format!("{path} is locked by {name}{purpose}{expiry}.")
}
