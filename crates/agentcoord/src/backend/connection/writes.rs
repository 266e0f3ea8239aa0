//! What the CLI needs to know about a connection's writes.

use agentcoord_core::{Error, Result};
use agentcoord_system::spawn::run_blocking;

use super::Connection;

#[doc(hidden)]
impl Connection {
    /// Returns whether the connection has been used for more than reads.
    #[must_use]
    pub fn is_writer(&self) -> bool {
        self.host().is_writer()
    }

    /// Checks that no process is blocking SQLite's writers. Reads keep working if one is.
    ///
    /// # Errors
    /// `Unavailable`, with the ID of that process if it's known.
    pub async fn probe_write_lock(&self) -> Result<()> {
        let namespace = self.host().namespace().clone();
        let probed = run_blocking(move || namespace.probe_write_lock()).await;
        probed.map_err(|error| Error::backend("could not check the write lock", error))?
    }
}
