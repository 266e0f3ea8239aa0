//! Inspects the workspace's backend, even when it can't be reached.

use agentcoord::backend::{Connection, ProcessLifetime};
use agentcoord::core::boxed;
use agentcoord::internal::{Condition, RedisNow};

use crate::error::CallerError;
use crate::invocation::Invocation;
use crate::notice::Notice;

/// The state of the workspace's backend.
#[derive(Debug)]
pub struct BackendStatus {
    /// The connection that was used to find out, which may never have been opened.
    pub connection: Connection,
    /// Which backend is active, and the other backend's state.
    pub condition: Condition,
}

impl BackendStatus {
    /// What to tell the user when the connection has no space left.
    pub const DISK_FULL: &str = "the state directory's disk is full, so nothing can be recorded";
}

impl Invocation {
    /// Finds out which backend is active and how healthy it is. In a new workspace, this chooses one.
    pub async fn backend_status(&self) -> Result<BackendStatus, CallerError> {
        self.read_backend_status()
            .await
            .map_err(|error| self.explain_sandbox(error))
    }

    #[boxed]
    async fn read_backend_status(&self) -> Result<BackendStatus, CallerError> {
        let connection = Connection::unopened(self.settings().connection_config()?, ProcessLifetime::OneShot)?;
        self.report_if_copied(&connection);
        self.report_adopted_redis();

        let condition = match connection.condition().await? {
            Some(condition) if condition.degraded => {
                // A switch back to Redis may be due, in which case we report how that went.
                connection.housekeeping().await;
                connection.condition().await?.unwrap_or(condition)
            }
            Some(condition) => condition,
            None => {
                // The first connection to a workspace chooses its backend.
                let opened = self.connection().await?;
                opened.condition().await?.ok_or(CallerError::NoBackendChosen)?
            }
        };

        if condition.redis == RedisNow::Serves
            && let Some(first_commit) = connection.other_repository().await?
        {
            self.report(&Notice::SharedNamespace {
                namespace: connection.namespace().to_owned(),
                first_commit,
            });
        }
        Ok(BackendStatus { connection, condition })
    }
}
