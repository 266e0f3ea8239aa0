//! Rows at the bottom of the terminal that show work in progress, while everything else on stderr scrolls above them.

use std::io;
use std::sync::OnceLock;
use std::time::Duration;

use agentcoord_util::escape::escape_line;
use agentcoord_views::output::Colour;
use agentcoord_views::output::fitting::truncate_prose;
use console::Term;
use indicatif::{MultiProgress, ProgressBar, ProgressDrawTarget, ProgressFinish, ProgressStyle, TermLike};
use tabled::grid::util::string::get_line_width;

const TICK_INTERVAL: Duration = Duration::from_millis(200);
const MAX_DRAWS_PER_SECOND: u8 = 20;
/// The columns that a row needs for its spinner, its time and the spaces between its parts.
const ROW_MARGIN: usize = 7;
/// The indentation of a line below a row.
const DETAIL_MARGIN: usize = 4;

static ROWS: OnceLock<MultiProgress> = OnceLock::new();

/// Returns whether stderr is a terminal that can redraw lines.
pub(crate) fn is_supported() -> bool {
    !ROWS.get_or_init(open_rows).is_hidden()
}

fn open_rows() -> MultiProgress {
    if ProgressDrawTarget::stderr().is_hidden() {
        return MultiProgress::with_draw_target(ProgressDrawTarget::hidden());
    }
    // indicatif takes any terminal but its own for stdout.
    console::set_colors_enabled(console::colors_enabled_stderr());

    let terminal = Box::new(ClosableTerminal(Term::buffered_stderr()));
    MultiProgress::with_draw_target(ProgressDrawTarget::term_like_with_hz(terminal, MAX_DRAWS_PER_SECOND))
}

/// Takes the rows off the screen while `write` runs.
pub(super) fn write_above(write: impl FnOnce()) {
    match ROWS.get() {
        Some(rows) => rows.suspend(write),
        None => write(),
    }
}

/// One row, with its subject, its state and the time since it began. It disappears when it's dropped.
pub(crate) struct LiveRow {
    bar: ProgressBar,
    /// How many columns aren't available to the subject and the state.
    margin: usize,
}

impl LiveRow {
    pub(crate) fn new(subject: &str, colour: Colour) -> Self {
        let template = match colour {
            Colour::Never => "{spinner} {wide_msg} {prefix} {elapsed:>3}",
            Colour::Auto | Colour::Always => "{spinner:.cyan} {wide_msg} {prefix:.cyan} {elapsed:>3.dim}",
        };
        let bar = ROWS.get_or_init(open_rows).add(ProgressBar::new_spinner());
        let bar = bar.with_finish(ProgressFinish::AndClear);

        if let Ok(style) = ProgressStyle::with_template(template) {
            bar.set_style(style);
        }

        let row = Self {
            bar,
            margin: ROW_MARGIN,
        };
        row.set_subject(subject);
        row.bar.enable_steady_tick(TICK_INTERVAL);
        row
    }

    /// Adds a faint line below this row, which disappears when it's dropped.
    pub(crate) fn add_detail(&self, colour: Colour) -> Self {
        let template = match colour {
            Colour::Never => "    {wide_msg}",
            Colour::Auto | Colour::Always => "    {wide_msg:.dim}",
        };
        let rows = ROWS.get_or_init(MultiProgress::new);
        let bar = rows.insert_after(&self.bar, ProgressBar::new_spinner());

        if let Ok(style) = ProgressStyle::with_template(template) {
            bar.set_style(style);
        }
        Self {
            bar: bar.with_finish(ProgressFinish::AndClear),
            margin: DETAIL_MARGIN,
        }
    }

    pub(crate) fn set_subject(&self, subject: &str) {
        self.show_subject(&escape_line(subject));
    }

    pub(crate) fn set_state(&self, state: &str) {
        self.bar.set_prefix(escape_line(state));
        // The state may have left less room for the subject.
        self.show_subject(&self.bar.message());
    }

    /// Shortens an escaped subject to fit the row, because indicatif would cut it off without an ellipsis.
    fn show_subject(&self, subject: &str) {
        let (_, columns) = Term::stderr().size();
        let taken = self.margin + get_line_width(&self.bar.prefix());
        self.bar
            .set_message(truncate_prose(subject, usize::from(columns).saturating_sub(taken)));
    }
}

/// A terminal that may be closed at any time. indicatif panics if it can't draw, so this hides the failure from it.
/// The terminal is buffered, and only flushing writes to it.
#[derive(Debug)]
struct ClosableTerminal(Term);

impl TermLike for ClosableTerminal {
    fn flush(&self) -> io::Result<()> {
        // Nobody is left to see the rows.
        drop(self.0.flush());
        Ok(())
    }

    fn width(&self) -> u16 {
        self.0.width()
    }

    fn height(&self) -> u16 {
        self.0.height()
    }

    fn move_cursor_up(&self, lines: usize) -> io::Result<()> {
        self.0.move_cursor_up(lines)
    }

    fn move_cursor_down(&self, lines: usize) -> io::Result<()> {
        self.0.move_cursor_down(lines)
    }

    fn move_cursor_right(&self, columns: usize) -> io::Result<()> {
        self.0.move_cursor_right(columns)
    }

    fn move_cursor_left(&self, columns: usize) -> io::Result<()> {
        self.0.move_cursor_left(columns)
    }

    fn write_line(&self, line: &str) -> io::Result<()> {
        self.0.write_line(line)
    }

    fn write_str(&self, text: &str) -> io::Result<()> {
        self.0.write_str(text)
    }

    fn clear_line(&self) -> io::Result<()> {
        self.0.clear_line()
    }
}
