//! The active faults, the requests they apply to, and how often they've fired.
//!
//! This module only decides; the links apply the faults.

use std::time::Duration;

use super::frames;

/// Which requests a fault applies to, and how many. Requests are matched in their wire format.
#[derive(Clone, Debug)]
pub struct Requests {
    pattern: Pattern,
    remaining: Option<usize>,
}

#[derive(Clone, Debug)]
enum Pattern {
    Any,
    Containing(Vec<u8>),
    Word(Vec<u8>),
}

impl Requests {
    /// Matches every request, including handshakes.
    #[must_use]
    pub fn all() -> Self {
        Self {
            pattern: Pattern::Any,
            remaining: None,
        }
    }

    /// Matches requests that contain these bytes anywhere. Note that a request to load a library contains the names of
    /// all its functions; see [`Requests::naming`].
    ///
    /// # Panics
    /// If `bytes` is empty, because every request would match.
    #[must_use]
    pub fn containing(bytes: impl AsRef<[u8]>) -> Self {
        let bytes = bytes.as_ref().to_vec();
        assert!(!bytes.is_empty(), "specify the bytes to match, or use Requests::all()");
        Self {
            pattern: Pattern::Containing(bytes),
            remaining: None,
        }
    }

    /// Matches requests with this whole word, ignoring case: a command, a key, or the function of an FCALL.
    #[must_use]
    pub fn naming(word: impl AsRef<[u8]>) -> Self {
        Self {
            pattern: Pattern::Word(word.as_ref().to_vec()),
            remaining: None,
        }
    }

    /// Limits the match to the next `times` requests.
    #[must_use]
    pub fn times(mut self, times: usize) -> Self {
        self.remaining = Some(times);
        self
    }

    /// Returns whether a request matches, and counts it if so.
    fn try_match(&mut self, request: &[u8]) -> bool {
        let is_match = match &self.pattern {
            Pattern::Any => true,
            Pattern::Containing(bytes) => request.windows(bytes.len()).any(|part| part == bytes),
            Pattern::Word(word) => frames::parse_words(request)
                .iter()
                .any(|part| part.eq_ignore_ascii_case(word)),
        };
        if !is_match || self.remaining == Some(0) {
            return false;
        }

        if let Some(remaining) = &mut self.remaining {
            *remaining -= 1;
        }
        true
    }
}

#[derive(Clone, Debug, Default)]
pub(super) struct Plan {
    pub(super) cut_requests: Option<Requests>,
    pub(super) cut_replies: Option<Requests>,
    pub(super) hold: Option<Requests>,
    pub(super) in_rounds: bool,
    pub(super) delay: Duration,
    pub(super) slice: Option<usize>,
    pub(super) half_open: bool,
    pub(super) refuse: bool,
    pub(super) request_edits: Edits,
    pub(super) reply_edits: Edits,
}

/// Strings to replace with others of the same length.
#[derive(Clone, Debug, Default)]
pub(super) struct Edits(Vec<(Vec<u8>, Vec<u8>)>);

impl Edits {
    pub(super) fn add(&mut self, from: &str, to: &str) {
        assert!(
            from.len() == to.len() && from != to,
            "the replacement must be a different string of the same length"
        );
        self.0.push((from.into(), to.into()));
    }

    pub(super) fn apply(&self, frame: &mut [u8]) {
        for (from, to) in &self.0 {
            while let Some(at) = frame.windows(from.len()).position(|part| part == from) {
                frame[at..at + to.len()].copy_from_slice(to);
            }
        }
    }
}

impl Plan {
    pub(super) fn cuts_request(&mut self, request: &[u8]) -> bool {
        self.cut_requests
            .as_mut()
            .is_some_and(|requests| requests.try_match(request))
    }

    pub(super) fn cuts_reply(&mut self, request: &[u8]) -> bool {
        self.cut_replies
            .as_mut()
            .is_some_and(|requests| requests.try_match(request))
    }

    pub(super) fn holds(&mut self, request: &[u8]) -> bool {
        self.hold.as_mut().is_some_and(|requests| requests.try_match(request))
    }
}

/// Counts since the proxy started.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Counts {
    pub(super) accepted: usize,
    pub(super) rounds: usize,
    pub(super) cuts: usize,
    pub(super) held: usize,
    pub(super) delivered: usize,
}

#[cfg(test)]
mod tests {
    use super::*;

    const LOCK: &[u8] = b"*2\r\n$5\r\nFCALL\r\n$12\r\nlock_acquire\r\n";
    const LOAD: &[u8] = b"*2\r\n$8\r\nFUNCTION\r\n$14\r\n-- lock_acquire\r\n";

    #[test]
    fn naming_matches_words_and_containing_matches_substrings() {
        assert!(Requests::all().try_match(LOAD));
        assert!(
            Requests::containing("lock_acquire").try_match(LOCK)
                && Requests::containing("lock_acquire").try_match(LOAD)
        );
        assert!(Requests::naming("lock_acquire").try_match(LOCK) && !Requests::naming("lock_acquire").try_match(LOAD));
        assert!(Requests::naming("fcall").try_match(LOCK) && !Requests::containing("fcall").try_match(LOCK));
    }

    #[test]
    fn only_matching_requests_are_counted() {
        let mut once = Requests::naming("FCALL").times(1);
        assert!(!once.try_match(LOAD) && once.try_match(LOCK) && !once.try_match(LOCK));
        assert!(!Requests::all().times(0).try_match(LOCK));
    }
}
