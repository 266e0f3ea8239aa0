//! The token that clients authenticate with.

use sha2::{Digest, Sha256};

/// A shorter token could be guessed.
const MIN_TOKEN_LENGTH: usize = 16;

/// A secret that clients send as `Authorization: Bearer TOKEN`.
#[derive(Clone)]
pub struct BearerToken {
    header: String,
}

/// A token is short enough to be guessed. The message is meant to follow the name of the token's variable.
#[derive(Debug, thiserror::Error)]
#[error("is too short; use at least {MIN_TOKEN_LENGTH} characters")]
pub struct TokenTooShort;

impl BearerToken {
    /// Accepts a token if it's long enough.
    pub fn new(token: &str) -> Result<Self, TokenTooShort> {
        if token.len() < MIN_TOKEN_LENGTH {
            return Err(TokenTooShort);
        }

        Ok(Self {
            header: format!("Bearer {token}"),
        })
    }

    /// Returns whether the value of an `Authorization` header presents this token.
    pub fn matches(&self, header: impl AsRef<[u8]>) -> bool {
        secrets_match(header, &self.header)
    }
}

/// Compares two secrets without revealing where they differ.
pub fn secrets_match(given: impl AsRef<[u8]>, expected: impl AsRef<[u8]>) -> bool {
    // Timing can only reveal where the two hashes differ, which says nothing about the secret.
    Sha256::digest(given) == Sha256::digest(expected)
}
