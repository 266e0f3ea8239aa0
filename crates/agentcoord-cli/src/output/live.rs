//! Rows at the bottom of the terminal that show work in progress, while everything else on stderr scrolls above them.

use std::sync::OnceLock;
use std::time::Duration;

use agentcoord_util::escape::escape_line;
use indicatif::{MultiProgress, ProgressBar, ProgressFinish, ProgressStyle};

use super::Colour;

const TICK_INTERVAL: Duration = Duration::from_millis(200);

static ROWS: OnceLock<MultiProgress> = OnceLock::new();

/// Returns whether stderr is a terminal that can redraw lines.
pub(crate) fn is_supported() -> bool {
    !ROWS.get_or_init(MultiProgress::new).is_hidden()
}

/// Takes the rows off the screen while `write` runs.
pub(super) fn write_above(write: impl FnOnce()) {
    match ROWS.get() {
        Some(rows) => rows.suspend(write),
        None => write(),
    }
}

/// One row, with its subject, its state and the time since it began. It disappears when it's dropped.
pub(crate) struct LiveRow(ProgressBar);

impl LiveRow {
    pub(crate) fn new(subject: &str, colour: Colour) -> Self {
        let template = match colour {
            Colour::Never => "{spinner} {wide_msg} {prefix} {elapsed:>3}",
            Colour::Auto | Colour::Always => "{spinner:.cyan} {wide_msg} {prefix:.cyan} {elapsed:>3.dim}",
        };
        let bar = ROWS.get_or_init(MultiProgress::new).add(ProgressBar::new_spinner());
        let bar = bar
            .with_finish(ProgressFinish::AndClear)
            .with_message(escape_line(subject));

        if let Ok(style) = ProgressStyle::with_template(template) {
            bar.set_style(style);
        }
        bar.enable_steady_tick(TICK_INTERVAL);
        Self(bar)
    }

    pub(crate) fn set_subject(&self, subject: &str) {
        self.0.set_message(escape_line(subject));
    }

    pub(crate) fn set_state(&self, state: &str) {
        self.0.set_prefix(escape_line(state));
    }
}
