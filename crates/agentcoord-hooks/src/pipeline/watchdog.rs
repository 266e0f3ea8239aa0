//! Runs work on a thread that can be abandoned, so that a hook neither hangs nor crashes.

use std::sync::mpsc;
use std::thread;
use std::time::Duration;

const STACK_BYTES: usize = 8 << 20;

/// Work that's running on its own thread.
#[derive(Debug)]
pub struct Watchdog<T> {
    result: mpsc::Receiver<T>,
}

impl<T: Send + 'static> Watchdog<T> {
    /// Starts `work`.
    pub fn spawn(work: impl FnOnce() -> T + Send + 'static) -> Self {
        let (sender, result) = mpsc::channel();

        // Sending only fails if the work has been abandoned.
        let run = move || drop(sender.send(work()));

        let builder = thread::Builder::new().name("agentcoord-hook".to_owned());
        if let Err(error) = builder.stack_size(STACK_BYTES).spawn(run) {
            // The sender has been dropped, so `wait` returns at once.
            tracing::debug!(%error, "could not start a thread");
        }
        Self { result }
    }

    /// Waits for the result. Returns `None` if the work takes too long, has panicked, or couldn't be started.
    #[must_use]
    pub fn wait(self, limit: Duration) -> Option<T> {
        self.result.recv_timeout(limit).ok()
    }
}

#[cfg(test)]
mod tests {
    use agentcoord_testkit::TEST_TIMEOUT;

    use super::*;

    #[test]
    fn finished_work_gives_its_result() {
        assert_eq!(Watchdog::spawn(|| 1).wait(TEST_TIMEOUT), Some(1));
    }

    #[test]
    fn panic_gives_no_result() {
        assert_eq!(Watchdog::<u8>::spawn(|| panic!("a bug")).wait(TEST_TIMEOUT), None);
    }

    #[test]
    fn hang_gives_no_result() {
        let (_sender, never_ready) = mpsc::channel::<u8>();

        let watchdog = Watchdog::spawn(move || never_ready.recv());

        assert_eq!(watchdog.wait(Duration::from_millis(1)), None);
    }
}
