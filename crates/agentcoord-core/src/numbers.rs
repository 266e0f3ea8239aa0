//! Numbers with a meaning of their own. They have no text form that could be wrong, so errors can carry them.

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
    /// The number of the host's decision about the active engine. It is part of every fencing token.
    Epoch
}
number! {
    /// The number of a request within its client. Client and number together identify a mutation for ever.
    RequestNo
}
number! {
    /// Commit sequence number: the position of an event in the log, contiguous from 1.
    Csn
}
number! {
    /// A fencing token, below 2^53, strictly increasing within a namespace.
    ///
    /// After Kleppmann, "How to do distributed locking" (2016): a resource that remembers the highest token
    /// it has seen can refuse a holder that was paused past its lease.
    Token
}

/// Tokens from the beginning of one epoch to that of the next. An epoch is named after the second in which it began, and
/// no store gives as many tokens in a second. So a new epoch begins above all tokens, even those that a store has lost.
pub const TOKENS_OF_EPOCH: u64 = 1 << 23;
/// Tokens stay below this, so that they are exact in Lua, JSON and JavaScript.
pub const TOKEN_LIMIT: u64 = 1 << 53;
/// Tokens by which every millisecond moves the last one forward. No store gives as many in that time, and a second of them
/// is less than [`TOKENS_OF_EPOCH`], so a new epoch begins above them.
pub const TOKENS_OF_MS: u64 = 1 << 13;
/// The longest time that moves tokens at once, in milliseconds: about a year. A clock that was wrong once costs no more.
pub const TOKEN_LEAP: u64 = 1 << 35;
/// Time moves no token beyond this. The rest, 2^43 tokens, is given one by one, so time alone never uses up the tokens.
pub const TOKENS_OF_TIME: u64 = TOKEN_LIMIT - (1 << 43);

impl Token {
    /// Computes the first token of an epoch. It may be too large for a token; see [`Token::next`].
    #[must_use]
    pub fn first(epoch: Epoch) -> Self {
        Self(epoch.0.saturating_mul(TOKENS_OF_EPOCH))
    }

    /// Moves the last token by some milliseconds.
    ///
    /// Tokens rise with time, so that a store that comes back without its last changes gives none again that it had given
    /// since: it is later now than it was then.
    #[must_use]
    pub fn after(self, ms: u64) -> Self {
        // Rounded down, so that tokens that were given meanwhile add nothing. A store that was set back has not given
        // them, and must still get above them by time alone.
        let later = (self.0 / TOKENS_OF_MS + ms.min(TOKEN_LEAP)) * TOKENS_OF_MS;
        self.max(Self(later.min(TOKENS_OF_TIME)))
    }

    /// Gives the token after this one in an epoch; none when there are no more (refused, never wrapped).
    #[must_use]
    pub fn next(self, epoch: Epoch) -> Option<Self> {
        // An epoch that has given very many tokens reaches into the next one.
        let next = Self(self.0 + 1).max(Self::first(epoch));
        (next.0 < TOKEN_LIMIT).then_some(next)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tokens_rise_within_an_epoch_and_into_the_next() {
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
    fn a_store_that_is_set_back_gives_only_tokens_above_those_that_it_has_lost() {
        let (epoch, kept) = (Epoch(7), Token::first(Epoch(7)));
        // It gives tokens at different times, the last ones 400 ms after the state that it comes back with.
        let mut lost = kept;
        for ms in [0, 1, 99, 0, 300] {
            lost = (0..50).fold(lost.after(ms), |token, _| token.next(epoch).expect("it fits"));
        }
        let again = kept.after(401).next(epoch).expect("it fits");
        assert!(again > lost, "{again} {lost}");
    }

    #[test]
    fn time_alone_never_uses_up_the_tokens() {
        let (mut token, epoch) = (Token::first(Epoch(7)), Epoch(7));
        assert_eq!(
            token.after(u64::MAX),
            token.after(TOKEN_LEAP),
            "a clock that was wrong by ages"
        );
        for _ in 0..100 {
            let next = token.after(u64::MAX).next(epoch).expect("there are tokens left");
            assert!(next > token);
            token = next;
        }
        assert!(TOKEN_LIMIT - token.0 > 1 << 42, "{token}");
    }

    #[test]
    fn token_that_does_not_fit_is_refused_not_wrapped() {
        assert_eq!(Token(0).next(Epoch(TOKEN_LIMIT / TOKENS_OF_EPOCH)), None);
        assert_eq!(Token(0).next(Epoch(u64::MAX)), None);
        assert_eq!(Token(TOKEN_LIMIT - 1).next(Epoch(1)), None);
    }
}
