//! The leader's role in failover: it keeps the replica up to date, refills an incomplete one, resolves the in-doubt
//! requests of dead processes, and fails back to Redis.

use std::time::Duration;

use agentcoord_core::engine::EngineKind;
use agentcoord_core::mode::ModeEngine;
use agentcoord_core::replica::Gap;
use agentcoord_core::{Result, boxed};

use super::CHECK_INTERVAL;
use crate::backend::connection::{Connection, resolve_all_in_doubt};
use crate::backend::failover::failback::timing::{FailbackTimer, probe_interval};
use crate::backend::failover::mode::{self, Located};
use crate::backend::failover::{replicate, resync};
use crate::backend::host::run_on_own_thread;

/// The delay after a failed attempt to update the replica.
const REPLICA_RETRY_DELAY: Duration = Duration::from_millis(200);

/// Runs the failover checks for as long as it's polled.
#[boxed]
pub(crate) async fn run(connection: &Connection) {
    let mut switches = connection.engine().watch_switches();
    let mut timer = FailbackTimer::default();

    loop {
        let pause = check(connection, &mut timer).await.unwrap_or_else(|error| {
            tracing::debug!(%error, "failover housekeeping failed");
            CHECK_INTERVAL
        });
        tokio::select! {
            // The backend has changed, so there's different work to do.
            _ = switches.changed() => {}
            () = tokio::time::sleep(pause) => {}
        }
    }
}

/// Does any work that's due and returns the delay until the next check.
async fn check(connection: &Connection, timer: &mut FailbackTimer) -> Result<Duration> {
    let host = connection.host();

    // If a process died between writing the row and the word, the others still follow the word. Only the row reveals
    // it.
    if let Located::Active(row) = mode::locate(host).await?
        && row.engine == ModeEngine::Redis
        && !row.right_to_take_over
    {
        // A shared server has no fallback, and this would only use up one of its connections.
        return Ok(CHECK_INTERVAL);
    }

    if connection.opened().await?.serving.engine == EngineKind::Redis {
        resync::resync(host).await?;
        resolve_all_in_doubt(connection).await?;
        return Ok(CHECK_INTERVAL);
    }

    if timer.is_due(host).await? {
        connection
            .fail_back()
            .await
            .inspect_err(|error| timer.record_failure(error))?;
        timer.record_failback(host);
    }
    Ok(probe_interval(host.config().return_after))
}

/// Keeps the replica up to date for as long as it is polled.
#[boxed]
pub(super) async fn replicate(connection: &Connection) {
    let mut switches = connection.engine().watch_switches();

    loop {
        let outcome = tokio::select! {
            outcome = follow_log(connection) => outcome,
            _ = switches.changed() => continue,
        };

        match outcome {
            // There's nothing to follow, because SQLite is active or this host may not take over. The timeout covers a
            // missed switch notification.
            Ok(()) => drop(tokio::time::timeout(CHECK_INTERVAL, switches.changed()).await),
            Err(error) => {
                tracing::debug!(%error, "could not update the replica");
                if let Some(gap) = Gap::from_error(&error) {
                    mark_incomplete(connection, gap).await;
                }
                tokio::time::sleep(REPLICA_RETRY_DELAY).await;
            }
        }
    }
}

async fn mark_incomplete(connection: &Connection, gap: Gap) {
    let host = connection.host().clone();
    let outcome = run_on_own_thread(move || async move { mode::mark_replica_incomplete(&host, gap).await }).await;

    if let Err(error) = outcome {
        tracing::debug!(%error, "could not mark the replica as incomplete");
    }
}

async fn follow_log(connection: &Connection) -> Result<()> {
    // Don't connect just to find out that there's no replica.
    let row = connection.host().namespace().mode_row()?;
    if !row.is_some_and(|row| row.is_journaled()) {
        return Ok(());
    }

    let opened = connection.opened().await?;
    let Some(redis) = opened.journaled() else { return Ok(()) };
    replicate::follow(connection.host(), redis, || connection.is_outdated(&opened)).await
}
