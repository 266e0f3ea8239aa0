//! Shows a long-running command's progress as a single line on stderr, if that's a terminal.

use std::time::Duration;

use tokio::time::Instant;

use super::Context;
use crate::output::{draw, is_watched};

const SECOND: Duration = Duration::from_secs(1);
/// The bar's width, in columns.
const WIDTH: u64 = 30;

/// A progress bar. It draws nothing without a terminal or with `--quiet`.
#[derive(Debug)]
pub(crate) struct Progress {
    what: &'static str,
    total: u64,
    shown: bool,
}

impl Progress {
    /// Creates a bar for `total` items.
    pub(crate) fn new(context: &Context, what: &'static str, total: u64) -> Self {
        let shown = !context.options().quiet && is_watched();
        Self {
            what,
            total: total.max(1),
            shown,
        }
    }

    pub(crate) fn at(&self, done: u64) {
        if self.shown {
            let full = (done.min(self.total) * WIDTH / self.total) as usize;
            let bar = "#".repeat(full) + &".".repeat(WIDTH as usize - full);
            draw(&format!("\r{} {bar} {done}/{}", self.what, self.total));
        }
    }

    /// Awaits work of unknown length, showing the elapsed time.
    pub(crate) async fn during<T>(context: &Context, what: &'static str, work: impl Future<Output = T>) -> T {
        let (bar, began) = (Self::new(context, what, 0), Instant::now());
        let mut seconds = tokio::time::interval_at(began + SECOND, SECOND);
        tokio::pin!(work);
        loop {
            tokio::select! {
                done = &mut work => return done,
                now = seconds.tick() => if bar.shown { draw(&format!("\r{what} {} s", (now - began).as_secs())) },
            }
        }
    }
}

impl Drop for Progress {
    /// Erases the bar, to make room for a message.
    fn drop(&mut self) {
        if self.shown {
            draw("\r\u{1b}[K");
        }
    }
}
