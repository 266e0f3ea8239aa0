//! Approvers' OpenSSH keys, and verification of signed votes.
//!
//! Nothing here trusts the backend: a vote only counts if its signature is valid. The coordination rules store
//! signatures without verifying them, because Redis scripts have no way to.

mod count;
mod signature;
mod signers;

use std::borrow::Cow;
use std::fmt;
use std::path::{Path, PathBuf};

use agentcoord_core::approval::{Approval, Verdict};
use agentcoord_core::ids::Id;
use agentcoord_core::time::WallMs;
use agentcoord_core::{Error, Result};
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

pub use self::{signature::Doubt, signers::Roll};
pub(crate) use count::{Tally, Terms};

/// The SSH signature namespace for votes (`ssh-keygen -Y sign -n`).
pub const SIGNATURE_NAMESPACE: &str = "agentcoord-approval";

const MAX_KEY_LIST_BYTES: u64 = 1024 * 1024;

/// The files that list the approvers' keys. Only votes signed by an approver count.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Approvers {
    /// Names and keys, in the format of `ssh-keygen`'s allowed signers files.
    pub allowed_signers: KeyList,
    /// Revoked public keys, one per line.
    pub revoked_keys: Option<KeyList>,
}

/// A file that lists keys.
#[derive(Clone, PartialEq, Eq)]
pub enum KeyList {
    /// A file that's reread for each decision, so changes take effect immediately.
    File(PathBuf),
    /// A file and its contents, which were read earlier. Later changes to the file have no effect.
    Read(PathBuf, Vec<u8>),
}

impl fmt::Debug for KeyList {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("KeyList")
            .field("path", &self.path())
            .finish_non_exhaustive()
    }
}

impl From<PathBuf> for KeyList {
    fn from(path: PathBuf) -> Self {
        Self::File(path)
    }
}

impl KeyList {
    /// Returns the file's path, even if its contents have already been read.
    #[must_use]
    #[doc(hidden)]
    pub fn path(&self) -> &Path {
        let (Self::File(path) | Self::Read(path, _)) = self;
        path
    }

    fn contents(&self, field: &'static str) -> Result<Cow<'_, [u8]>> {
        match self {
            Self::File(path) => read_named(field, path).map(Cow::Owned),
            Self::Read(_, bytes) => Ok(Cow::Borrowed(bytes)),
        }
    }
}

/// Reads the file that the `field` setting points to. It must be a regular file no larger than 1 MiB.
///
/// # Errors
/// `Invalid` if the file can't be read. The error names the setting and the file.
#[doc(hidden)]
pub fn read_named(field: &'static str, path: &Path) -> Result<Vec<u8>> {
    agentcoord_fs::open::read_user_file(path, MAX_KEY_LIST_BYTES).map_err(|error| {
        let allowed = format!("a readable file no larger than 1 MiB ({error})");
        Error::invalid(field, path.display().to_string(), allowed)
    })
}

impl Approvers {
    /// Loads the key lists, reading any files that haven't been read yet.
    ///
    /// # Errors
    /// `Invalid` if a list can't be read or parsed, in which case no votes count. The error names the file and line.
    #[doc(hidden)]
    pub fn read(&self) -> Result<Roll> {
        let allowed = &self.allowed_signers;
        let contents = allowed.contents("approvers")?;
        let mut roll = Roll::parse(&contents).map_err(|error| error.in_file("approvers", allowed.path()))?;

        if let Some(revoked) = &self.revoked_keys {
            let contents = revoked.contents("revoked_approvers")?;
            roll.revoke_keys(&contents)
                .map_err(|error| error.in_file("revoked_approvers", revoked.path()))?;
        }

        Ok(roll)
    }
}

/// Returns the exact text that a person signs to cast a vote without a reply. It has six lines, each ending in a line feed.
///
/// To sign a vote, run `ssh-keygen -Y sign -n agentcoord-approval` on this text.
#[must_use]
pub fn statement(namespace: &str, approval: &Approval, verdict: Verdict) -> String {
    format_statement(namespace, &approval.id, &approval.digest, verdict, approval.expires_at)
}

/// Adds the line for a vote's reply, if it has one.
pub(crate) fn add_reply(statement: String, reply_digest: Option<&str>) -> String {
    match reply_digest {
        Some(digest) => format!("{statement}reply {digest}\n"),
        None => statement,
    }
}

fn format_statement(namespace: &str, approval: &Id, digest: &str, verdict: Verdict, expires_at: WallMs) -> String {
    let verdict = match verdict {
        Verdict::Approve => "approve",
        Verdict::Reject => "reject",
    };
    let expires = OffsetDateTime::from_unix_timestamp_nanos(i128::from(expires_at) * 1_000_000)
        .ok()
        .and_then(|at| at.format(&Rfc3339).ok())
        .unwrap_or_else(|| expires_at.to_string());

    format!(
        "{SIGNATURE_NAMESPACE} 1\nnamespace {namespace}\napproval {approval}\ndigest {digest}\nverdict {verdict}\n\
         expires {expires}\n"
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Stored votes only count for as long as their statement can be reproduced.
    #[test]
    fn the_signed_statement_keeps_its_bytes() {
        let id: Id = "0123456789abcdef0123456789abcdef".parse().expect("an ID");

        for (millis, expires) in [(0, "00Z"), (120, "00.12Z"), (1_005, "01.005Z")] {
            assert_eq!(
                format_statement("shop", &id, "d1", Verdict::Approve, 1_893_456_000_000 + millis),
                format!(
                    "agentcoord-approval 1\nnamespace shop\napproval 0123456789abcdef0123456789abcdef\ndigest d1\n\
                     verdict approve\nexpires 2030-01-01T00:00:{expires}\n"
                )
            );
        }
    }
}
