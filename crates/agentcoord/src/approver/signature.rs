//! Verifies signatures in the SSHSIG format, which `ssh-keygen -Y sign` produces.

use std::fmt;

use ring::digest::{SHA256, digest};
use ring::signature::{
    ECDSA_P256_SHA256_FIXED, ECDSA_P384_SHA384_FIXED, ED25519, RSA_PKCS1_1024_8192_SHA256_FOR_LEGACY_USE_ONLY,
    RSA_PKCS1_1024_8192_SHA512_FOR_LEGACY_USE_ONLY, RsaPublicKeyComponents, UnparsedPublicKey, VerificationAlgorithm,
};
use ssh_key::public::{EcdsaPublicKey, KeyData, RsaPublicKey};
use ssh_key::{Algorithm, EcdsaCurve, HashAlg, SshSig};

use super::SIGNATURE_NAMESPACE;

/// The longest RSA modulus that we can verify, in bytes.
const MAX_RSA_MODULUS_BYTES: usize = 1024;

/// Why a vote doesn't count.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Doubt {
    /// The vote isn't signed.
    Unsigned,
    /// The signature is malformed, or uses an unsupported algorithm.
    Unreadable(String),
    /// The signature was made for a different SSH signature namespace, which this variant holds.
    OtherPurpose(String),
    /// The signature doesn't match this vote. Either it's invalid, or it was made for a different approval, content,
    /// verdict or expiry time.
    Forged,
    /// The key isn't listed.
    UnknownKey(String),
    /// The key is listed, but not under the voter's name.
    NotTheirKey(String),
    /// The key is listed, but not for approvals.
    OtherUse(String),
    /// The key is listed, but has expired or isn't valid yet.
    KeyNotValidNow(String),
    /// The key has been revoked.
    KeyRevoked(String),
    /// The same person, or the same key, has already voted.
    VotedBefore,
    /// The voter requested the approval.
    OwnRequest,
    /// The voter isn't one of the approval's eligible voters.
    NotEligible,
    /// The voter isn't a person.
    NotAPerson,
}

impl Doubt {
    /// Returns the reason as a snake_case identifier.
    #[must_use]
    pub fn word(&self) -> &'static str {
        match self {
            Self::Unsigned => "unsigned",
            Self::Unreadable(_) => "unreadable_signature",
            Self::OtherPurpose(_) => "other_purpose",
            Self::Forged => "forged",
            Self::UnknownKey(_) => "unknown_key",
            Self::NotTheirKey(_) => "not_their_key",
            Self::OtherUse(_) => "other_use",
            Self::KeyNotValidNow(_) => "key_not_valid_now",
            Self::KeyRevoked(_) => "key_revoked",
            Self::VotedBefore => "already_voted",
            Self::OwnRequest => "own_request",
            Self::NotEligible => "not_eligible",
            Self::NotAPerson => "humans_only",
        }
    }
}

impl fmt::Display for Doubt {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Unsigned => f.write_str("it is not signed"),
            Self::Unreadable(why) => write!(f, "its signature could not be read: {why}"),
            Self::OtherPurpose(given) => {
                write!(
                    f,
                    "its signature was made for `{}`, not for `{SIGNATURE_NAMESPACE}`",
                    given.escape_debug()
                )
            }
            Self::Forged => f.write_str("its signature does not match this approval, content, decision and expiry"),
            Self::UnknownKey(key) => write!(f, "its key {key} does not belong to any approver"),
            Self::NotTheirKey(key) => write!(f, "its key {key} belongs to another approver"),
            Self::OtherUse(key) => write!(f, "its key {key} is listed, but not for {SIGNATURE_NAMESPACE}"),
            Self::KeyNotValidNow(key) => write!(f, "its key {key} has expired or is not valid yet"),
            Self::KeyRevoked(key) => write!(f, "its key {key} has been revoked"),
            Self::VotedBefore => f.write_str("this person or key has already voted"),
            Self::OwnRequest => f.write_str("the requester of an approval cannot vote on it"),
            Self::NotEligible => f.write_str("the voter is not on this approval's list of voters"),
            Self::NotAPerson => f.write_str("only people can vote"),
        }
    }
}

/// Parses an ASCII-armored signature, and checks that it was made for a vote.
pub(super) fn parse(armored: &str) -> Result<SshSig, Doubt> {
    let signature = SshSig::from_pem(armored.trim_ascii()).map_err(unreadable)?;
    if signature.namespace() != SIGNATURE_NAMESPACE {
        return Err(Doubt::OtherPurpose(signature.namespace().to_owned()));
    }
    Ok(signature)
}

/// Returns a key's fingerprint, in the form `SHA256:...`.
pub(super) fn fingerprint(key: &KeyData) -> String {
    key.fingerprint(HashAlg::Sha256).to_string()
}

