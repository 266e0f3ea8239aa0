//! The audit log's hash chain, which can be recomputed from an export of the log.
//!
//! The hash of entry `n` is the SHA-256 of the following, concatenated: the hash of entry `n - 1` as 64 lowercase hex
//! digits, a space, `n` in decimal, a space, the entry's time in decimal milliseconds, a line feed, and the entry
//! exactly as it was appended. The chain starts from a hash of 64 zeros. Each hash therefore covers its entry's
//! content, position and time, and every earlier entry.

use std::fmt;
use std::str::FromStr;

use sha2::{Digest, Sha256};

use crate::error::{Error, Result};
use crate::time::WallMs;

/// The length of a hash in bytes.
const HASH_BYTES: usize = 32;
/// The length of a hash in hex digits.
pub const HASH_DIGITS: usize = 2 * HASH_BYTES;

pub(super) fn is_hex_digit(byte: u8) -> bool {
    matches!(byte, b'0'..=b'9' | b'a'..=b'f')
}

/// A hash that covers an entry and all earlier ones.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub struct Hash([u8; HASH_BYTES]);

impl Hash {
    /// The hash before the first entry.
    pub const ZERO: Self = Self([0; HASH_BYTES]);

    /// Computes the next entry's hash.
    #[must_use]
    pub fn then(&self, seq: u64, at: WallMs, entry: &str) -> Self {
        let mut sha = Sha256::new();
        sha.update(self.hex_digits());
        sha.update(format!(" {seq} {at}\n"));
        sha.update(entry);
        Self(sha.finalize().into())
    }

    fn hex_digits(&self) -> [u8; HASH_DIGITS] {
        let mut digits = [0; HASH_DIGITS];
        base16ct::lower::encode(&self.0, &mut digits).expect("two digits fit each byte");
        digits
    }
}

impl fmt::Display for Hash {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:x}", base16ct::HexDisplay(&self.0))
    }
}

impl fmt::Debug for Hash {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl FromStr for Hash {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self> {
        let invalid = || Error::invalid("hash", text, "64 lowercase hex digits");
        if text.len() != HASH_DIGITS {
            return Err(invalid());
        }

        let mut hash = [0; HASH_BYTES];
        base16ct::lower::decode(text, &mut hash).map_err(|_| invalid())?;
        Ok(Self(hash))
    }
}

/// A position in the chain: an entry count and the last entry's hash. It's formatted as `<seq> <hash>`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Head {
    /// The last entry's sequence number, or 0 at the start of the chain.
    pub seq: u64,
    /// Its hash.
    pub hash: Hash,
}

impl Head {
    /// The start of the chain, before the first entry.
    pub const START: Self = Self {
        seq: 0,
        hash: Hash::ZERO,
    };

    /// Advances by one entry. `at` is the backend's time when the entry was appended.
    #[must_use]
    pub fn then(&self, at: WallMs, entry: &str) -> Self {
        let seq = self.seq + 1;
        Self {
            seq,
            hash: self.hash.then(seq, at, entry),
        }
    }
}

impl fmt::Display for Head {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.seq, self.hash)
    }
}

impl FromStr for Head {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self> {
        let invalid = || Error::invalid("head", text, "a number, a space and 64 lowercase hex digits");
        let (seq, hash) = text.split_once(' ').ok_or_else(invalid)?;

        Ok(Self {
            seq: seq.parse().map_err(|_| invalid())?,
            hash: hash.parse().map_err(|_| invalid())?,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hash_follows_the_documented_format() {
        let first = Head::START.then(1_700_000_000_000, "{\"a\":1}");
        let text = format!("{} 1 1700000000000\n{{\"a\":1}}", "0".repeat(64));
        assert_eq!(first.hash.to_string(), crate::op::sha256(text.as_bytes()));

        let second = first.then(5, "é");
        assert_eq!(
            second.hash.to_string(),
            crate::op::sha256(format!("{} 2 5\né", first.hash).as_bytes())
        );
    }

    #[test]
    fn head_round_trips_through_text() {
        let head = Head::START.then(7, "x");
        assert_eq!(head.to_string().parse::<Head>().expect("a head"), head);

        let valid = head.to_string();
        for bad in [
            "",
            "1",
            "1 00",
            "x 00",
            &format!("1 {}", "+1".repeat(32)),
            &valid[..valid.len() - 1],
        ] {
            assert!(bad.parse::<Head>().is_err(), "{bad:?}");
        }
    }
}
