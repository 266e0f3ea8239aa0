//! Before a tool changes files: locks them, or refuses the change.

use std::cell::LazyCell;
use std::path::Path;

use agentcoord::activity::Activity;
use agentcoord::core::agent::{Heartbeat, UpdateAgent};
use agentcoord::core::board::ThreadPriority;
use agentcoord::core::boxed;
use agentcoord::core::ids::Id;
use agentcoord::core::limits::PATHS;
use agentcoord::core::lock::{Acquire, AcquireLock, Conflict, Grant, Lock, LockPath, ReleaseLock};
use agentcoord::core::store::Backend;
use agentcoord::escape::excerpt;
use agentcoord::{Error, Noun, Store};
use agentcoord_caller::is_in_owner_chain;
use agentcoord_git::trial_merge;
use agentcoord_hooks::integrations::Reply;
use agentcoord_system::quote::shell_quote as quoted;

use super::change::Change;
use super::files::changed_at;
use super::memory::{Touch, now};
use super::permission;
use super::scene::{Scene, foreign_change, is_elsewhere, place, telling};
use crate::error::CliError;
use crate::exit::Exit;
use crate::output::Stamp;

/// A command may run so long before its agent counts as stuck. The event after it ends this time.
const COMMAND: u64 = 3_600_000;
/// A file stays locked so long after the agent's last action.
pub(super) const TTL: u64 = 600_000;
/// An edit that was allowed may take so long until the check after it.
const EDITING: u64 = 2_000;
/// Most files in a sentence.
const SHOWN: usize = 5;

/// The answer to a request for files.
enum Locking {
    /// The files are locked, and the model should know this.
    Granted(Grant, Vec<String>),
    /// The reason, and the files that others hold.
    Refused(String, Vec<LockPath>),
}

