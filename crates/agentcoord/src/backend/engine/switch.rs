//! Moves a workspace to another backend at a person's request.

use agentcoord_core::agent::Tick;
use agentcoord_core::engine::EngineKind;
use agentcoord_core::ids::{Id, RequestNo};
use agentcoord_core::mode::{Goal, ModeEngine, ModeRow, Phase};
use agentcoord_core::{Error, Result, boxed};

use super::ActiveEngine;
use super::notifications::Notifications;
use crate::backend::failover::mode;
use crate::backend::failover::{Switched, failback};

/// Moves the workspace and all its data to another backend. Agents can keep working if this host journals Redis's
/// replies. Otherwise, switching from Redis to SQLite requires that there are no live sessions.
///
/// If a switch is interrupted, the next one completes or undoes it.
#[boxed]
pub(crate) async fn switch_backend(engine: &ActiveEngine, to: EngineKind, by: &str) -> Result<Switched> {
    let host = engine.host();
    let lock = host.lock_mode().await?;
    let before = lock
        .publish()?
        .ok_or_else(|| Error::unavailable("no backend has been chosen yet; run any other command first"))?;
    let unchanged = |row: &ModeRow| Switched {
        from: to,
        to,
        epoch: row.epoch,
        records: 0,
    };

    if to == EngineKind::Redis {
        let row = mode::reach_goal_locked(host, &lock, Goal::Serve).await?;
        // A failback copies most of the state without the lock, so that other processes can keep working.
        drop(lock);

        return match row.engine {
            ModeEngine::Sqlite => failback::fail_back(host).await,
            ModeEngine::Redis => Ok(unchanged(&row)),
        };
    }

    if before.engine == ModeEngine::Redis && !before.is_journaled() {
        // Agents on other hosts couldn't follow the workspace to this host's SQLite database.
        ensure_no_live_sessions(engine, &before).await?;
    }

    let row = mode::reach_goal_locked(host, &lock, Goal::UseFiles(by.to_owned())).await?;
    if before.engine == ModeEngine::Sqlite && before.phase != Phase::Preparing {
        return Ok(unchanged(&row));
    }
    Ok(Switched {
        from: EngineKind::Redis,
        to,
        epoch: row.epoch,
        records: host.namespace().count_records()?,
    })
}

/// Fails if there are live sessions, which the caller's change would cut off.
#[boxed]
pub(crate) async fn ensure_no_live_sessions(engine: &ActiveEngine, row: &ModeRow) -> Result<()> {
    let opened = match row.engine {
        ModeEngine::Sqlite => engine.open_sqlite(row, &Notifications::default())?,
        ModeEngine::Redis => engine.open_redis_exactly(row, &Notifications::default()).await?,
    };

    // Expired sessions don't count, so clear them out first.
    opened.run_once(Id::random(), RequestNo(1), Tick { most: 64 }).await?;
    let (counts, _) = opened.store.now().await?;

    let sessions = match counts.sessions {
        0 => return Ok(()),
        1 => "1 live session".to_owned(),
        count => format!("{count} live sessions"),
    };
    Err(Error::Refused {
        policy: "sessions_live",
        reason: format!("this workspace has {sessions}; stop all agents first (`agentcoord status` lists them)"),
    })
}
