//! Which files may be auto-merged.

use agentcoord::settings::Settings;
use agentcoord::settings::keys::LAND_AUTO_MERGE;
use serde::{Deserialize, Serialize};

use super::additions::is_prose;

/// The value of the `land.auto_merge` setting.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum AutoMergeScope {
    /// Every kind of file that has rules.
    #[default]
    All,
    /// Only text for people to read.
    Prose,
    /// No files.
    Off,
}

impl AutoMergeScope {
    /// Reads the setting.
    #[must_use]
    pub fn of(settings: &Settings) -> Self {
        match settings.value(LAND_AUTO_MERGE) {
            Some("prose") => Self::Prose,
            Some("off") => Self::Off,
            _ => Self::All,
        }
    }

    pub(super) fn includes(self, path: &str) -> bool {
        match self {
            Self::All => true,
            Self::Prose => is_prose(path),
            Self::Off => false,
        }
    }
}
