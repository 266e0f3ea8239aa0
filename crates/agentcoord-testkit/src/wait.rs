//! Waits for something that must happen, but that no event announces.
//!
//! Each function pauses between tries, and panics once [`TEST_TIMEOUT`] has passed. Its `what` argument completes the
//! sentence "timed out waiting for ...". The async functions need a running clock, because a paused one would jump
//! straight to the deadline.

use std::fmt::Debug;
use std::time::{Duration, Instant};

use crate::TEST_TIMEOUT;

const MIN_PAUSE: Duration = Duration::from_millis(1);
const MAX_PAUSE: Duration = Duration::from_millis(100);

/// Blocks until `condition` holds.
#[track_caller]
pub fn until(what: &str, mut condition: impl FnMut() -> bool) {
    until_ok(what, || if condition() { Ok(()) } else { Err(false) });
}

/// Blocks until `attempt` succeeds, and returns its value. A timeout shows the last error.
#[track_caller]
pub fn until_ok<T, E: Debug>(what: &str, mut attempt: impl FnMut() -> Result<T, E>) -> T {
    let started = Instant::now();
    loop {
        match attempt() {
            Ok(value) => return value,
            Err(seen) => std::thread::sleep(next_pause(what, started.elapsed(), &seen)),
        }
    }
}

/// Waits until `condition` holds.
pub async fn until_async(what: &str, mut condition: impl AsyncFnMut() -> bool) {
    let deadline = Deadline::new(what);
    while !for_future(what, condition()).await {
        deadline.pause(false).await;
    }
}

/// Waits until `attempt` succeeds, and returns its value. A timeout shows the last error.
pub async fn until_ok_async<T, E: Debug>(what: &str, mut attempt: impl AsyncFnMut() -> Result<T, E>) -> T {
    let deadline = Deadline::new(what);
    loop {
        match for_future(what, attempt()).await {
            Ok(value) => return value,
            Err(seen) => deadline.pause(seen).await,
        }
    }
}

/// Puts the same deadline on a future, such as one that waits for an event.
pub async fn for_future<T>(what: &str, future: impl Future<Output = T>) -> T {
    let result = tokio::time::timeout(TEST_TIMEOUT, future).await;
    result.unwrap_or_else(|_| panic!("timed out waiting for {what}"))
}

/// The same pauses and deadline, for a loop in a spawned task. rustc can't prove that [`until_async`] is `Send`.
#[derive(Debug)]
pub struct Deadline<'a> {
    what: &'a str,
    started: Instant,
}

impl<'a> Deadline<'a> {
    /// Starts waiting for `what`.
    #[must_use]
    pub fn new(what: &'a str) -> Self {
        Self {
            what,
            started: Instant::now(),
        }
    }

    /// Pauses after a failed try. A timeout shows `seen`.
    #[track_caller]
    pub fn pause(&self, seen: impl Debug) -> tokio::time::Sleep {
        tokio::time::sleep(next_pause(self.what, self.started.elapsed(), &seen))
    }
}

/// Returns the pause before the next try. It grows, so that a short wait ends promptly and a long one costs little.
#[track_caller]
fn next_pause(what: &str, waited: Duration, seen: &dyn Debug) -> Duration {
    assert!(
        waited < TEST_TIMEOUT,
        "timed out waiting for {what}; the last try gave: {seen:?}"
    );
    (waited / 4).clamp(MIN_PAUSE, MAX_PAUSE)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wait_pauses_between_tries_and_returns_the_first_success() {
        let mut results = [Err("no"), Err("not yet"), Ok(1), Ok(2)].into_iter();
        let started = Instant::now();

        assert_eq!(until_ok("a number", || results.next().expect("a result")), 1);
        assert!(started.elapsed() >= 2 * MIN_PAUSE);
    }

    #[test]
    #[should_panic(expected = "timed out waiting for an empty queue; the last try gave: [7]")]
    fn a_timeout_says_what_was_expected_and_what_was_seen() {
        next_pause("an empty queue", TEST_TIMEOUT, &[7]);
    }

    #[tokio::test(start_paused = true)]
    #[should_panic(expected = "timed out waiting for a reply")]
    async fn a_try_that_never_returns_times_out() {
        until_async("a reply", std::future::pending).await;
    }
}
