//! What a process puts off until its first write, because looking at a workspace mustn't change anything.

use agentcoord_core::{Result, boxed};
use agentcoord_system::polling::keep_polling;

use super::Connection;
use crate::backend::engine::Opened;
use crate::backend::host::naming::DEFAULT_NAMESPACE;
use crate::backend::host::{Host, clones};

#[doc(hidden)]
impl Connection {
    /// Creates the workspace if its server doesn't have it. The first write does this by itself.
    ///
    /// # Errors
    /// The same as [`Connection::open`].
    pub async fn begin_writing(&self) -> Result<()> {
        if self.inner.link.first_write.try_lock().is_ok() && self.host().is_writer() {
            return Ok(());
        }
        keep_polling(self.clone().prepare_first_write()).await
    }

    #[boxed]
    async fn prepare_first_write(self) -> Result<()> {
        let _turn = self.inner.link.first_write.lock().await;
        if self.host().is_writer() {
            return Ok(());
        }

        let opened = self.opened().await?;
        if !self.host().become_writer() {
            return Ok(());
        }

        if opened.serving.degraded {
            // A move to Redis may have been waiting for a writer. It writes to the audit log, so it needs its own link.
            self.with_new_client().housekeeping().await;
        }

        if opened.serving.is_redis_only()
            && let Err(error) = record_use(self.host(), &opened).await
        {
            // The write doesn't depend on these records, so a full disk or server mustn't stop it.
            tracing::warn!(%error, "could not record that this directory uses the server");
        }

        self.opened().await.map(drop)
    }
}

/// Lets other clones, and processes that aren't given the URL, find a shared workspace.
async fn record_use(host: &Host, opened: &Opened) -> Result<()> {
    let is_first_use = host.namespace().make_current()?;

    // An operator may write to `default` from any clone, which doesn't make it that repository's workspace.
    let is_named = host
        .config()
        .namespace
        .as_ref()
        .is_some_and(|name| name != DEFAULT_NAMESPACE);

    // Creating the workspace will register this clone, but joining it as a reader hasn't.
    if is_first_use && !opened.is_absent() && is_named {
        clones::register(host).await?;
    }
    Ok(())
}
