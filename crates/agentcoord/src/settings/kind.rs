//! The kinds of values that settings take.

use agentcoord_core::limits;
use agentcoord_core::time::{NEVER, millis};
use agentcoord_util::duration;

/// The type of a setting's value, with its default and its limits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// Any text. The string describes it for people.
    Text(&'static str),
    /// One of these words. The first is the default.
    Choice(&'static [&'static str]),
    /// A duration. All three values are in milliseconds.
    #[expect(missing_docs, reason = "the names say it all")]
    Duration { default: u64, min: u64, max: u64 },
    /// A whole number, with its default.
    Number(u64),
    /// The name of a git trailer.
    Trailer,
    /// A list of commands.
    Commands,
    /// A list of file patterns.
    Patterns,
}

impl Kind {
    pub(super) fn is_list(self) -> bool {
        matches!(self, Self::Commands | Self::Patterns)
    }

    pub(super) fn accepts(self, text: &str) -> bool {
        match self {
            Self::Text(_) | Self::Commands | Self::Patterns => true,
            Self::Choice(words) => words.contains(&text),
            Self::Duration { min, max, .. } => {
                duration::parse(text).is_ok_and(|duration| (min..=max).contains(&millis(duration)))
            }
            Self::Number(_) => text.parse().is_ok_and(|number: u64| number <= NEVER),
            Self::Trailer => !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-'),
        }
    }

    /// Describes the allowed values, for errors and the reference.
    #[must_use]
    pub fn describe(self) -> String {
        match self {
            Self::Text(description) => description.to_owned(),
            Self::Choice(words) => format!("one of {}", words.join(", ")),
            Self::Duration { min, max, .. } => {
                let max = if max == limits::DURATION {
                    "ten years".to_owned()
                } else {
                    duration::format_short(max)
                };
                let range = if min > 0 {
                    format!("from {min}ms to {max}")
                } else {
                    format!("of at most {max}")
                };
                format!("a duration {range}, such as 500ms, 15m or a number of seconds")
            }
            Self::Number(_) => "a whole number below 2^53".to_owned(),
            Self::Trailer => "letters, digits and dashes, such as Agent".to_owned(),
            Self::Commands => "a list of commands, such as [\"./check.sh\"]".to_owned(),
            Self::Patterns => "a list of patterns, such as [\"data\"]".to_owned(),
        }
    }

    /// The value that applies when nothing sets one.
    #[must_use]
    pub fn default_value(self) -> Option<String> {
        match self {
            Self::Choice(words) => Some(words[0].to_owned()),
            Self::Duration { default, .. } => Some(duration::format_short(default)),
            Self::Number(default) => Some(default.to_string()),
            Self::Text(_) | Self::Trailer | Self::Commands | Self::Patterns => None,
        }
    }
}
