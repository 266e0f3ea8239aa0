//! Starts new epochs, on request or after data loss, and records them in the audit log. This covers recreating a
//! workspace whose database was lost, sharing a workspace with other hosts, and Redis restarts.

use std::time::Duration;

use agentcoord_core::audit::AppendAudit;
use agentcoord_core::ids::{Id, RequestNo};
use agentcoord_core::mode::Goal;
use agentcoord_core::{Error, Result, boxed, limits};
use agentcoord_fs::ModeRow;

use super::notifications::Notifications;
use super::{ActiveEngine, Opened};
use crate::backend::audit_entry::Entry;
use crate::backend::failover::mode;

/// Recreates the workspace in an epoch higher than any earlier one. If Redis was last active, its data is reused.
///
/// # Errors
/// `Refused` if nothing was lost. `Unavailable` if Redis was last active and is unreachable.
#[boxed]
pub(crate) async fn recover(engine: &ActiveEngine, by: &str) -> Result<()> {
    let lock = engine.host().lock_mode().await?;
    if lock.publish()?.is_some() {
        return Err(Error::Refused {
            policy: "nothing_lost",
            reason: "this workspace's database exists, so there is nothing to recover".to_owned(),
        });
    }

    let row = mode::reach_goal_locked(engine.host(), &lock, Goal::Recover).await?;
    // Opening the backend may need the lock too.
    drop(lock);
    let opened = engine.open(&Notifications::default()).await?;

    let reason = "the database was lost, with all data that was only there";
    let entry = Entry::restart(by, row.epoch, reason);
    log_epoch(&opened, Id::random(), entry, None).await
}

/// Opens the Redis workspace to other hosts.
///
/// # Errors
/// `Refused` if SQLite is active. `Unavailable` if Redis doesn't respond or doesn't have the workspace.
#[boxed]
pub(crate) async fn share(engine: &ActiveEngine, by: &str) -> Result<()> {
    let row = mode::reach_goal(engine.host(), Goal::Share).await?;
    let opened = engine.open(&Notifications::default()).await?;

    let reason = "opened for other hosts, without fallback";
    let entry = Entry::sharing(by, row.epoch, reason);
    log_epoch(&opened, Id::random(), entry, None).await
}

impl Opened {
    /// Records a new Redis epoch in the audit log. A failure is only logged.
    ///
    /// Every host that enters the epoch does this as the same client, named after the instance. That way the log gets
    /// exactly one entry, even if the first host dies before writing it.
    pub(super) async fn log_restart(&self, before: &ModeRow, after: &ModeRow, has_found_loss: bool) {
        // The backend forgets requests after a while, and a host may come back later than that.
        if mode::epoch_age(after.epoch) >= Duration::from_millis(limits::REPLAY_TTL) {
            return;
        }
        let Some(instance) = after.instance.as_ref().and_then(|id| id.parse().ok()) else {
            return;
        };

        let reason = if before.instance != after.instance {
            "Redis came back without the data of this workspace; all earlier data is lost"
        } else if before.run_id != after.run_id {
            "Redis was restarted or replaced; depending on its settings, the last changes may be lost"
        } else {
            "Redis has lost changes that it had acknowledged"
        };
        let entry = Entry::restart("system", after.epoch, reason);

        // A restart alone may well have lost nothing.
        let is_certain = has_found_loss || before.instance != after.instance;
        match log_epoch(self, instance, entry, is_certain.then_some(reason)).await {
            // `Refused` means that another host has already written the entry.
            Ok(()) | Err(Error::Refused { .. }) => {}
            Err(error) => tracing::warn!(%error, "could not record the Redis restart in the audit log"),
        }
    }
}

/// Writes an audit entry about a new epoch. Each client can write one per epoch.
async fn log_epoch(opened: &Opened, client: Id, entry: Entry, loss: Option<&str>) -> Result<()> {
    let body = AppendAudit {
        entry: entry.encode()?,
        loss: loss.map(str::to_owned),
    };
    opened.run_once(client, RequestNo(opened.epoch.0), body).await
}
