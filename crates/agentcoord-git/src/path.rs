//! Paths as git stores them: bytes, which needn't be UTF-8.

use std::ffi::OsString;
use std::fmt;
use std::path::{Path, PathBuf};

use agentcoord_system::files::path_of;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// A path relative to the root of a checkout, with `/` between its components. The empty path is the root.
///
/// It serializes without loss. `Display` is lossy, and only meant for messages.
#[derive(Clone, Default, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct RepoPath(Vec<u8>);

impl RepoPath {
    /// Creates a path, dropping the `/` that git appends to directories.
    pub fn new(bytes: impl AsRef<[u8]>) -> Self {
        let bytes = bytes.as_ref();
        Self(bytes.strip_suffix(b"/").unwrap_or(bytes).to_vec())
    }

    /// Returns the name that `path` has in the checkout at `root`, if it's inside that.
    pub fn relative(root: &Path, path: &Path) -> Option<Self> {
        let parts = path.strip_prefix(root).ok()?.iter();
        Some(parts.fold(Self::default(), |dir, part| dir.join(part.as_encoded_bytes())))
    }

    /// Returns the bytes of the path.
    pub fn as_bytes(&self) -> &[u8] {
        &self.0
    }

    /// Returns where this path is in the checkout at `root`.
    pub fn under(&self, root: &Path) -> PathBuf {
        root.join(path_of(&self.0))
    }

    /// Appends a relative path.
    pub fn join(&self, below: impl AsRef<[u8]>) -> Self {
        if self.0.is_empty() {
            Self::new(below)
        } else {
            Self::new([&self.0[..], b"/", below.as_ref()].concat())
        }
    }

    /// Returns the last component, lossily converted for matching against known names.
    pub fn file_name(&self) -> String {
        String::from_utf8_lossy(self.0.rsplit(|byte| *byte == b'/').next().unwrap_or_default()).into_owned()
    }

    /// Returns the directory that this path is in, unless that's the root.
    pub fn parent(&self) -> Option<Self> {
        let separator = self.0.iter().rposition(|byte| *byte == b'/')?;
        Some(Self::new(&self.0[..separator]))
    }

    /// Lists the directories above this path, outermost first and without the root.
    pub fn parents(&self) -> impl Iterator<Item = Self> {
        let separators = self.0.iter().enumerate().filter(|(_, byte)| **byte == b'/');
        separators.map(|(at, _)| Self::new(&self.0[..at]))
    }

    /// Returns the rest of this path if it's inside `directory`.
    pub fn strip_prefix(&self, directory: &Self) -> Option<Self> {
        if directory.0.is_empty() {
            return Some(self.clone());
        }
        self.0
            .strip_prefix(directory.as_bytes())?
            .strip_prefix(b"/")
            .map(Self::new)
    }

    /// Returns whether this path is `other`, or inside it.
    pub fn starts_with(&self, other: &Self) -> bool {
        self == other || self.strip_prefix(other).is_some()
    }

    /// Returns a pathspec that matches exactly this file or directory.
    pub fn pathspec(&self) -> OsString {
        path_of(&[b":(top,literal)", self.as_bytes()].concat()).into_os_string()
    }

    /// Returns a `.gitignore` pattern that matches exactly this file or directory.
    pub fn ignore_pattern(&self) -> OsString {
        let mut pattern = vec![b'/'];
        for byte in &self.0 {
            if b"\\*?[ ".contains(byte) {
                pattern.push(b'\\');
            }
            pattern.push(*byte);
        }
        path_of(&pattern).into_os_string()
    }
}

impl fmt::Display for RepoPath {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&String::from_utf8_lossy(&self.0))
    }
}

impl fmt::Debug for RepoPath {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "\"{}\"", self.0.escape_ascii())
    }
}

impl Serialize for RepoPath {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        Stored::new(&self.0).serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for RepoPath {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Stored::deserialize(deserializer).map(|stored| Self(stored.into_bytes()))
    }
}

/// Serializes a `PathBuf` that may not be UTF-8. Use it with `#[serde(with = "raw_path")]`.
pub mod raw_path {
    use super::{Deserialize, Deserializer, Path, PathBuf, Serialize, Serializer, Stored, path_of};

    /// Writes the path as a string if possible, and as bytes otherwise.
    pub fn serialize<S: Serializer>(path: &Path, serializer: S) -> Result<S::Ok, S::Error> {
        Stored::new(path.as_os_str().as_encoded_bytes()).serialize(serializer)
    }

    /// Reads either form.
    pub fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<PathBuf, D::Error> {
        Stored::deserialize(deserializer).map(|stored| path_of(&stored.into_bytes()))
    }
}

#[derive(Serialize, Deserialize)]
#[serde(untagged)]
enum Stored {
    Text(String),
    Bytes(Vec<u8>),
}

impl Stored {
    fn new(bytes: &[u8]) -> Self {
        String::from_utf8(bytes.to_vec()).map_or_else(|error| Self::Bytes(error.into_bytes()), Self::Text)
    }

    fn into_bytes(self) -> Vec<u8> {
        match self {
            Self::Text(text) => text.into_bytes(),
            Self::Bytes(bytes) => bytes,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_path_that_is_not_utf8_survives_serialization() {
        for path in [RepoPath::new(b"caf\xe9.txt"), RepoPath::new("src/a.rs")] {
            let json = serde_json::to_string(&path).expect("serializable");
            assert_eq!(serde_json::from_str::<RepoPath>(&json).expect("readable"), path);
        }
    }

    #[test]
    fn prefixes_end_at_component_boundaries() {
        let path = RepoPath::new("src/lib/a.rs");

        assert!(path.starts_with(&RepoPath::new("src/lib/")));
        assert!(path.starts_with(&RepoPath::default()));
        assert!(!path.starts_with(&RepoPath::new("src/li")));
        assert_eq!(
            path.parents().collect::<Vec<_>>(),
            ["src", "src/lib"].map(RepoPath::new)
        );
    }
}
