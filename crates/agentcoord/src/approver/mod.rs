//! Keys of the approvers, in OpenSSH format, and the verification of signed votes.
//!
//! Nothing here trusts the store: a vote counts only if its signature is valid. The rules keep signatures and do not
//! verify them, because scripts on Redis could not.

mod count;
mod signature;
mod signers;

use std::borrow::Cow;
use std::path::{Path, PathBuf};

use agentcoord_core::approval::{Approval, Verdict};
use agentcoord_core::ids::Id;
use agentcoord_core::time::WallMs;
use agentcoord_core::{Error, Result};
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

pub(crate) use count::{Counting, Terms};
pub use signature::Doubt;
pub use signers::Roll;

/// The SSH signature namespace of votes (`ssh-keygen -Y sign -n`).
pub const SIGNATURE_NAMESPACE: &str = "agentcoord-approval";

/// Maximum size of a list of keys, in bytes.
const LIST: u64 = 1024 * 1024;

/// The approvers, given by the files that list their keys. Only their signed votes count.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Approvers {
    /// Names and keys, in the format of `ssh-keygen`'s allowed signers files.
    pub allowed_signers: KeyList,
    /// Revoked keys: public keys, one a line.
    pub revoked_keys: Option<KeyList>,
}

/// A file that lists keys.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum KeyList {
    /// Read for each decision, so a change takes effect at once.
    File(PathBuf),
    /// Content that was read before; later changes of the file have no effect.
    Read(PathBuf, Vec<u8>),
}

impl From<PathBuf> for KeyList {
    fn from(path: PathBuf) -> Self {
        Self::File(path)
    }
}

impl KeyList {
    /// Returns the path of the file, also when its content was read before.
    #[must_use]
    pub fn path(&self) -> &Path {
        let (Self::File(path) | Self::Read(path, _)) = self;
        path
    }

    fn bytes(&self, field: &'static str) -> Result<Cow<'_, [u8]>> {
        match self {
            Self::File(path) => read_named(field, path).map(Cow::Owned),
            Self::Read(_, bytes) => Ok(Cow::Borrowed(bytes)),
        }
    }
}

/// Reads a file that the setting `field` names. It must be a regular file of at most a mebibyte.
///
/// # Errors
/// `Invalid` naming the setting and the file.
pub fn read_named(field: &'static str, path: &Path) -> Result<Vec<u8>> {
    agentcoord_fs::open::read_named(path, LIST).map_err(|e| {
        Error::invalid(
            field,
            path.display().to_string(),
            format!("a file of at most 1 MiB that can be read ({e})"),
        )
    })
}

impl Approvers {
    /// Reads the files, except those that were read before.
    ///
    /// # Errors
    /// `Invalid` naming the file and line that cannot be read: then no vote counts.
    pub fn read(&self) -> Result<Roll> {
        let allowed = &self.allowed_signers;
        let mut roll =
            Roll::parse(&allowed.bytes("approvers")?).map_err(|wrong| wrong.in_file("approvers", allowed.path()))?;
        if let Some(revoked) = &self.revoked_keys {
            let bytes = revoked.bytes("revoked_approvers")?;
            roll.revoke(&bytes)
                .map_err(|wrong| wrong.in_file("revoked_approvers", revoked.path()))?;
        }
        Ok(roll)
    }
}

/// Returns the text that a person signs for a verdict, byte for byte: six lines, each of which ends with a line feed.
///
/// `ssh-keygen -Y sign -n agentcoord-approval` over this text creates the signature of a vote.
#[must_use]
pub fn statement(namespace: &str, approval: &Approval, verdict: Verdict) -> String {
    spell(namespace, &approval.id, &approval.digest, verdict, approval.expires_at)
}

fn spell(namespace: &str, approval: &Id, digest: &str, verdict: Verdict, expires_at: WallMs) -> String {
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
