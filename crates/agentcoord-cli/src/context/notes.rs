//! Prints a command's notes and warnings to stderr, or collects them when its output is shown elsewhere.

use agentcoord_caller::{Notice, NoticeLog, Reporter};

use crate::output;

/// What happens to notes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Mode {
    Print,
    /// `--quiet`.
    Discard,
    /// They become part of a response, as in the dashboard.
    Collect,
}

/// The notes of one command. Each is shown only once.
#[derive(Debug)]
pub(super) struct Notes {
    mode: Mode,
    seen: NoticeLog,
}

impl Notes {
    pub(super) fn new(mode: Mode) -> Self {
        Self {
            mode,
            seen: NoticeLog::default(),
        }
    }

    /// Returns false if the caller won't see the note.
    pub(super) fn add(&self, text: &str) -> bool {
        if self.mode == Mode::Discard {
            return false;
        }

        if self.seen.add(text) && self.mode == Mode::Print {
            output::complain(&format!("note: {text}\n"));
        }
        true
    }
}

impl Reporter for Notes {
    fn report(&self, notice: &Notice) -> bool {
        match (self.mode, notice) {
            (Mode::Collect, _) => self.seen.report(notice),
            (Mode::Print, Notice::CopiedStateDir { .. } | Notice::Fallback(_)) => {
                output::complain(&format!("warning: {notice}\n"));
                true
            }
            _ => self.add(&notice.to_string()),
        }
    }
}
