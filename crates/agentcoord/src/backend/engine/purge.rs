//! Deletes a namespace and all its data, under the mode lock: first the keys in Redis, then the directory. If a purge
//! is interrupted, the next one completes it. This module also deletes the copy left behind by a conversion from an
//! older format.

use std::fmt;
use std::path::PathBuf;

use agentcoord_core::engine::EngineKind;
use agentcoord_core::mode::Goal;
use agentcoord_core::record::Counts;
use agentcoord_core::{Error, Result, boxed};
use agentcoord_fs::{ModeEngine, ModeLock, ModeRow, Phase, StateDir};
use agentcoord_redis::{Deadlines, Meta, RetireOutcome, ServerInfo, upgrade};
use agentcoord_system::files::MOVES_WHILE_OPEN;

use super::notifications::Notifications;
use super::switch::ensure_no_live_sessions;
use super::{ActiveEngine, ProcessLifetime};
use crate::backend::config::{BackendChoice, Config};
use crate::backend::failover::mode;
use crate::backend::host::{Host, servers};

/// How many times to try closing a Redis namespace while other processes are writing to it.
const MAX_CLOSE_ATTEMPTS: usize = 16;

/// A namespace that can be deleted.
pub struct Purge {
    engine: ActiveEngine,
}

impl fmt::Debug for Purge {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Purge")
            .field("config", self.engine.host().config())
            .finish_non_exhaustive()
    }
}

/// The contents of a namespace, to show before deleting it.
#[derive(Clone, Debug)]
pub struct Extent {
    /// Its active backend.
    pub engine: EngineKind,
    /// The Redis URL without secrets, if Redis is active.
    pub redis: Option<String>,
    /// Counts of its records.
    pub counts: Counts,
    /// Its directory.
    pub directory: PathBuf,
}

/// The result of a purge.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Purged {
    /// The name of the deleted namespace.
    pub namespace: String,
    /// The number of keys deleted from Redis.
    pub keys: u64,
    /// The Redis URL without secrets, if any keys were deleted there.
    pub redis: Option<String>,
    /// The directory that was deleted.
    pub directory: PathBuf,
}

impl Purge {
    /// Selects the namespace that `config` names, without creating or changing anything.
    ///
    /// # Errors
    /// `Invalid` if `config` doesn't name a namespace, or names one that isn't in the state directory.
    pub fn of(config: Config) -> Result<Self> {
        let existing = StateDir::open(&config.state_dir)?.namespaces()?;
        let requested = config.namespace.as_deref().unwrap_or_default();

        if !existing.iter().any(|name| name == requested) {
            let available = if existing.is_empty() {
                "none".to_owned()
            } else {
                existing.join(", ")
            };
            let allowed = format!("an existing namespace (available: {available})");
            return Err(Error::invalid("namespace", requested, allowed));
        }

        // The namespace is deleted no matter which backend is active.
        let config = Config {
            backend: BackendChoice::Fallback,
            ..config
        };
        Ok(Self {
            engine: ActiveEngine::new(config, ProcessLifetime::OneShot)?,
        })
    }

    /// Returns what would be deleted.
    ///
    /// # Errors
    /// `Unavailable` if the backend is unreachable.
    pub async fn extent(&self) -> Result<Extent> {
        let opened = self.engine.open(&Notifications::default()).await?;
        let (counts, _) = opened.store.now().await?;

        let engine = opened.serving.engine;
        let redis = (engine == EngineKind::Redis).then(|| self.engine.host().redacted_url());
        Ok(Extent {
            engine,
            redis,
            counts,
            directory: self.engine.host().namespace().directory().to_owned(),
        })
    }

    /// Deletes the namespace's directory and all its keys in Redis, including any copy left there by a switch to
    /// SQLite. If a purge is interrupted, neither backend is active until the next purge completes it.
    ///
    /// # Errors
    /// `Refused` if any session is live or a backend switch is in progress. `Unavailable` if Redis is needed but
    /// unreachable.
    pub async fn run(self) -> Result<Purged> {
        // If Redis was restarted, this begins a new epoch. A failure is safe to ignore, because the purge will either
        // report it or complete an interrupted purge.
        drop(self.engine.open(&Notifications::default()).await);

        let purged = self.delete().await?;
        if !MOVES_WHILE_OPEN {
            // On Windows, the directory can only be removed once this process has closed its files.
            drop(self);
            agentcoord_fs::purge_closed(&purged.directory)?;
        }
        Ok(purged)
    }

    #[boxed]
    async fn delete(&self) -> Result<Purged> {
        let host = self.engine.host();
        let lock = host.lock_mode().await?;
        let row = match lock.publish()? {
            Some(_) => Some(mode::reach_goal_locked(host, &lock, Goal::Serve).await?),
            None => None,
        };

        let is_sqlite_active = row.as_ref().is_some_and(|row| row.engine == ModeEngine::Sqlite);
        let keys = match &row {
            Some(row) => {
                // With Redis, the script that closes the namespace checks for live sessions.
                if is_sqlite_active {
                    ensure_no_live_sessions(&self.engine, row).await?;
                }
                // Redis goes first, because the next purge needs the directory to find an interrupted one.
                self.purge_redis(&lock, row).await?
            }
            None => 0,
        };

        let namespace = host.namespace();
        // Where the directory can't be moved while its files are open, `run` removes it afterwards.
        if MOVES_WHILE_OPEN {
            agentcoord_fs::purge(&lock, is_sqlite_active)?;
        }
        Ok(Purged {
            namespace: namespace.name().to_owned(),
            keys,
            redis: (keys > 0).then(|| host.redacted_url()),
            directory: namespace.directory().to_owned(),
        })
    }

