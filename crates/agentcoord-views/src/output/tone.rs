//! Line styles, and their terminal colors.

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Tone {
    #[default]
    Plain,
    /// A heading.
    Strong,
    /// Needs attention.
    Warn,
    /// An error, or a removed line in a diff.
    Bad,
    /// Less important text.
    Faint,
    /// An added line in a diff.
    Added,
    /// A hunk header in a diff.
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

    pub fn for_diff_line(line: &str) -> Self {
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

/// A styled line, with any untrusted control characters escaped.
pub type Line = (Tone, String);

/// When to use color.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Colour {
    /// Only on terminals that support it.
    #[default]
    Auto,
    /// Always.
    Always,
    /// Never.
    Never,
}
