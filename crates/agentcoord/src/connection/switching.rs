//! Switches of the engine, on request of a person or when Redis is healthy again, with their audit entries.

use agentcoord_core::audit::AppendAudit;
use agentcoord_core::engine::EngineKind;
use agentcoord_core::op::Actor;
use agentcoord_core::{Result, boxed};

use super::Connection;
use crate::audit_entry::Entry;
use crate::engine::{self, Condition, Switched};
use crate::failover::{condition, failback};
use crate::host::{clones, on_own_thread};

impl Connection {
    /// Returns the state of the workspace, also while no engine serves. None before an engine was chosen.
    ///
    /// # Errors
    /// `Unavailable` when the state directory cannot be read.
    #[cfg_attr(not(document_internals), doc(hidden))]
    pub async fn condition(&self) -> Result<Option<Condition>> {
        condition::condition(self.host()).await
    }

    /// Moves the workspace with all its data to another engine, while agents work, and writes that to the audit log.
    /// `by` names the person that requests it, as `human:<name>`. A workspace moved to files by hand stays there until
    /// it is moved back.
    ///
    /// # Errors
    /// `Unavailable` when an engine cannot be reached, and then nothing has moved; `Refused` when Redis holds the state
    /// of another workspace, or, for a workspace on Redis alone, while a session lives.
    #[cfg_attr(not(document_internals), doc(hidden))]
    pub async fn switch(&self, to: EngineKind, by: &str) -> Result<Switched> {
        *self.inner.opened.lock().await = None;
        let (active, asker) = (self.engine().clone(), by.to_owned());
        let done = on_own_thread(move || async move { engine::switch(&active, to, &asker).await }).await?;
        self.log_failback(&done, by, "moved manually").await;
        Ok(done)
    }

    /// Founds a workspace anew after its database was lost, with tokens above all earlier ones, and writes that to the
    /// audit log. Data in Redis are used again. `by` names the person that requests it, as `human:<name>`.
    ///
    /// # Errors
    /// `Refused` when nothing is lost; `Unavailable` when Redis served last and cannot be reached.
    pub async fn recover(&self, by: &str) -> Result<()> {
        let (active, by) = (self.engine().clone(), by.to_owned());
        on_own_thread(move || async move { engine::recover(&active, &by).await }).await
    }

    /// Deletes the copies that an update or a loss of Redis has left. Returns whether there was one.
    ///
    /// # Errors
    /// `Unavailable`: a part of it may be left.
    pub async fn forget_earlier(&self) -> Result<bool> {
        let host = self.host().clone();
        on_own_thread(move || async move { engine::forget_earlier(&host).await }).await
    }

    /// Returns the namespace that the clones of this repository share in Redis, and the host that has founded it. None
    /// when there is none yet.
    ///
    /// # Errors
    /// `Unavailable` when Redis does not answer; `Invalid` without a URL.
    pub async fn of_clones(&self) -> Result<Option<(String, String)>> {
        Ok(clones::founder(self.host())
            .await?
            .map(|founder| (founder.namespace, founder.host)))
    }

    /// Returns the first commit of another repository that has founded this namespace in Redis. It has the same name by
    /// mistake, such as a variable in a shell's profile.
    ///
    /// # Errors
    /// `Unavailable` when Redis does not answer.
    pub async fn other_repository(&self) -> Result<Option<String>> {
        clones::other_repository(self.host()).await
    }

    /// Makes a namespace the one that all processes of this state directory use when they name none.
    ///
    /// # Errors
    /// `Refused` while a session lives in the present one.
    pub async fn join(&self, namespace: &str) -> Result<()> {
        if let Some(row) = self.host().namespace().row()? {
            engine::no_session_lives(self.engine(), &row).await?;
        }
        self.host().state_dir().use_namespace(namespace)
    }

    /// Opens the workspace in Redis for other hosts, and writes that to the audit log. Its files no longer take over.
    /// `by` names the person that requests it, as `human:<name>`.
    ///
    /// # Errors
    /// `Refused` while files serve; `Unavailable` when Redis does not answer.
    pub async fn share(&self, by: &str) -> Result<()> {
        let (active, by) = (self.engine().clone(), by.to_owned());
        on_own_thread(move || async move { engine::share(&active, &by).await }).await
    }

    /// Returns the workspace to Redis with all its data, because Redis was healthy for long enough.
    ///
    /// # Errors
    /// `Unavailable` when the failback has failed; the files go on serving.
    #[boxed]
    pub(crate) async fn fail_back(&self) -> Result<Switched> {
        let host = self.host().clone();
        let done = on_own_thread(move || async move { failback::fail_back(&host).await }).await?;
        self.log_failback(&done, "system", "Redis was healthy again").await;
        Ok(done)
    }

    /// Writes a failback to the audit log. A failover writes its own entry, in the step that completes it.
    #[boxed]
    async fn log_failback(&self, done: &Switched, by: &str, reason: &str) {
        if done.from == done.to || done.to != EngineKind::Redis {
            return;
        }
        let context = format!("{} to {}, epoch {}", done.from.word(), done.to.word(), done.epoch);
        let reason = format!("{reason}, with {} records", done.records);
        let noted = match Entry::new(by, "engine_switch", context, reason).encode() {
            Ok(entry) => self.run(&Actor::System, AppendAudit { entry }).await.map(drop),
            Err(error) => Err(error),
        };
        if let Err(error) = noted {
            // The switch is done, so this is no error of the switch.
            tracing::warn!(%error, "the switch of the engine could not be recorded in the audit log");
        }
    }
}
