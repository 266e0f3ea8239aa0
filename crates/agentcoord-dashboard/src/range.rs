//! How far back a view looks.

use serde::Deserialize;

pub(crate) const SECOND: u64 = 1_000;
pub(crate) const MINUTE: u64 = 60 * SECOND;
pub(crate) const HOUR: u64 = 60 * MINUTE;

/// A range of time that ends now.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
pub(crate) enum TimeRange {
    /// The last hour, which the timeline narrows down to the part in which something happened.
    #[default]
    #[serde(rename = "auto")]
    Auto,
    #[serde(rename = "5m")]
    FiveMinutes,
    #[serde(rename = "1h")]
    Hour,
    #[serde(rename = "8h")]
    EightHours,
    #[serde(rename = "24h")]
    Day,
}

impl TimeRange {
    pub(crate) const ALL: [Self; 5] = [Self::Auto, Self::FiveMinutes, Self::Hour, Self::EightHours, Self::Day];

    /// Its name in URLs and on buttons.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Auto => "auto",
            Self::FiveMinutes => "5m",
            Self::Hour => "1h",
            Self::EightHours => "8h",
            Self::Day => "24h",
        }
    }

    pub(crate) fn millis(self) -> u64 {
        match self {
            Self::FiveMinutes => 5 * MINUTE,
            Self::Auto | Self::Hour => HOUR,
            Self::EightHours => 8 * HOUR,
            Self::Day => 24 * HOUR,
        }
    }

    /// Describes it for a sentence that ends with "in …".
    pub(crate) fn describe(self) -> &'static str {
        match self {
            Self::FiveMinutes => "the last 5 minutes",
            Self::Auto | Self::Hour => "the last hour",
            Self::EightHours => "the last 8 hours",
            Self::Day => "the last 24 hours",
        }
    }
}
