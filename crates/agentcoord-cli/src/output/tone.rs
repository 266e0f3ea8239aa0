//! Lines and their tones, as a terminal colours them.

use clap::ValueEnum;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Tone {
    #[default]
    Plain,
    /// A heading.
    Strong,
    /// Needs attention.
    Warn,
    /// Wrong, or removed by a diff.
    Bad,
    /// Of little interest.
    Faint,
    /// Added by a diff.
    Added,
    /// A place in a diff.
    HunkHeader,
}

impl Tone {
    pub(super) fn code(self) -> Option<&'static str> {
        Some(match self {
            Self::Plain => return None,
            Self::Strong => "1",
            Self::Warn => "33",
            Self::Bad => "31",
            Self::Faint => "2",
            Self::Added => "32",
            Self::HunkHeader => "36",
        })
    }

    pub(crate) fn of_diff(line: &str) -> Self {
        match line.as_bytes().first() {
            _ if ["+++", "---", "diff ", "index "]
                .iter()
                .any(|head| line.starts_with(head)) =>
            {
                Self::Strong
            }
            Some(b'+') => Self::Added,
            Some(b'-') => Self::Bad,
            Some(b'@') => Self::HunkHeader,
            _ => Self::Plain,
        }
    }
}

/// A line without foreign control characters.
pub(crate) type Line = (Tone, String);

/// When to colour.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub(crate) enum Colour {
    /// On a terminal that supports it.
    #[default]
    Auto,
    /// Always.
    Always,
    /// Never.
    Never,
}