    /// Deletes the namespace's keys from Redis and returns how many there were.
    async fn purge_redis(&self, lock: &ModeLock, row: &ModeRow) -> Result<u64> {
        let host = self.engine.host();
        let was_never_in_redis = row.instance.is_none();
        if was_never_in_redis && host.url().is_err() {
            return Ok(0);
        }

        let server = match host.probe_primary().await {
            Ok(server) => server,
            Err(_) if was_never_in_redis => return Ok(0),
            Err(error) => {
                let reason = format!("could not delete this namespace's keys, because Redis is unreachable ({error})");
                return Err(Error::Unavailable {
                    reason,
                    source: Some(error.into()),
                });
            }
        };

        if let Some(meta) = &server.meta
            && is_own_namespace(host, row, meta)
        {
            return self.delete_keys(lock, row, meta).await;
        }
        if is_absence_expected(row, &server) {
            return Ok(0);
        }
        Err(Error::unavailable(format!(
            "{} does not have this namespace; check the Redis URL",
            host.redacted_url()
        )))
    }

    /// Closes the namespace in Redis and deletes its keys. Returns how many there were.
    async fn delete_keys(&self, lock: &ModeLock, row: &ModeRow, meta: &Meta) -> Result<u64> {
        let host = self.engine.host();
        let deleted_on_close = self.close_namespace(row, meta).await?;

        // SQLite mustn't take over on this host and restore what's being deleted from Redis.
        mode::reach_goal_locked(host, lock, Goal::Retire).await?;

        let url = host.url()?;
        let name = host.namespace().name();
        let deleted_later = agentcoord_redis::purge_namespace(&url, name, &meta.instance, Deadlines::default()).await?;
        Ok(deleted_on_close + deleted_later)
    }

    /// Permanently closes the namespace in Redis, unless it has live sessions. Returns the number of keys deleted.
    async fn close_namespace(&self, row: &ModeRow, meta: &Meta) -> Result<u64> {
        let host = self.engine.host();
        let name = host.namespace().name();
        // While SQLite is active, Redis only has a copy, whose sessions don't count.
        let is_copy = row.engine != ModeEngine::Redis;

        for _ in 0..MAX_CLOSE_ATTEMPTS {
            match agentcoord_redis::retire_namespace(&host.url()?, name, meta, is_copy, Deadlines::default()).await? {
                RetireOutcome::Closed(deleted) => return Ok(deleted),
                // Expired sessions don't count.
                RetireOutcome::HasSessions(_) => ensure_no_live_sessions(&self.engine, row).await?,
                RetireOutcome::Changed => {}
            }
        }

        Err(Error::unavailable(
            "other processes keep writing to this namespace; try again later",
        ))
    }
}

/// Returns whether the namespace in Redis is this workspace, or a copy that this host left there.
fn is_own_namespace(host: &Host, row: &ModeRow, meta: &Meta) -> bool {
    if row.instance.as_ref() == Some(&meta.instance) {
        return true;
    }

    let host_id = host.state_dir().host_id().to_string();
    row.engine != ModeEngine::Redis && meta.owner == host_id
}

/// Given a server that doesn't have this workspace, returns whether that simply leaves nothing to delete. If not, the
/// URL may name the wrong server.
fn is_absence_expected(row: &ModeRow, server: &ServerInfo) -> bool {
    // SQLite has the workspace, so Redis needn't have a copy.
    if row.engine != ModeEngine::Redis {
        return true;
    }
    // Redis should have the workspace, but has an unrelated namespace with the same name.
    if server.meta.is_some() {
        return false;
    }

    // If it's still the same server, an interrupted purge has already deleted the keys. A shared workspace's directory
    // only ever goes with one server, so its URL can't be the wrong one.
    let is_same_run = row.run_id.as_ref() == Some(&server.run_id);
    is_same_run || servers::is_shared(row)
}

/// Deletes the copies left behind by an upgrade or by data loss in Redis. Returns whether there were any.
///
/// # Errors
/// `Unavailable` on failure, in which case some of the data may remain.
#[boxed]
pub(crate) async fn delete_old_copies(host: &Host) -> Result<bool> {
    let namespace = host.namespace();
    let lock = host.lock_mode().await?;
    let row = lock.publish()?;

    let mut has_deleted = agentcoord_fs::upgrade::delete_backups(namespace)?;
    if row.is_some_and(|row| row.engine == ModeEngine::Redis && row.phase == Phase::Serving) {
        has_deleted |= upgrade::delete_leftovers(&host.url()?, namespace.name(), host.deadlines()).await?;
    }
    Ok(has_deleted)
}
