//! A throwaway workspace, for tests and experiments.

use std::path::Path;
use std::sync::Arc;

use agentcoord_core::{Error, Result};
use tempfile::TempDir;

use crate::backend::Durability;
use crate::session::{CoordinationClient, SessionBuilder};

/// An empty workspace in a temporary directory, which is deleted once this value and all its sessions are dropped.
///
/// ```
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() -> agentcoord::Result<()> {
/// let coord = agentcoord::testing::TempWorkspace::new()?.session("test").await?;
/// # coord.close().await }
/// ```
///
/// Tokio's paused time isn't supported. Leases, retries and timeouts follow the real clock, which other processes share.
/// To skip a workflow's waits, use [`TempWorkspace::run_routes`].
#[derive(Clone, Debug)]
pub struct TempWorkspace {
    dir: Arc<TempDir>,
}

impl TempWorkspace {
    /// Creates the directory.
    ///
    /// # Errors
    /// `Backend` if the system's temporary directory isn't writable.
    pub fn new() -> Result<Self> {
        let dir = TempDir::with_prefix("agentcoord-");
        let dir = dir.map_err(|error| Error::backend("could not create a temporary workspace", error))?;
        Ok(Self { dir: Arc::new(dir) })
    }

    /// Returns the directory, which relative lock paths are resolved against.
    #[must_use]
    pub fn path(&self) -> &Path {
        self.dir.path()
    }

    /// Starts a session in this workspace, like [`CoordinationClient::session`]. It ignores the settings files and
    /// environment variables.
    pub fn session(&self, name: impl Into<String>) -> SessionBuilder {
        CoordinationClient::session(name)
            .isolated()
            .durability(Durability::Process)
            .dir(self.path())
            .state_dir(self.path().join(".state"))
            .with_temp_dir(Arc::clone(&self.dir))
    }
}
