//! What tells one Python step from another, apart from its name.

use agentcoord_core::workflow::SavedStep;
use agentcoord_util::digest::digest;

/// How many hex digits stand for the function, and how many for the arguments.
const FUNCTION_DIGITS: usize = 8;
const ARGUMENT_DIGITS: usize = 16;
/// Follows the digits of a fingerprint that's complete.
const COMPLETE_SUFFIX: &str = "x";

#[derive(Clone, Debug)]
pub(crate) struct Fingerprint {
    /// Of the function, and then of its plain arguments.
    pub(super) digest: String,
    /// Whether another call with this digest would do the same thing.
    pub(super) is_complete: bool,
}

impl Fingerprint {
    pub(super) fn new(function: &str, arguments: &str, is_complete: bool) -> Self {
        let (function, arguments) = (digest([function]), digest([arguments]));
        Self {
            digest: [&function[..FUNCTION_DIGITS], &arguments[..ARGUMENT_DIGITS]].concat(),
            is_complete,
        }
    }

    pub(super) fn read(step: &SavedStep) -> Option<Self> {
        let stored = step.fingerprint.as_deref()?;
        let (digest, suffix) = stored.split_at_checked(FUNCTION_DIGITS + ARGUMENT_DIGITS)?;
        Some(Self {
            digest: digest.to_owned(),
            is_complete: suffix == COMPLETE_SUFFIX,
        })
    }

    pub(super) fn encode(self) -> String {
        let suffix = if self.is_complete { COMPLETE_SUFFIX } else { "" };
        self.digest + suffix
    }

    pub(super) fn has_same_function(&self, other: &Self) -> bool {
        self.digest.get(..FUNCTION_DIGITS) == other.digest.get(..FUNCTION_DIGITS)
    }
}
