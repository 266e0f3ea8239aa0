//! Shows a long-running command's progress as a single line on stderr, if that's a terminal.

use std::time::Duration;

use agentcoord_views::context::Context;
use tokio::time::Instant;

use crate::terminal::{draw, stderr_is_terminal};

const TICK_INTERVAL: Duration = Duration::from_secs(1);
/// The bar's width, in columns.
const BAR_WIDTH: u64 = 30;

/// A progress bar. It draws nothing without a terminal or with `--quiet`.
#[derive(Debug)]
pub(crate) struct Progress {
    label: &'static str,
    total: u64,
    is_visible: bool,
}

impl Progress {
    /// Creates a bar for `total` items.
    pub(crate) fn new(context: &Context, label: &'static str, total: u64) -> Self {
        let is_visible = !context.options().quiet && stderr_is_terminal();
        Self {
            label,
            total: total.max(1),
            is_visible,
        }
    }

    pub(crate) fn set_position(&self, done: u64) {
        if !self.is_visible {
            return;
        }

        let filled = (done.min(self.total) * BAR_WIDTH / self.total) as usize;
        let bar = "#".repeat(filled) + &".".repeat(BAR_WIDTH as usize - filled);
        draw(&format!("\r{} {bar} {done}/{}", self.label, self.total));
    }

    /// Awaits work of unknown length, showing the elapsed time.
    pub(crate) async fn during<T>(context: &Context, label: &'static str, work: impl Future<Output = T>) -> T {
        let bar = Self::new(context, label, 0);
        let started = Instant::now();
        let mut seconds = tokio::time::interval_at(started + TICK_INTERVAL, TICK_INTERVAL);
        tokio::pin!(work);

        loop {
            tokio::select! {
                done = &mut work => return done,
                now = seconds.tick() => if bar.is_visible {
                    draw(&format!("\r{label} {} s", (now - started).as_secs()));
                },
            }
        }
    }
}

impl Drop for Progress {
    /// Erases the bar, to make room for a message.
    fn drop(&mut self) {
        if self.is_visible {
            draw("\r\u{1b}[K");
        }
    }
}
