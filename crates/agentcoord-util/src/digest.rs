//! Digests that tell whether something has changed.

use sha2::{Digest, Sha256};

/// Hashes a list of parts. Their lengths are included, so two different lists never run together into the same input.
pub fn digest(parts: impl IntoIterator<Item = impl AsRef<[u8]>>) -> String {
    let mut hash = Sha256::new();
    for part in parts {
        hash.update((part.as_ref().len() as u64).to_le_bytes());
        hash.update(part);
    }
    base16ct::lower::encode_string(&hash.finalize())
}

/// The first 32 of the 64 hex digits of [`digest`].
pub fn short_digest(parts: impl IntoIterator<Item = impl AsRef<[u8]>>) -> String {
    digest(parts)[..32].to_owned()
}
