//! The leader's role in failover: it keeps the replica up to date, refills an incomplete one, resolves the in-doubt
//! requests of dead processes, and fails back to Redis.

use std::time::Duration;

use agentcoord_core::engine::EngineKind;
use agentcoord_core::replica::Gap;
use agentcoord_core::{Result, boxed};

use super::SAFETY;
use crate::connection::{Connection, settle_all_in_doubt};
use crate::failover::failback::timing::{FailbackTimer, probe_interval};
use crate::failover::{replicate, resync};
use crate::host::on_own_thread;
use crate::mode;

/// The delay after a failed attempt to update the replica.
const RETRY: Duration = Duration::from_millis(200);

/// Runs the failover checks for as long as it's polled.
#[boxed]
pub(crate) async fn run(link: &Connection) {
    let mut switches = link.engine().switches();
    let mut timer = FailbackTimer::default();
    loop {
        let pause = check(link, &mut timer).await.unwrap_or_else(|error| {
            tracing::debug!(%error, "failover housekeeping failed");
            SAFETY
        });
        tokio::select! {
            // The backend has changed, so there's different work to do.
            _ = switches.changed() => {}
            () = tokio::time::sleep(pause) => {}
        }
    }
}

/// Does any work that's due and returns the delay until the next check.
async fn check(link: &Connection, timer: &mut FailbackTimer) -> Result<Duration> {
    let host = link.host();
    // If a process died between writing the row and the word, the others still follow the word. Only the row reveals
    // it.
    mode::selected(host).await?;
    if link.opened().await?.serving.engine == EngineKind::Redis {
        resync::resync(host).await?;
        settle_all_in_doubt(link).await?;
        return Ok(SAFETY);
    }
    if timer.is_due(host).await? {
        link.fail_back().await.inspect_err(|_| timer.has_failed())?;
        timer.has_failed_back(host);
    }
    Ok(probe_interval(host.config().return_after))
}

/// Keeps the replica up to date for as long as it is polled.
#[boxed]
pub(super) async fn replicate(link: &Connection) {
    let mut switches = link.engine().switches();
    loop {
        let followed = tokio::select! {
            followed = follow(link) => followed,
            _ = switches.changed() => continue,
        };
        match followed {
            // There's nothing to follow, because SQLite is active or this host may not take over. The timeout covers a
            // missed switch notification.
            Ok(()) => drop(tokio::time::timeout(SAFETY, switches.changed()).await),
            Err(error) => {
                tracing::debug!(%error, "could not update the replica");
                if let Some(gap) = Gap::behind(&error) {
                    let host = link.host().clone();
                    if let Err(error) = on_own_thread(move || async move { mode::lacks(&host, gap).await }).await {
                        tracing::debug!(%error, "could not mark the replica as incomplete");
                    }
                }
                tokio::time::sleep(RETRY).await;
            }
        }
    }
}

async fn follow(link: &Connection) -> Result<()> {
    let opened = link.opened().await?;
    let Some(redis) = opened.journaled() else { return Ok(()) };
    replicate::follow(link.host(), redis, || link.has_moved_on(&opened)).await
}