impl Scene<'_> {
    /// Locks the files of a change, or refuses it.
    ///
    /// # Errors
    /// `UNREADABLE` for an edit that names no file in a known form; when the engine cannot be reached.
    pub(super) async fn before(&self) -> Result<Reply, CliError> {
        match &self.event.change {
            Change::Unreadable => {
                let why = "an edit named its files in a form that this version does not know, so they are not locked";
                return Err(CliError::new(Exit::Invalid, "UNREADABLE", why));
            }
            Change::Shell(_) => {
                // The event after the command looks at all files that have changed since then.
                self.memory
                    .change(|known| known.calls.insert(self.event.call_key(), now()));
            }
            _ => {}
        }
        let mut texts = Vec::new();
        // Before any lock, so that a command that is refused here holds nothing.
        let refusals = [self.sweeps().await?, self.belongs_to_others()];
        for reason in refusals.into_iter().flatten() {
            if !self.only_warns() {
                return Ok(Reply::BlockTool(reason));
            }
            texts.push(reason);
        }
        let mut grants = Vec::new();
        for (root, changes) in &self.area.checkouts {
            let here = self.checkout(root)?;
            let paths: Vec<LockPath> = changes.paths.iter().cloned().collect();
            // `rm *.rs` can name more files than one request may have.
            for paths in paths.chunks(PATHS) {
                match self.lock(root, &here, paths).await? {
                    Locking::Granted(grant, told) => {
                        grants.push(grant);
                        texts.extend(told);
                    }
                    Locking::Refused(reason, _) if self.only_warns() => {
                        texts.push(format!(
                            "{reason} Your change goes on all the same: agree on it with the holder."
                        ));
                    }
                    Locking::Refused(reason, held) => {
                        self.give_back(grants).await?;
                        return Ok(self.refuse(&here, &held, &reason));
                    }
                }
            }
        }
        let connection = self.context.connection().await?;
        if let Change::Shell(_) = self.event.change {
            // A command that runs is work, however long it takes.
            let status = Some(Activity::Running(&permission::what(self.context, self.event)).to_status());
            let body = UpdateAgent {
                status,
                busy_for: Some(COMMAND),
                ..UpdateAgent::default()
            };
            connection.run(&self.agent.actor(), body).await?;
        } else if grants.is_empty() {
            connection
                .run(&self.agent.actor(), Heartbeat { progress: true })
                .await?;
        }
        Ok(telling(&texts))
    }

    /// Locks files of one checkout.
    #[boxed]
    async fn lock(&self, root: &Path, here: &Id, paths: &[LockPath]) -> Result<Locking, CliError> {
        let connection = self.context.connection().await?;
        let mut body = AcquireLock::new(paths.to_vec());
        body.lane = self.agent.owner.lane.clone();
        // A hook must not wait in the queue: the program would end it, and the agent can do other work.
        (body.ttl, body.wait, body.checkout) = (Some(TTL), Some(0), Some(here.clone()));
        let actor = self.agent.actor();
        let (outcome, holders) = match connection.run(&actor, body.clone()).await {
            // The second request ends sessions of dead processes first.
            Ok(Acquire::Contended { conflicts }) => (connection.acquire(&actor, body).await?, conflicts),
            Err(Error::Refused {
                policy: "lock_upgrade",
                reason,
            }) => {
                let reason = format!("You share the lock on this file with others: {reason}");
                return Ok(Locking::Refused(reason, paths.to_vec()));
            }
            outcome => (outcome?, Vec::new()),
        };
        match outcome {
            Acquire::Granted(grant) => {
                let mut texts = self.taken_over(&holders).await?;
                let changed = self.touch(root, here, paths, EDITING);
                texts.extend(changed.into_iter().map(|path| foreign_change(&self.shown(root, path))));
                // An agent edits a file many times, and hears of the others once.
                if !grant.reacquired {
                    texts.extend(self.meetings(root, here, paths).await?);
                }
                Ok(Locking::Granted(grant, texts))
            }
            Acquire::Contended { conflicts } => {
                let mut held: Vec<LockPath> = conflicts.iter().map(|conflict| conflict.path.clone()).collect();
                held.dedup();
                Ok(Locking::Refused(self.describe(&conflicts).await?, held))
            }
            outcome => Err(CliError::internal(
                "a lock of a hook",
                format!("it cannot wait: {outcome:?}"),
            )),
        }
    }

    /// Releases what this event has locked, because the rest of it was refused.
    async fn give_back(&self, grants: Vec<Grant>) -> Result<(), CliError> {
        // Files that the agent held before the event stay locked.
        for Grant { number, .. } in grants.into_iter().filter(|grant| !grant.reacquired) {
            let body = ReleaseLock {
                number,
                paths: Vec::new(),
            };
            match self.context.connection().await?.run(&self.agent.actor(), body).await {
                Ok(_) | Err(Error::Stale { noun: Noun::Lock, .. }) => {}
                Err(error) => return Err(error.into()),
            }
        }
        Ok(())
    }

    /// Notes that the agent has changed files, or will do so within `ahead` milliseconds. Returns those that something else
    /// has changed since the agent did.
    pub(super) fn touch<'a>(&self, root: &Path, checkout: &Id, paths: &'a [LockPath], ahead: u64) -> Vec<&'a LockPath> {
        let (at, is_edit) = (now() + ahead, self.event.change.is_edit());
        let touch = |path: &'a LockPath| {
            let seen = changed_at(root, path).unwrap_or_default();
            let edited = if is_edit { at } else { 0 };
            (
                path,
                Touch {
                    by: self.agent.name.clone(),
                    at,
                    edited,
                    seen,
                },
            )
        };
        let touches: Vec<_> = paths.iter().map(touch).collect();
        self.memory.change(|known| {
            let is_changed = |(path, touch): (&'a LockPath, Touch)| {
                let seen = touch.seen;
                let last = known.files.insert(place(checkout, path), touch)?;
                (seen > last.edited.max(last.seen)).then_some(path)
            };
            let changed = touches.into_iter().filter_map(is_changed).collect();
            let recent = now().saturating_sub(TTL);
            known.files.retain(|_, touch| touch.at > recent);
            changed
        })
    }

    /// Refuses a change, and remembers the files until they are free.
    fn refuse(&self, here: &Id, held: &[LockPath], reason: &str) -> Reply {
        self.memory
            .change(|known| known.wanted.extend(held.iter().map(|path| place(here, path))));
        let words: Vec<String> = held.iter().map(|path| quoted(path.as_str())).collect();
        Reply::BlockTool(format!(
            "{reason} Nothing was changed. Work on something else, and you'll be notified when it's free. To wait for it: \
             agentcoord locks wait {} --wait 10m",
            words.join(" ")
        ))
    }

    /// Names the holder of each file, its reason, and when the lock ends.
    async fn describe(&self, conflicts: &[Conflict]) -> Result<String, CliError> {
        let agents = self.context.store().await?.agents().list(false).await?;
        let sentence = |conflict: &Conflict| {
            let work = agents
                .iter()
                .find(|agent| agent.key == conflict.agent)
                .and_then(|agent| agent.working_on.clone());
            let why = conflict
                .intent
                .clone()
                .or(work)
                .map(|why| format!(" ({})", excerpt(&why)))
                .unwrap_or_default();
            let Conflict { path, name, .. } = conflict;
            if conflict.waiting {
                return format!("{name}{why} waits for {path} and comes first.");
            }
            let until = conflict
                .deadline_at
                .map(|at| format!("; the lock expires {} unless renewed", Stamp(at).ahead()));
            format!("{path} is locked by {name}{why}{}.", until.unwrap_or_default())
        };
        Ok(conflicts.iter().map(sentence).collect::<Vec<_>>().join(" "))
    }

    /// Returns a warning for each former holder that has ended with its process.
    async fn taken_over(&self, holders: &[Conflict]) -> Result<Vec<String>, CliError> {
        let mut texts = Vec::new();
        for Conflict { path, name, .. } in holders.iter().filter(|holder| !holder.waiting) {
            let is_live = self
                .context
                .store()
                .await?
                .agent(name)
                .await
                .is_ok_and(|agent| agent.is_live);
            if !is_live {
                texts.push(format!(
                    "{path} is yours now: its former holder {name} has ended without finishing. Its unfinished changes may \
                     be in the file; look at them first (git diff)."
                ));
            }
        }
        Ok(texts)
    }

    /// Tells this agent and the others about files that are being changed in several checkouts, unless a merge can be tried:
    /// then only a conflict counts.
    async fn meetings(&self, root: &Path, here: &Id, paths: &[LockPath]) -> Result<Vec<String>, CliError> {
        let store = self.context.store().await?;
        let (own, mut texts) = (self.agent.path(&store).await?, Vec::new());
        // Git is asked only when another checkout has the file.
        let can_merge = LazyCell::new(|| trial_merge::is_possible(root));
        for path in paths {
            let around = store.locks().around(path).await?;
            let holders = around.into_iter().flat_map(|(_, state)| state.holders);
            for lock in holders.filter(|lock| is_elsewhere(lock, here) && !is_in_owner_chain(lock, &own)) {
                if *can_merge && self.meets(root, path, &lock)? {
                    continue;
                }
                let meet = |name: &str| {
                    format!("{path} is also being changed by {name} in another checkout; both changes meet in a merge.")
                };
                texts.push(meet(&lock.name));
                let key = format!("merge {} {} {path}", self.agent.owner.session, lock.session);
                self.tell(&lock.name, meet(&self.agent.name), &key, ThreadPriority::Normal)
                    .await?;
            }
        }
        Ok(texts)
    }

    /// Returns why a command may not change a whole checkout: others hold files in it.
    ///
    /// Unlike an edit, it would also destroy the changes of related agents: those of its subagents, or of the agent above
    /// it.
    async fn sweeps(&self) -> Result<Option<String>, CliError> {
        for (root, changes) in &self.area.checkouts {
            let Some(command) = changes.sweeps.first() else {
                continue;
            };
            let (there, store) = (self.checkout(root)?, self.context.store().await?);
            let held = held_by_others(&store, &self.agent.path(&store).await?, &there).await?;
            if held.is_empty() {
                continue;
            }
            let more = if held.len() > SHOWN {
                format!(" and {} more", held.len() - SHOWN)
            } else {
                String::new()
            };
            let shown = held.iter().take(SHOWN).cloned().collect::<Vec<_>>().join(", ");
            let advice = if self.only_warns() {
                ""
            } else {
                " It was not run. Name single files, or use a worktree of your own: git worktree add"
            };
            return Ok(Some(format!(
                "`{command}` concerns a whole checkout in which other agents are editing files: {shown}{more}.{advice}"
            )));
        }
        Ok(None)
    }
}

/// Returns the files that other owners hold in a checkout, with their names. A lock that an agent has taken itself also holds
/// for the agents below it.
async fn held_by_others(store: &Store, own: &str, checkout: &Id) -> Result<Vec<String>, CliError> {
    let is_in_danger = |lock: &Lock| {
        let is_explicit_above = lock.checkout.is_none() && own.starts_with(&lock.owner);
        lock.owner != own && !is_explicit_above && !is_elsewhere(lock, checkout)
    };
    let mut held = Vec::new();
    for (path, state) in store.locks().list().await? {
        // A name such as `@git/index` stands for no file.
        if !path.as_str().starts_with('@') {
            let holders = state.holders.iter().filter(|lock| is_in_danger(lock));
            held.extend(holders.map(|lock| format!("{path} ({})", lock.name)));
        }
    }
    Ok(held)
}
