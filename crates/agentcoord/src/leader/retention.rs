//! Decides how much history a background prune keeps.
//!
//! Any process may end up pruning for everyone, including a library session that ignores the settings. Deleting can't be
//! undone, so the longest limits win: the process's own, those in the settings, and those that a command last ran with.

use agentcoord_core::history::PruneHistory;
use agentcoord_core::{Error, Result};

use crate::connection::Connection;
use crate::environment::Environment;
use crate::settings::Settings;

/// Combines the limits from all three sources. If one can't be read, it's not safe to prune, so this fails.
pub(super) fn longest(connection: &Connection) -> Result<PruneHistory> {
    let config = connection.config();
    let configured = Settings::read_retention(config, &Environment::process())?;

    let recorded = connection.host().namespace().retention()?;
    let recorded = recorded.map(|text| serde_json::from_str(&text)).transpose();
    let recorded = recorded.map_err(|error| Error::corrupt("the recorded retention", error))?;

    let others = [configured, recorded].into_iter().flatten();
    Ok(others.fold(config.retention, |longest, other| PruneHistory {
        older_than: longest.older_than.max(other.older_than),
        keep: longest.keep.max(other.keep),
    }))
}

impl Connection {
    /// Records the retention that `settings` configure, for processes that can't see the same files and variables.
    #[doc(hidden)]
    pub fn record_retention(&self, settings: &Settings) {
        let Some(retention) = settings.configured_retention() else {
            return;
        };

        let text = serde_json::json!(retention).to_string();
        if let Err(error) = self.host().namespace().keep_retention(&text) {
            // A read-only state directory mustn't stop the command, and the next one will try again.
            tracing::debug!(%error, "could not record the retention");
        }
    }
}
