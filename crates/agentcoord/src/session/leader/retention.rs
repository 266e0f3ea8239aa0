//! Decides how much history a background prune keeps.
//!
//! Any process may end up pruning for everyone, including one that has different settings. Deleting can't be
//! undone, so the longest limits win: the process's own, those in the settings, and those recorded on this host.

use agentcoord_core::history::PruneHistory;
use agentcoord_core::{Error, Result};
use agentcoord_util::environment::Environment;

use crate::backend::connection::Connection;
use crate::settings::{Settings, keys};

/// Combines the limits from all three sources. If one can't be read, it's not safe to prune, so this fails.
pub(super) fn longest_limits(connection: &Connection) -> Result<PruneHistory> {
    let config = connection.config();
    let configured = Settings::read_retention(config, &Environment::process())?;
    let recorded = read_recorded(connection)?;

    let others = [configured, recorded].into_iter().flatten();
    Ok(others.fold(config.retention, |longest, other| PruneHistory {
        older_than: longest.older_than.max(other.older_than),
        keep: longest.keep.max(other.keep),
    }))
}

/// Records the limits that a program has raised in its `Config`, so that they still apply once it has exited.
pub(super) fn record_raised_limits(connection: &Connection) {
    let own = connection.config().retention;
    let default = PruneHistory::default();
    if own.older_than <= default.older_than && own.keep <= default.keep {
        return;
    }

    update_recorded(connection, |recorded| {
        if own.older_than > default.older_than {
            recorded.older_than = recorded.older_than.max(own.older_than);
        }
        if own.keep > default.keep {
            recorded.keep = recorded.keep.max(own.keep);
        }
    });
}

#[doc(hidden)]
impl Connection {
    /// Records the limits that `settings` configure, for processes that can't see the same files and variables.
    ///
    /// A limit that they leave to the default keeps its recorded value.
    pub fn record_retention(&self, settings: &Settings) {
        let Some(configured) = settings.configured_retention() else {
            return;
        };

        update_recorded(self, |recorded| {
            if settings.is_configured(keys::RETENTION) {
                recorded.older_than = configured.older_than;
            }
            if settings.is_configured(keys::RETAINED) {
                recorded.keep = configured.keep;
            }
        });
    }
}

fn read_recorded(connection: &Connection) -> Result<Option<PruneHistory>> {
    let text = connection.host().namespace().retention()?;
    let recorded = text.map(|text| serde_json::from_str(&text)).transpose();
    recorded.map_err(|error| Error::corrupt("the recorded retention", error))
}

fn update_recorded(connection: &Connection, change: impl FnOnce(&mut PruneHistory)) {
    // A damaged file stops all pruning, so it's replaced.
    let mut recorded = read_recorded(connection).ok().flatten().unwrap_or_default();
    change(&mut recorded);

    let text = serde_json::json!(recorded).to_string();
    if let Err(error) = connection.host().namespace().save_retention(&text) {
        // A read-only state directory mustn't stop the caller, and the next one will try again.
        tracing::debug!(%error, "could not record the retention");
    }
}
