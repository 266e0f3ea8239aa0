//! Switches backends, at a person's request or when Redis is healthy again, and records that in the audit log.

use std::time::Duration;

use agentcoord_core::audit::AppendAudit;
use agentcoord_core::engine::EngineKind;
use agentcoord_core::mode::Finding;
use agentcoord_core::op::Actor;
use agentcoord_core::{Error, Result, boxed};
use agentcoord_fs::ModeEngine;
use agentcoord_fs::upgrade::has_left_redis_to_convert;
use agentcoord_redis::{ProbeResult, is_out_of_memory};

use super::Connection;
use crate::backend::audit_entry::Entry;
use crate::backend::engine::{self, Condition, Switched};
use crate::backend::failover::condition::{self, RedisNow};
use crate::backend::failover::failback;
use crate::backend::host::left_behind::find_left_behind;
use crate::backend::host::{clones, run_on_own_thread, upgrade};

const WRITE_PROBE_TIMEOUT: Duration = Duration::from_millis(250);

#[doc(hidden)]
impl Connection {
    /// Returns the workspace's status, even while neither backend is active. Returns `None` if no backend has been
    /// chosen yet.
    ///
    /// # Errors
    /// `Unavailable` if the state directory can't be read.
    pub async fn condition(&self) -> Result<Option<Condition>> {
        let mut condition = condition::read_condition(self.host()).await?;
        let has_problem = |condition: &Condition| matches!(condition.redis, RedisNow::Other(_));
        if condition.as_ref().is_some_and(has_problem) && self.join_newer_epoch().await? {
            condition = condition::read_condition(self.host()).await?;
        }
        if condition.is_some() {
            return Ok(condition);
        }

        let opened = self.inner.link.with_opened(|opened| opened.clone()).await;
        let absent = opened.as_ref().filter(|opened| opened.is_absent());
        Ok(absent.map(|opened| Condition::before_creation(opened.epoch, opened.serving.protected, opened.risks())))
    }

    /// Joins the epoch that a conversion or another host has begun in a shared workspace, as any request would. Returns
    /// whether there was one.
    #[boxed]
    async fn join_newer_epoch(&self) -> Result<bool> {
        let row = self.host().namespace().mode_row()?;
        let Some(row) = row.filter(|row| row.engine == ModeEngine::Redis && row.owner.is_none()) else {
            return Ok(false);
        };

        let probe = self.host().probe().await?;
        let is_newer = matches!(probe, ProbeResult::Ready(server) if row.compare(&server.to_found()) == Finding::Newer);
        if is_newer {
            self.store().await?.now().await?;
        }
        Ok(is_newer)
    }

    /// Returns whether the configured Redis server is out of memory.
    pub async fn is_redis_full(&self) -> bool {
        matches!(self.host().probe().await, Ok(ProbeResult::Unresponsive(error)) if is_out_of_memory(&error))
    }

    /// Returns the error that Redis would answer a write with. This is cheap enough for every refresh of a view: it
    /// doesn't wait for a server that's down, or ask one that a person has moved the workspace away from.
    pub(crate) async fn find_redis_write_error(&self) -> Result<Option<Error>> {
        let opened = self.opened().await?;
        if !opened.serving.degraded || opened.serving.by_hand.is_some() {
            return Ok(opened.find_write_error().await);
        }

        match tokio::time::timeout(WRITE_PROBE_TIMEOUT, self.host().probe()).await {
            Ok(Ok(ProbeResult::Unresponsive(error))) => Ok(Some(error)),
            _ => Ok(None),
        }
    }

    /// Moves the workspace and all its data to another backend while agents keep working, and records that in the audit
    /// log. `by` is the person requesting it, as `human:<name>`. A workspace that's manually moved to SQLite stays
    /// there until it's moved back.
    ///
    /// # Errors
    /// `Unavailable` if a backend is unreachable, in which case nothing has moved. `Refused` if Redis holds another
    /// workspace's state, if the workspace is Redis-only and has a live session, or if the directory's tasks are in
    /// another namespace and would stay behind.
    #[cfg(feature = "internal")]
    pub async fn switch(&self, to: EngineKind, by: &str) -> Result<Switched> {
        upgrade::follow_shared(self.host()).await?;
        self.join_newer_epoch().await?;

        let namespace = self.host().namespace();
        let row = namespace.mode_row()?;

        let has_data_to_move =
            row.as_ref().is_some_and(|row| row.engine == ModeEngine::Sqlite) && namespace.is_used()?;
        if to == EngineKind::Redis
            && !has_data_to_move
            && self.config().namespace.is_some()
            && let Some(tasks) = find_left_behind(self.host()).await?
        {
            return Err(Error::Refused {
                policy: "other_namespace",
                reason: format!("nothing was moved to `{}`, because {tasks}", namespace.name()),
            });
        }

        // A workspace that has never been used gets its first backend as usual, which may be the one that's wanted.
        if row.is_none() {
            self.store().await?;
            self.begin_writing().await?;
        }
        self.inner.link.with_opened(|opened| *opened = None).await;

        let active = self.engine().clone();
        let person = by.to_owned();
        let switched =
            run_on_own_thread(move || async move { engine::switch_backend(&active, to, &person).await }).await?;

        self.host().namespace().make_current()?;
        self.log_failback(&switched, by, "moved manually").await;
        Ok(switched)
    }

