//! Identifies the versions of a file.

use agentcoord_util::digest::short_digest;
use serde::{Deserialize, Serialize};

/// One version of a file. Its content is in the store, under its hash.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Version {
    pub(crate) hash: String,
    pub(crate) size: u64,
    pub(crate) kind: FileKind,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum FileKind {
    /// A regular file, with its permission bits.
    File(u32),
    /// A symbolic link, whose content is its target.
    Link,
}

/// What's at a path.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum State {
    /// No file. There may be a directory.
    #[default]
    Missing,
    Saved(Version),
    /// A file that we have no copy of.
    Unsaved,
}

impl Version {
    pub(crate) fn new(content: &[u8], kind: FileKind) -> Self {
        Self {
            hash: hash_content(content),
            size: content.len() as u64,
            kind,
        }
    }

    pub(crate) fn is_link(&self) -> bool {
        self.kind == FileKind::Link
    }

    /// Whether they only differ in their permissions, if at all.
    pub(crate) fn has_same_content(&self, other: &Self) -> bool {
        self.hash == other.hash && self.is_link() == other.is_link()
    }
}

impl State {
    pub(crate) fn version(&self) -> Option<&Version> {
        match self {
            Self::Saved(version) => Some(version),
            Self::Missing | Self::Unsaved => None,
        }
    }
}

pub(crate) fn hash_content(content: &[u8]) -> String {
    short_digest([content])
}
