//! Converts a workspace from an earlier release's format on request, which is the only way to convert a shared one.

use std::time::Duration;

use agentcoord_core::formats::{EARLIER_PROCESSES, processes};
use agentcoord_core::{Error, Result, boxed};
use agentcoord_fs::ModeEngine;
use agentcoord_fs::sessions::LeaderLock;
use agentcoord_fs::upgrade::has_left_redis_to_convert;

use super::Connection;
use crate::backend::config::{BackendChoice, Config};
use crate::backend::engine::ProcessLifetime;
use crate::backend::host::{Host, SHARED_OWNER, upgrade};

/// How often to check whether the earlier release's processes have stopped.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// What to do while an earlier release's processes are using the workspace.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OnEarlierProcesses {
    /// Fail, and name them.
    Fail,
    /// Name them in a warning, and wait until they've stopped.
    Wait,
}

/// The result of [`Connection::upgrade`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Upgraded {
    /// Whether the workspace was in an earlier format.
    pub has_converted: bool,
    /// How many of the oldest events were deleted, because a shared server had no room for them.
    pub dropped_events: u64,
}

#[doc(hidden)]
impl Connection {
    /// Converts a workspace to today's format, unless it's up to date. The earlier release can't use it afterwards.
    ///
    /// # Errors
    /// `Refused` if Redis has no room, or if the earlier release's processes are running and `on_processes` says to
    /// fail. Otherwise the same as [`Connection::open`].
    #[boxed]
    pub async fn upgrade(config: Config, on_processes: OnEarlierProcesses) -> Result<Upgraded> {
        let mut wait = Wait {
            on_processes,
            has_warned: false,
        };

        // This converts a workspace that isn't shared.
        let connection = loop {
            match Self::unopened(config.clone(), ProcessLifetime::OneShot) {
                Ok(connection) => break connection,
                Err(error) => wait.pause_or_fail(error).await?,
            }
        };

        let upgraded = convert_shared(connection.host(), &mut wait).await?.unwrap_or(Upgraded {
            has_converted: connection.host().has_converted(),
            dropped_events: 0,
        });

        connection.ready().await?;
        if let Err(error) = connection.finish_upgrade().await {
            tracing::warn!(%error, "could not move the workspace back to Redis, so it's staying on SQLite for now");
        }
        Ok(upgraded)
    }

    /// Moves a workspace back to Redis if it only left in order to be converted. Opening it does that too, unless it's
    /// too large for a command to copy.
    ///
    /// # Errors
    /// `Unavailable` if the failback fails, in which case SQLite stays active.
    #[boxed]
    pub async fn finish_upgrade(&self) -> Result<()> {
        let host = self.host();
        let is_due = || {
            let row = host.namespace().mode_row()?;
            let has_left = row.is_some_and(|row| has_left_redis_to_convert(&row));
            Ok::<_, Error>(has_left && host.backend_choice() == BackendChoice::Fallback)
        };

        // If there's a leader, it handles the failback.
        if is_due()?
            && let Some(_leadership) = LeaderLock::try_take(host.namespace())
            && is_due()?
        {
            self.fail_back().await?;
        }
        Ok(())
    }
}

/// Converts the workspace if it's on a shared server. Returns `None` if it isn't, or needs no conversion.
async fn convert_shared(host: &Host, wait: &mut Wait) -> Result<Option<Upgraded>> {
    let is_in_redis = match host.namespace().peek_mode_row()? {
        Some(row) => row.engine == ModeEngine::Redis && !row.is_journaled(),
        None => host.backend_choice() != BackendChoice::Sqlite,
    };
    if !is_in_redis {
        return Ok(None);
    }

    let mut has_checked_room = false;
    loop {
        let meta = upgrade::find_unconverted(host).await?;
        let Some(meta) = meta.filter(|meta| meta.owner == SHARED_OWNER) else {
            return Ok(None);
        };

        // Nobody should stop their service for a conversion that won't fit.
        if !std::mem::replace(&mut has_checked_room, true) {
            upgrade::check_room(host, &meta).await?;
        }
        match processes::ensure_none(&upgrade::list_running(host, &meta).await?) {
            Ok(()) => break,
            Err(error) => wait.pause_or_fail(error).await?,
        }
    }

    Ok(upgrade::convert_redis(host).await?.map(|upgraded| Upgraded {
        has_converted: true,
        dropped_events: upgraded.dropped_events as u64,
    }))
}

/// A wait for the earlier release's processes to stop.
struct Wait {
    on_processes: OnEarlierProcesses,
    has_warned: bool,
}

impl Wait {
    /// Waits until it's time to look again, or returns `error` if it's not one to wait for.
    async fn pause_or_fail(&mut self, error: Error) -> Result<()> {
        let is_in_use = matches!(
            error,
            Error::Refused {
                policy: EARLIER_PROCESSES,
                ..
            }
        );
        if !is_in_use || self.on_processes == OnEarlierProcesses::Fail {
            return Err(error);
        }

        if !std::mem::replace(&mut self.has_warned, true) {
            tracing::warn!("waiting, because {error}");
        }
        tokio::time::sleep(POLL_INTERVAL).await;
        Ok(())
    }
}
