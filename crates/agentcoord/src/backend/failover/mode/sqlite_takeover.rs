//! The failover itself: SQLite catches up from the journals or from Redis, and becomes the active backend.

use agentcoord_core::engine::EngineKind;
use agentcoord_core::ids::Csn;
use agentcoord_core::mode::{Goal, ModeRow};
use agentcoord_core::replica::Gap;
use agentcoord_core::snapshot::Snapshot;
use agentcoord_core::{Result, failpoint};
use agentcoord_fs::journal;
use agentcoord_redis::{Meta, ServerInfo};

use super::{Decision, errors};
use crate::backend::audit_entry::Entry;
use crate::backend::host::missing_mode_error;
use crate::backend::host::outage_report::reporting_process;
use crate::backend::outage::describe_outage;

const FAILOVER: [EngineKind; 2] = [EngineKind::Redis, EngineKind::Sqlite];

impl Decision<'_> {
    /// Activates SQLite after applying every journaled change that it lacks. If the journals have a gap, this only
    /// records the gap, because taking over would lose an acknowledged change.
    pub(super) fn activate_sqlite(&mut self) -> Result<()> {
        let row = self.row()?;
        let old_epoch = row.epoch_taken_over().ok_or_else(missing_mode_error)?;
        let journals = journal::read_all(self.host.namespace(), old_epoch)?;
        failpoint::reached("failover/read");

        let now = self.host.clock().read();
        let installed = match self.lock.complete_failover(journals, &now, &failover_entry(row)?) {
            Ok(installed) => installed,
            Err(error) => {
                let Some(gap) = Gap::from_error(&error) else {
                    return Err(error);
                };
                self.known.has_gap = true;
                self.gap = Some(gap);
                self.failure = Some(error);
                return Ok(());
            }
        };

        tracing::info!(epoch = %installed.row.epoch, carried = installed.replayed_events, "SQLite has taken over");
        if let Goal::CheckRedis(_) | Goal::Serve = self.goal {
            let reason = installed.row.reason.as_deref().unwrap_or("not reachable");
            tracing::warn!("{}", describe_outage(&self.host.redacted_url(), reason));
        }

        self.known.row = Some(installed.row);
        Ok(())
    }

    /// Activates SQLite with only the changes before a gap, and loses the rest. A gap can be left by a power cut, when
    /// the latest changes hadn't reached the disk.
    pub(super) fn activate_sqlite_with_loss(&mut self) -> Result<()> {
        let row = self.row()?;
        let (Some(gap), Goal::UseFiles(by)) = (self.gap, &self.goal) else {
            return Err(missing_mode_error());
        };

        let old_epoch = row.epoch_taken_over().ok_or_else(missing_mode_error)?;
        let mut journals = journal::read_all(self.host.namespace(), old_epoch)?;
        let first = gap.from;
        let last = journals.last();
        journals.events.retain(|csn, _| *csn < first);

        let reason =
            format!("changes {first} to {last} are lost, because neither the journals nor Redis have all of them");
        tracing::warn!(epoch = %row.epoch, reason, "switching to SQLite, although some changes are lost");

        let entry = Entry::switch(by, FAILOVER, row.epoch, reason).encode()?;
        let now = self.host.clock().read();
        let installed = self.lock.complete_failover(journals, &now, &entry)?;
        self.known.row = Some(installed.row);
        Ok(())
    }

    /// Copies the state from Redis into SQLite, provided that Redis has every change this host knows about.
    pub(super) async fn fetch_snapshot(&mut self) -> Result<()> {
        let snapshot = self.fence_and_read_snapshot().await?;
        self.known.was_fetched = snapshot.is_some();

        if let Some(snapshot) = snapshot {
            self.host.namespace().write_snapshot(snapshot)?;
        }
        Ok(())
    }

    /// Fences Redis against late writers and returns a snapshot of this workspace. Returns `None` if Redis doesn't have
    /// the workspace, or lacks changes that this host knows about.
    async fn fence_and_read_snapshot(&mut self) -> Result<Option<Snapshot>> {
        let host = self.host;
        let row = self.row()?;
        let server = host.probe_primary().await?;
        let is_ours = |meta: &&Meta| Some(&meta.instance) == row.instance.as_ref();
        let Some(meta) = server.meta.as_ref().filter(is_ours) else {
            return Ok(None);
        };

        let url = host.url()?;
        let name = host.namespace().name();
        let deadlines = host.copy_deadlines();
        let fenced = if meta.epoch >= row.epoch {
            // An interrupted attempt has already raised the epoch.
            meta.clone()
        } else if row.owner.is_some() {
            let wanted = Meta {
                epoch: row.epoch,
                run: server.run_id.clone(),
                ..meta.clone()
            };
            agentcoord_redis::raise_epoch(&url, name, meta, &wanted, deadlines).await?
        } else {
            // Other state directories would just carry on in the new epoch, so close the namespace instead.
            let closing = Meta {
                epoch: row.epoch,
                ..meta.clone()
            };
            agentcoord_redis::close_namespace(&url, name, &closing, row.attempt, deadlines).await?
        };

        let snapshot = agentcoord_redis::read_snapshot(&url, name, &fenced.generation, deadlines).await?;

        // If another process has raised the epoch further, or has flushed the data, the snapshot can't be trusted.
        let is_our_epoch = fenced.epoch == row.epoch;
        let expected = ServerInfo {
            meta: Some(fenced),
            ..server
        };
        if !is_our_epoch || host.probe_primary().await? != expected {
            return Err(errors::changed_error("Redis"));
        }

        Ok((snapshot.state.csn >= self.last_known_change()?).then_some(snapshot))
    }

    /// Returns the last change that this host knows about, or 0 if it isn't taking over from Redis.
    fn last_known_change(&self) -> Result<Csn> {
        let Some(epoch) = self.row()?.epoch_taken_over() else {
            return Ok(Csn(0));
        };
        let journals = journal::read_all(self.host.namespace(), epoch)?;
        Ok(journals.last().max(self.host.namespace().csn()?))
    }
}

/// Builds the audit entry for a failover, which is written in the SQLite transaction that completes it.
fn failover_entry(row: &ModeRow) -> Result<String> {
    let person = row
        .reported_by
        .as_deref()
        .filter(|name| reporting_process(name).is_none());
    let cause = row.reason.as_deref().unwrap_or("Redis was not reachable");
    // `{carried}` is a placeholder. The transaction that applies the journals replaces it with the number of changes.
    let reason = format!("{cause}; {{carried}} changes came from journals");

    Entry::switch(person.unwrap_or("system"), FAILOVER, row.epoch, reason).encode()
}