/// Verifies a signature over `text`, using the public key embedded in the signature.
pub(super) fn verify(signature: &SshSig, text: &str) -> Result<(), Doubt> {
    let signed = SshSig::signed_data(SIGNATURE_NAMESPACE, signature.hash_alg(), text.as_bytes()).map_err(unreadable)?;
    let bytes = signature.signature_bytes();

    match (signature.public_key(), signature.signature().algorithm()) {
        (KeyData::Ed25519(key), Algorithm::Ed25519) => verify_with(&ED25519, &key.0, &signed, bytes),
        (KeyData::Ecdsa(key), Algorithm::Ecdsa { curve }) if key.curve() == curve => verify_ecdsa(key, &signed, bytes),
        (KeyData::Rsa(key), Algorithm::Rsa { hash: Some(hash) }) => verify_rsa(key, hash, &signed, bytes),
        (KeyData::SkEd25519(key), Algorithm::SkEd25519) => {
            let (bytes, signed) = unwrap_security_key_signature(bytes, key.application(), &signed)?;
            verify_with(&ED25519, &key.public_key().0, &signed, bytes)
        }
        (KeyData::SkEcdsaSha2NistP256(key), Algorithm::SkEcdsaSha2NistP256) => {
            let (bytes, signed) = unwrap_security_key_signature(bytes, key.application(), &signed)?;
            let bytes = to_fixed_width(bytes, EcdsaCurve::NistP256)?;
            verify_with(&ECDSA_P256_SHA256_FIXED, key.ec_point().as_bytes(), &signed, &bytes)
        }
        (key, _) => Err(unsupported(&format!("{} keys", key.algorithm()))),
    }
}

fn unreadable(error: ssh_key::Error) -> Doubt {
    Doubt::Unreadable(error.to_string())
}

/// Builds the error for a signature that OpenSSH accepts but this module can't verify.
fn unsupported(what: &str) -> Doubt {
    Doubt::Unreadable(format!("{what} are not supported; sign with an Ed25519 key"))
}

fn verify_with(
    algorithm: &'static dyn VerificationAlgorithm,
    key: &[u8],
    signed: &[u8],
    signature: &[u8],
) -> Result<(), Doubt> {
    UnparsedPublicKey::new(algorithm, key)
        .verify(signed, signature)
        .map_err(|_| Doubt::Forged)
}

fn verify_rsa(key: &RsaPublicKey, hash: HashAlg, signed: &[u8], signature: &[u8]) -> Result<(), Doubt> {
    let (n, e) = (key.n().as_bytes(), key.e().as_bytes());
    if n.len() > MAX_RSA_MODULUS_BYTES {
        return Err(unsupported("RSA keys longer than 8192 bits"));
    }

    // As with `ssh-keygen`, a short key is acceptable if it's on the list of approvers.
    let algorithm = match hash {
        HashAlg::Sha256 => &RSA_PKCS1_1024_8192_SHA256_FOR_LEGACY_USE_ONLY,
        HashAlg::Sha512 => &RSA_PKCS1_1024_8192_SHA512_FOR_LEGACY_USE_ONLY,
        other => return Err(Doubt::Unreadable(format!("RSA with {other} is not supported"))),
    };

    RsaPublicKeyComponents { n, e }
        .verify(algorithm, signed, signature)
        .map_err(|_| Doubt::Forged)
}

fn verify_ecdsa(key: &EcdsaPublicKey, signed: &[u8], signature: &[u8]) -> Result<(), Doubt> {
    let algorithm: &'static dyn VerificationAlgorithm = match key.curve() {
        EcdsaCurve::NistP256 => &ECDSA_P256_SHA256_FIXED,
        EcdsaCurve::NistP384 => &ECDSA_P384_SHA384_FIXED,
        EcdsaCurve::NistP521 => return Err(unsupported("P-521 keys")),
    };

    let signature = to_fixed_width(signature, key.curve())?;
    verify_with(algorithm, key.as_sec1_bytes(), signed, &signature)
}

/// Converts an ECDSA signature to fixed-width form, with both integers padded to the size of the curve's field.
fn to_fixed_width(mut bytes: &[u8], curve: EcdsaCurve) -> Result<Vec<u8>, Doubt> {
    let width = match curve {
        EcdsaCurve::NistP256 => 32,
        EcdsaCurve::NistP384 => 48,
        EcdsaCurve::NistP521 => 66,
    };

    let mut fixed = Vec::with_capacity(2 * width);
    for _ in 0..2 {
        let (length, rest) = bytes.split_first_chunk::<4>().ok_or(Doubt::Forged)?;
        let length = u32::from_be_bytes(*length) as usize;
        let (number, rest) = rest.split_at_checked(length).ok_or(Doubt::Forged)?;
        bytes = rest;

        // The highest bit is the sign, so a positive number may start with a zero byte.
        let digits = number.strip_prefix(&[0]).unwrap_or(number);
        if digits.len() > width || matches!(number, [0x80..=0xff, ..]) {
            return Err(Doubt::Forged);
        }

        // SSH leaves out leading zeros, which the fixed format needs.
        fixed.resize(fixed.len() + width - digits.len(), 0);
        fixed.extend_from_slice(digits);
    }
    Ok(fixed)
}

/// Strips the flags and counter that a security key appends to its signature, and returns the bare signature along with
/// the data that the key signed. Fails unless the user touched the key.
fn unwrap_security_key_signature<'a>(
    bytes: &'a [u8],
    application: &str,
    signed: &[u8],
) -> Result<(&'a [u8], Vec<u8>), Doubt> {
    const USER_PRESENT: u8 = 1;

    let (signature, trailer) = bytes.split_last_chunk::<5>().ok_or(Doubt::Forged)?;
    if trailer[0] & USER_PRESENT == 0 {
        return Err(Doubt::Unreadable("the security key was not touched".to_owned()));
    }

    // OpenSSH's PROTOCOL.u2f defines this layout.
    let application = digest(&SHA256, application.as_bytes());
    let signed = digest(&SHA256, signed);
    Ok((signature, [application.as_ref(), trailer, signed.as_ref()].concat()))
}
