//! Deletes a namespace with all its data, under the mode lock: first in Redis, then the directory. The next purge
//! completes one that was interrupted. Also deletes the copy that a conversion from an earlier format has left.

use std::path::PathBuf;

use agentcoord_core::engine::EngineKind;
use agentcoord_core::mode::Goal;
use agentcoord_core::record::Counts;
use agentcoord_core::{Error, Result, boxed};
use agentcoord_fs::{ModeEngine, ModeLock, ModeRow, Phase, StateDir};
use agentcoord_redis::{Closing, Deadlines, Meta, upgrade};
use agentcoord_system::files::MOVES_WHILE_OPEN;

use super::notifications::Notifications;
use super::switch::no_session_lives;
use super::{ActiveEngine, Style};
use crate::config::{BackendChoice, Config};
use crate::host::Host;
use crate::mode;

/// Attempts to close a namespace in Redis while other processes write to it.
const TRIES: usize = 16;

/// A namespace that can be deleted.
#[derive(Debug)]
pub struct Purge {
    engine: ActiveEngine,
}

/// The content of a namespace, to be shown before it is deleted.
#[derive(Clone, Debug)]
pub struct Extent {
    /// The engine that serves it.
    pub engine: EngineKind,
    /// The Redis URL without secrets, when Redis serves.
    pub redis: Option<String>,
    /// Counts of its records.
    pub counts: Counts,
    /// Its directory.
    pub directory: PathBuf,
}

/// Result of a purge.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Purged {
    /// The name.
    pub namespace: String,
    /// Number of keys deleted in Redis.
    pub keys: u64,
    /// The Redis URL without secrets, when keys were deleted there.
    pub redis: Option<String>,
    /// The directory that was deleted.
    pub directory: PathBuf,
}

impl Purge {
    /// Selects the namespace that `config` names. Creates and changes nothing.
    ///
    /// # Errors
    /// `Invalid` when `config` names no namespace, or one that the state directory does not have.
    pub fn of(config: Config) -> Result<Self> {
        let known = StateDir::open(&config.state_dir)?.namespaces()?;
        let given = config.namespace.as_deref().unwrap_or_default();
        if !known.iter().any(|name| name == given) {
            let known = if known.is_empty() {
                "there is none".to_owned()
            } else {
                known.join(", ")
            };
            return Err(Error::invalid(
                "namespace",
                given,
                format!("one of this state directory: {known}"),
            ));
        }
        // The namespace is deleted whichever engine serves it.
        let config = Config {
            backend: BackendChoice::Fallback,
            ..config
        };
        Ok(Self {
            engine: ActiveEngine::new(config, Style::OneShot)?,
        })
    }

    /// Returns what would be deleted.
    ///
    /// # Errors
    /// `Unavailable` when the engine cannot be reached.
    pub async fn extent(&self) -> Result<Extent> {
        let opened = self.engine.open(&Notifications::default()).await?;
        let (counts, _) = opened.store.now().await?;
        let engine = opened.serving.engine;
        let redis = (engine == EngineKind::Redis).then(|| self.engine.host().shown_url());
        Ok(Extent {
            engine,
            redis,
            counts,
            directory: self.engine.host().namespace().directory().to_owned(),
        })
    }