    /// Recreates a workspace whose database was lost, with tokens higher than any earlier ones, and records that in the
    /// audit log. Any data in Redis is reused. `by` is the person requesting it, as `human:<name>`.
    ///
    /// # Errors
    /// `Refused` if nothing was lost. `Unavailable` if Redis was last active and is unreachable.
    #[cfg(feature = "internal")]
    pub async fn recover(&self, by: &str) -> Result<()> {
        let active = self.engine().clone();
        let by = by.to_owned();
        run_on_own_thread(move || async move { engine::recover(&active, &by).await }).await
    }

    /// Deletes the copies left behind by an upgrade or by data loss in Redis. Returns whether there were any.
    ///
    /// # Errors
    /// `Unavailable` on failure, in which case some of the data may remain.
    #[cfg(feature = "internal")]
    pub async fn forget_earlier(&self) -> Result<bool> {
        let host = self.host().clone();
        run_on_own_thread(move || async move { engine::delete_old_copies(&host).await }).await
    }

    /// Returns the namespace that this repository's clones share in Redis and the host that created it, or `None` if
    /// there isn't one yet.
    ///
    /// # Errors
    /// `Unavailable` if Redis doesn't respond. `Invalid` if no Redis URL is set.
    pub async fn of_clones(&self) -> Result<Option<(String, String)>> {
        let founder = clones::find_founder(self.host()).await?;
        Ok(founder.map(|founder| (founder.namespace, founder.host)))
    }

    /// If a different repository created this namespace in Redis, returns that repository's first commit. The two then
    /// share a name by mistake, for example because of a variable set in a shell profile.
    ///
    /// # Errors
    /// `Unavailable` if Redis doesn't respond.
    pub async fn other_repository(&self) -> Result<Option<String>> {
        clones::find_other_repository(self.host()).await
    }

    /// Makes `namespace` the default for every process that uses this state directory.
    ///
    /// # Errors
    /// `Refused` if the current namespace has a live session.
    pub async fn join(&self, namespace: &str) -> Result<()> {
        upgrade::follow_shared(self.host()).await?;

        if let Some(row) = self.host().namespace().mode_row()? {
            engine::ensure_no_live_sessions(self.engine(), &row).await?;
        }
        self.host().state_dir().set_default_namespace(namespace)
    }

    /// Opens the Redis workspace to other hosts, and records that in the audit log. A shared workspace never fails over
    /// to SQLite. `by` is the person requesting it, as `human:<name>`.
    ///
    /// # Errors
    /// `Refused` if SQLite is active. `Unavailable` if Redis doesn't respond.
    #[cfg(feature = "internal")]
    pub async fn share(&self, by: &str) -> Result<()> {
        // A workspace that belongs to another host can't be opened, but it can be shared.
        if self.host().is_new() && self.opened().await.is_ok_and(|opened| opened.is_absent()) {
            self.begin_writing().await?;
        }

        let active = self.engine().clone();
        let by = by.to_owned();
        run_on_own_thread(move || async move { engine::share(&active, &by).await }).await
    }

    /// Moves the workspace and all its data back to Redis, once Redis has been healthy for long enough.
    ///
    /// # Errors
    /// `Unavailable` if the failback fails, in which case SQLite stays active.
    #[boxed]
    pub(crate) async fn fail_back(&self) -> Result<Switched> {
        let host = self.host().clone();
        let reason = match host.namespace().mode_row()? {
            Some(row) if has_left_redis_to_convert(&row) => "the conversion had finished",
            _ => "Redis was healthy again",
        };
        let switched = run_on_own_thread(move || async move { failback::fail_back(&host).await }).await?;

        self.log_failback(&switched, "system", reason).await;
        Ok(switched)
    }

    /// Writes a failback to the audit log. A failover writes its own entry, in the SQLite transaction that completes
    /// it.
    #[boxed]
    async fn log_failback(&self, switched: &Switched, by: &str, reason: &str) {
        let Switched {
            from,
            to,
            epoch,
            records,
        } = switched;
        if from == to || *to != EngineKind::Redis {
            return;
        }

        let reason = format!("{reason}, with {records} records");
        let outcome = match Entry::switch(by, [*from, *to], *epoch, reason).encode() {
            Ok(entry) => self.run(&Actor::System, AppendAudit::new(entry)).await.map(drop),
            Err(error) => Err(error),
        };

        if let Err(error) = outcome {
            // The switch itself succeeded, so only warn.
            tracing::warn!(%error, "could not record the backend switch in the audit log");
        }
    }
}
