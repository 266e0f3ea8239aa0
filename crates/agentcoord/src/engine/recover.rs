//! New epochs by request or by loss, with their audit entries: founding a workspace anew after its database was lost,
//! opening it for other hosts, and restarts of Redis.

use std::time::Duration;

use agentcoord_core::audit::AppendAudit;
use agentcoord_core::ids::{Id, RequestNo};
use agentcoord_core::mode::Goal;
use agentcoord_core::{Error, Result, boxed, limits};
use agentcoord_fs::ModeRow;

use super::notifications::Notifications;
use super::{ActiveEngine, Opened};
use crate::audit_entry::Entry;
use crate::mode;

/// Founds the workspace anew in an epoch above every earlier one. If Redis served last, its data are used again.
///
/// # Errors
/// `Refused` when nothing is lost; `Unavailable` when Redis served last and cannot be reached.
#[boxed]
pub(crate) async fn recover(engine: &ActiveEngine, by: &str) -> Result<()> {
    let lock = engine.host().lock_mode().await?;
    if lock.publish()?.is_some() {
        let reason = "the database of this workspace exists; there is nothing to recover".to_owned();
        return Err(Error::Refused {
            policy: "nothing_lost",
            reason,
        });
    }
    let row = mode::reach_under(engine.host(), &lock, Goal::Recover).await?;
    // Opening the engine may need the lock itself.
    drop(lock);
    let opened = engine.open(&Notifications::default()).await?;
    let reason = "the database was lost, with all data that was only there";
    log(
        &opened,
        Id::random(),
        Entry::new(by, "engine_restart", format!("epoch {}", row.epoch), reason),
    )
    .await
}

/// Opens the workspace in Redis for other hosts.
///
/// # Errors
/// `Refused` on files; `Unavailable` when Redis does not answer, or does not have the workspace.
#[boxed]
pub(crate) async fn share(engine: &ActiveEngine, by: &str) -> Result<()> {
    let row = mode::reach(engine.host(), Goal::Share).await?;
    let opened = engine.open(&Notifications::default()).await?;
    let reason = "opened for other hosts, without fallback";
    log(
        &opened,
        Id::random(),
        Entry::new(by, "engine_switch", format!("epoch {}", row.epoch), reason),
    )
    .await
}

impl Opened {
    /// Writes a new epoch of Redis to the audit log. A failure is only logged.
    ///
    /// Every host that enters the epoch does so as the same client, named after the instance: the log then has one
    /// entry, even if the first host ends before it has written it.
    pub(super) async fn note_restart(&self, before: &ModeRow, after: &ModeRow) {
        // The store forgets requests after a time, and a host may come back later.
        let is_known = mode::age(after.epoch) < Duration::from_millis(limits::REPLAY_TTL);
        let Some(instance) = after
            .instance
            .as_ref()
            .and_then(|id| id.parse().ok())
            .filter(|_| is_known)
        else {
            return;
        };
        let reason = if before.instance != after.instance {
            "Redis came back without the data of this workspace; all earlier data is lost"
        } else if before.run_id != after.run_id {
            "Redis was restarted or replaced; depending on its settings, the last changes may be lost"
        } else {
            "Redis has lost changes that it had acknowledged"
        };
        let entry = Entry::new("system", "engine_restart", format!("epoch {}", after.epoch), reason);
        match log(self, instance, entry).await {
            // Refused: another host has written its entry.
            Ok(()) | Err(Error::Refused { .. }) => {}
            Err(error) => tracing::warn!(%error, "the restart of Redis could not be recorded in the audit log"),
        }
    }
}

/// Writes an entry about a new epoch to the audit log. A client can write one in each epoch.
async fn log(opened: &Opened, client: Id, entry: Entry) -> Result<()> {
    opened
        .run_once(
            client,
            RequestNo(opened.epoch.0),
            AppendAudit { entry: entry.encode()? },
        )
        .await
}
