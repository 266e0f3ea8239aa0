//! After a tool has run: extends the agent's locks, and finds out which held files have changed.

use std::path::Path;

use agentcoord::core::agent::{Heartbeat, UpdateAgent};
use agentcoord::core::board::ThreadPriority;
use agentcoord::core::lock::{Lock, LockPath, ReleaseLock, RenewLock};
use agentcoord::core::store::Backend;
use agentcoord::{Error, Noun, Store};
use agentcoord_caller::is_in_owner_chain;
use agentcoord_hooks::integrations::Reply;

use super::before::TTL;
use super::change::{Change, Shell};
use super::files::{changed_at, removed_at};
use super::memory::now;
use super::scene::{Scene, foreign_change, place, telling};
use super::turn;
use crate::error::CliError;
use crate::output::Stamp;

/// Locks are renewed when they have lost more than this of their time. Most calls follow within seconds, and need no
/// write.
const STALE: u64 = 60_000;

impl Scene<'_> {
    /// Extends the agent's locks after an action, and reports which held files have changed meanwhile.
    ///
    /// # Errors
    /// When the engine cannot be reached.
    pub(super) async fn after(&self) -> Result<Reply, CliError> {
        let store = self.context.store().await?;
        let locks = self.agent.locks(&store).await?;
        self.renew(&locks).await?;
        for (root, changes) in &self.area.checkouts {
            let paths: Vec<LockPath> = changes.paths.iter().cloned().collect();
            self.touch(root, &self.checkout(root)?, &paths, 0);
            self.try_merges(root, &changes.paths);
        }
        let since = self.looked_at(now());
        if let (Change::Shell(Shell { command, .. }), Some(since)) = (&self.event.change, since) {
            self.note_git_state(command, &self.event.directory(), since);
        }
        turn::end(self.context.settings(), self.event);
        let mut texts = match since {
            Some(since) => self.changed(&store, since).await?,
            None => Vec::new(),
        };
        // After the look at the agent's own commands.
        texts.extend(self.changed_by_others(&locks)?);
        texts.extend(self.freed().await?);
        texts.extend(self.messages(true).await?);
        Ok(telling(&texts))
    }

    /// Extends the locks that hooks have taken for the agent. A directory is locked only while a command changes it.
    async fn renew(&self, locks: &[Lock]) -> Result<(), CliError> {
        let (connection, actor) = (self.context.connection().await?, self.agent.actor());
        let (fresh, mut is_renewed) = (Stamp::now().0 + TTL - STALE, false);
        // A lock that the agent has taken itself has no checkout. It lasts as long as the agent has asked for.
        for lock in locks.iter().filter(|lock| lock.checkout.is_some()) {
            let number = lock.number;
            let (directories, files): (Vec<LockPath>, Vec<LockPath>) =
                lock.paths.iter().cloned().partition(LockPath::is_subtree);
            let is_old = lock.deadline_at.is_some_and(|at| at < fresh) && !files.is_empty();
            let change = async {
                // Without paths, the request would release the whole lock.
                if !directories.is_empty() {
                    connection
                        .run(
                            &actor,
                            ReleaseLock {
                                number,
                                paths: directories,
                            },
                        )
                        .await?;
                }
                if is_old {
                    connection.run(&actor, RenewLock { number, ttl: Some(TTL) }).await?;
                }
                Ok(())
            };
            match change.await {
                Ok(()) => is_renewed |= is_old,
                Err(Error::Stale { noun: Noun::Lock, .. }) => {}
                Err(error) => return Err(error.into()),
            }
        }
        if let Change::Shell(_) = self.event.change {
            // Programs run several tools at a time. The agent is busy until the last command has ended.
            let runs_more = self
                .memory
                .change(|known| known.calls.keys().any(|key| *key != self.event.call_key()));
            let (busy_for, status) = (!runs_more).then(|| (0, "working".to_owned())).unzip();
            connection
                .run(
                    &actor,
                    UpdateAgent {
                        busy_for,
                        status,
                        ..UpdateAgent::default()
                    },
                )
                .await?;
        } else if !is_renewed {
            connection.run(&actor, Heartbeat { progress: true }).await?;
        }
        Ok(())
    }

    /// Returns since when commands of this conversation may have changed files without a look at them; none when no command
    /// runs or has run. All changes before `now` are then looked at.
    fn looked_at(&self, now: u64) -> Option<u64> {
        let key = self.event.call_key();
        self.memory.change(|known| {
            let began = known.calls.remove(&key);
            let background = Some(known.background).filter(|since| *since > 0);
            // A command in the background has no event at its end, so each later event looks at the time since the one
            // before.
            if background.is_some() || self.area.stays {
                known.background = now;
            }
            began.into_iter().chain(background).min()
        })
    }

    /// Tells this agent and the holders about held files that have changed while its command ran, in all checkouts.
    ///
    /// A holder gets the message also when its own command ran: nothing shows which of the two commands it was.
    async fn changed(&self, store: &Store, since: u64) -> Result<Vec<String>, CliError> {
        let (checkouts, own, mut texts) = (self.checkouts()?, self.agent.path(store).await?, Vec::new());
        let here = self.checkout(&self.context.settings().root)?;
        for (path, state) in store.locks().list().await? {
            for lock in state.holders.iter().filter(|_| !path.as_str().starts_with('@')) {
                // A lock that an agent has taken itself holds in all checkouts.
                let checkout = lock.checkout.as_ref().unwrap_or(&here);
                let Some(root) = checkouts.get(checkout) else { continue };
                let place = place(checkout, &path);
                let Some((at, what)) = self.change_of(root, &path, &place, since) else {
                    continue;
                };
                if lock.owner == own {
                    self.memory.change(|known| {
                        // Its own command did it. Without this, `changed_by_others` would blame something else.
                        known.files.entry(place).and_modify(|touch| touch.seen = at);
                    });
                } else if !is_in_owner_chain(lock, &own) && !self.is_by(lock, &place, at) {
                    texts.push(self.tell_of_change(root, &path, lock, at, what).await?);
                }
            }
        }
        Ok(texts)
    }

    /// Returns when a held file has changed or was removed since a time, and which of the two.
    fn change_of(&self, root: &Path, path: &LockPath, place: &str, since: u64) -> Option<(u64, &'static str)> {
        if let Some(at) = changed_at(root, path) {
            return (at >= since).then_some((at, "changed"));
        }
        let at = removed_at(root, path).filter(|at| *at >= since)?;
        // Other changes in the directory say nothing about a file that was not there, or was removed before.
        let was_there = self.memory.touches(place).iter().any(|touch| touch.seen > 0);
        // Later changes in the directory move this time on, and would be told as more removals.
        let is_new = || {
            self.memory
                .change(|known| known.told.insert(format!("removed {place}")))
        };
        (was_there && is_new()).then_some((at, "been removed"))
    }

    /// Returns whether the last change of a file is an edit of its holder, which may edit while this agent's command
    /// runs.
    fn is_by(&self, holder: &Lock, place: &str, at: u64) -> bool {
        self.memory
            .touches(place)
            .iter()
            .any(|touch| touch.by == holder.name && touch.edited >= at)
    }

    async fn tell_of_change(
        &self,
        root: &Path,
        path: &LockPath,
        lock: &Lock,
        at: u64,
        what: &str,
    ) -> Result<String, CliError> {
        let (holder, file) = (&lock.name, root.join(path.as_str()));
        // Several agents can notice one change. Their messages are the same, so that the holder gets one.
        let key = format!("{} {}", file.display(), if what == "changed" { at } else { 0 });
        let text = format!(
            "{}, which you hold, has {what} while a shell command of another agent ran. Read it again.",
            file.display()
        );
        self.tell(holder, text, &key, ThreadPriority::High).await?;
        let shown = self.shown(root, path);
        Ok(format!(
            "{shown}, which {holder} is editing, has {what} while your command ran. If your command did it, tell {holder}."
        ))
    }

    /// Returns a sentence for each file that the agent holds and something else has changed: a person, an editor, or a command
    /// of another agent that went on in the background.
    fn changed_by_others(&self, locks: &[Lock]) -> Result<Vec<String>, CliError> {
        let touched = self.memory.change(|known| known.files.clone());
        if touched.is_empty() {
            return Ok(Vec::new());
        }
        let (checkouts, mut texts, mut held) = (self.checkouts()?, Vec::new(), Vec::new());
        for lock in locks {
            let Some((checkout, root)) = lock.checkout.as_ref().and_then(|id| checkouts.get_key_value(id)) else {
                continue;
            };
            for path in &lock.paths {
                let place = place(checkout, path);
                let Some(touch) = touched.get(&place) else { continue };
                let changed = changed_at(root, path).filter(|at| *at > touch.edited.max(touch.seen));
                texts.extend(changed.map(|_| foreign_change(&self.shown(root, path))));
                held.push((place, changed));
            }
        }
        self.memory.change(|known| {
            for (place, changed) in held {
                known.files.entry(place).and_modify(|touch| {
                    // The note lasts as long as the lock, which this event has extended.
                    touch.at = touch.at.max(now());
                    touch.seen = changed.unwrap_or(touch.seen);
                });
            }
        });
        Ok(texts)
    }
}