    /// Deletes the namespace: its directory and every key in Redis, including a copy left there by a switch to files.
    /// If a purge was interrupted, no engine serves until the next purge completes it.
    ///
    /// # Errors
    /// `Refused` while a session lives, or during a switch of the engine; `Unavailable` when Redis is needed and away.
    pub async fn run(self) -> Result<Purged> {
        // If Redis was restarted, this begins a new epoch. A failure is ignored: the purge reports it, or completes an
        // interrupted one.
        drop(self.engine.open(&Notifications::default()).await);
        let purged = self.delete().await?;
        if !MOVES_WHILE_OPEN {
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
            Some(_) => Some(mode::reach_under(host, &lock, Goal::Serve).await?),
            None => None,
        };
        let on_files = row.as_ref().is_some_and(|row| row.engine == ModeEngine::Files);
        let keys = match &row {
            Some(row) => {
                // In Redis, the script that closes the namespace makes sure that no session lives in it.
                if on_files {
                    no_session_lives(&self.engine, row).await?;
                }
                // Before the directory, by which the next purge finds one that was interrupted.
                self.purge_redis(&lock, row).await?
            }
            None => 0,
        };
        let namespace = host.namespace();
        if MOVES_WHILE_OPEN {
            agentcoord_fs::purge(&lock, on_files)?;
        }
        Ok(Purged {
            namespace: namespace.name().to_owned(),
            keys,
            redis: (keys > 0).then(|| host.shown_url()),
            directory: namespace.directory().to_owned(),
        })
    }

    /// Deletes the keys of the namespace in Redis and returns their number.
    async fn purge_redis(&self, lock: &ModeLock, row: &ModeRow) -> Result<u64> {
        let host = self.engine.host();
        if row.instance.is_none() && host.url().is_err() {
            return Ok(0);
        }
        let server = match host.primary().await {
            Ok(server) => server,
            // The namespace was never in Redis.
            Err(_) if row.instance.is_none() => return Ok(0),
            Err(error) => {
                let reason =
                    format!("this namespace has keys in Redis, which must be reachable to delete them ({error})");
                return Err(Error::Unavailable {
                    reason,
                    source: Some(error.into()),
                });
            }
        };
        let serves = row.engine == ModeEngine::Redis;
        let same_run = row.run_id.as_ref() == Some(&server.run_id);
        let host_id = host.state_dir().host_id().to_string();
        match server.meta {
            Some(meta) if row.instance.as_ref() == Some(&meta.instance) || (!serves && meta.owner == host_id) => {
                let first = self.close(row, &meta, serves).await?;
                // The files of this host must not take over and restore what is deleted in Redis.
                mode::reach_under(host, lock, Goal::Retire).await?;
                let (url, name) = (host.url()?, host.namespace().name());
                Ok(first + agentcoord_redis::purge(&url, name, &meta.instance, Deadlines::default()).await?)
            }
            // Redis holds a foreign namespace, or an interrupted purge has deleted this one.
            _ if !serves => Ok(0),
            None if same_run => Ok(0),
            _ => Err(Error::unavailable(format!(
                "{} does not have this namespace: check the URL of Redis",
                host.shown_url()
            ))),
        }
    }

    /// Closes the namespace in Redis for good, unless sessions live in it. Returns the number of deleted keys.
    async fn close(&self, row: &ModeRow, meta: &Meta, serves: bool) -> Result<u64> {
        let host = self.engine.host();
        for _ in 0..TRIES {
            let (url, name) = (host.url()?, host.namespace().name());
            match agentcoord_redis::retire(&url, name, meta, !serves, Deadlines::default()).await? {
                Closing::Closed(gone) => return Ok(gone),
                // Expired sessions do not count.
                Closing::Lived(_) => no_session_lives(&self.engine, row).await?,
                Closing::Changed => {}
            }
        }
        Err(Error::unavailable(
            "other processes keep writing to this namespace; try again later",
        ))
    }
}

/// Deletes the copies that an update or a loss of Redis has left. Returns whether there was one.
///
/// # Errors
/// `Unavailable`: a part of it may be left.
#[boxed]
pub(crate) async fn forget_earlier(host: &Host) -> Result<bool> {
    let (lock, namespace) = (host.lock_mode().await?, host.namespace());
    let row = lock.publish()?;
    let mut found = agentcoord_fs::upgrade::forget_earlier(namespace)?;
    if row.is_some_and(|row| row.engine == ModeEngine::Redis && row.phase == Phase::Serving) {
        found |= upgrade::forget_earlier(&host.url()?, namespace.name(), host.deadlines()).await?;
    }
    Ok(found)
}
