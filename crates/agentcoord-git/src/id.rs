//! The ids of git's objects.

use std::ffi::OsStr;
use std::fmt;

use serde::{Deserialize, Serialize};

use crate::error::{GitError, Result};

macro_rules! object_id {
    ($(#[$doc:meta])* $name:ident) => {
        $(#[$doc])*
        #[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
        #[serde(transparent)]
        pub struct $name(String);

        impl $name {
            /// Parses a full SHA-1 or SHA-256 id, ignoring whitespace around it.
            pub fn parse(text: impl AsRef<[u8]>) -> Result<Self> {
                let hex = text.as_ref().trim_ascii();
                if matches!(hex.len(), 40 | 64) && hex.iter().all(u8::is_ascii_hexdigit) {
                    Ok(Self(String::from_utf8_lossy(hex).into_owned()))
                } else {
                    Err(GitError::unexpected(hex))
                }
            }

            /// Returns the id in hex.
            pub fn as_str(&self) -> &str {
                &self.0
            }

            /// Returns the first eight digits, for messages.
            pub fn short(&self) -> &str {
                self.0.get(..8).unwrap_or(&self.0)
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(&self.0)
            }
        }

        impl AsRef<OsStr> for $name {
            fn as_ref(&self) -> &OsStr {
                self.0.as_ref()
            }
        }
    };
}

object_id!(
    /// The id of a commit.
    CommitId
);
object_id!(
    /// The id of a tree.
    TreeId
);
object_id!(
    /// The id of whatever a tree entry points to: a blob, or the commit of a submodule.
    ObjectId
);
