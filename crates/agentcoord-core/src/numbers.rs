//! Numeric newtypes. They need no parsing or validation, so the error type can depend on them.

use std::fmt;

use serde::{Deserialize, Serialize};

macro_rules! number {
    ($(#[$doc:meta])* $name:ident) => {
        $(#[$doc])*
        #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
        #[serde(transparent)]
        pub struct $name(pub u64);

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                write!(f, "{}", self.0)
            }
        }
    };
}

number! {
    /// Numbers each of the host's decisions about which backend is active. It's part of every fencing token.
    Epoch
}
number! {
    /// A request's sequence number within its client. Together, the client and this number permanently identify a
    /// mutation.
    RequestNo
}
number! {
    /// A commit sequence number: an event's position in the log. Positions start at 1 and have no gaps.
    Csn
}
number! {
    /// A fencing token. Tokens are below 2^53, and strictly increase within a namespace.
    ///
    /// As described in Kleppmann's "How to do distributed locking" (2016), a resource that remembers the highest token
    /// it has seen can reject a holder that was paused until after its lease expired.
    Token
}

/// The distance between the first tokens of consecutive epochs. An epoch is numbered after the second in which it
/// began, and no backend issues this many tokens per second. A new epoch therefore starts above every earlier token,
/// even ones that a backend has lost.
pub const TOKENS_OF_EPOCH: u64 = 1 << 23;
/// Tokens stay below this limit so that Lua, JSON and JavaScript can represent them exactly.
pub const TOKEN_LIMIT: u64 = 1 << 53;
/// How far the token counter advances per millisecond. No backend issues tokens this fast, and a second's worth is less
/// than [`TOKENS_OF_EPOCH`], so a new epoch still starts above them.
pub const TOKENS_OF_MS: u64 = 1 << 13;
/// The most elapsed time that can advance the counter at once, in milliseconds (about a year). This caps the damage
/// from a single bad clock reading.
pub const TOKEN_LEAP: u64 = 1 << 35;
/// Elapsed time never advances the counter beyond this. The remaining 2^43 tokens are issued one at a time, so time
/// alone can't exhaust them.
pub const TOKENS_OF_TIME: u64 = TOKEN_LIMIT - (1 << 43);

impl Token {
    /// Returns an epoch's first token. The result may be out of range (see [`Token::next`]).
    #[must_use]
    #[doc(hidden)]
    pub fn first(epoch: Epoch) -> Self {
        Self(epoch.0.saturating_mul(TOKENS_OF_EPOCH))
    }

    /// Advances the last issued token by `ms` milliseconds of elapsed time.
    ///
    /// Tokens increase with time so that a backend that restarts without its latest changes never reissues a token. By
    /// then, enough time has passed to move it past any that it lost.
    #[must_use]
    #[doc(hidden)]
    pub fn after(self, ms: u64) -> Self {
        // Round down, so that tokens issued in the meantime add nothing. A backend that was rolled back has no record
        // of those, and has to get past them on elapsed time alone.
        let later = (self.0 / TOKENS_OF_MS + ms.min(TOKEN_LEAP)) * TOKENS_OF_MS;
        self.max(Self(later.min(TOKENS_OF_TIME)))
    }

    /// Returns the next token in the given epoch, or `None` if tokens have run out. They never wrap around.
    #[must_use]
    #[doc(hidden)]
    pub fn next(self, epoch: Epoch) -> Option<Self> {
        // An epoch that issues a huge number of tokens spills over into the next epoch's range.
        let next = Self(self.0 + 1).max(Self::first(epoch));
        (next.0 < TOKEN_LIMIT).then_some(next)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tokens_increase_within_and_across_epochs() {
        let first = Token(0).next(Epoch(7)).expect("fits");
        assert_eq!(first, Token::first(Epoch(7)));
        assert_eq!(first.next(Epoch(7)), Some(Token(first.0 + 1)));
        assert_eq!(first.next(Epoch(8)), Some(Token::first(Epoch(8))));

        let beyond = Token(Token::first(Epoch(9)).0 + 3);
        assert_eq!(
            beyond.next(Epoch(8)),
            Some(Token(beyond.0 + 1)),
            "an epoch with many tokens runs into the next"
        );
    }

    #[test]
    fn rolled_back_backend_never_reissues_a_token() {
        let epoch = Epoch(7);
        let restored = Token::first(epoch);

        // The backend issues tokens for 400 ms, and then loses them all.
        let mut lost = restored;
        for ms in [0, 1, 99, 0, 300] {
            lost = (0..50).fold(lost.after(ms), |token, _| token.next(epoch).expect("it fits"));
        }

        let next = restored.after(401).next(epoch).expect("it fits");
        assert!(next > lost, "{next} {lost}");
    }

    #[test]
    fn time_alone_never_exhausts_the_tokens() {
        let epoch = Epoch(7);
        let mut token = Token::first(epoch);
        assert_eq!(
            token.after(u64::MAX),
            token.after(TOKEN_LEAP),
            "a huge clock jump is capped"
        );

        for _ in 0..100 {
            let next = token.after(u64::MAX).next(epoch).expect("there are tokens left");
            assert!(next > token);
            token = next;
        }
        assert!(TOKEN_LIMIT - token.0 > 1 << 42, "{token}");
    }

    #[test]
    fn token_overflow_is_refused_instead_of_wrapping() {
        assert_eq!(Token(0).next(Epoch(TOKEN_LIMIT / TOKENS_OF_EPOCH)), None);
        assert_eq!(Token(0).next(Epoch(u64::MAX)), None);
        assert_eq!(Token(TOKEN_LIMIT - 1).next(Epoch(1)), None);
    }
}
