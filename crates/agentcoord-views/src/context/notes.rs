//! Passes on a command's notes and warnings.

use std::sync::Mutex;

use agentcoord::settings::Channel;
use agentcoord_caller::{Notice, NoticeLog, Reporter};
use agentcoord_util::escape::escape_line;

/// Where the program shows notes and warnings.
#[derive(Clone, Copy, Debug)]
pub struct Console {
    /// Shows some prose.
    pub say: fn(&str),
    /// Shows a warning, unless it repeats the last one.
    pub warn: fn(&str),
    /// Returns whether a person can see what a child process writes to stderr.
    pub is_terminal: fn() -> bool,
    /// Starts showing the log, with this verbosity.
    pub start_logging: fn(u8),
}

/// The notes of one command. Each is shown only once.
#[derive(Debug)]
pub(super) struct Notes {
    pub(super) console: Console,
    is_quiet: bool,
    shown: NoticeLog,
    /// The notes so far, if the caller shows them itself.
    kept: Option<Mutex<Vec<String>>>,
}

impl Notes {
    pub(super) fn new(console: Console, is_quiet: bool) -> Self {
        Self {
            console,
            is_quiet,
            shown: NoticeLog::default(),
            kept: None,
        }
    }

    pub(super) fn keeping(console: Console) -> Self {
        Self {
            kept: Some(Mutex::default()),
            ..Self::new(console, true)
        }
    }

    pub(super) fn take_kept(&self) -> Vec<String> {
        let kept = self.kept.as_ref().and_then(|kept| kept.lock().ok());
        kept.map(|mut kept| std::mem::take(&mut *kept)).unwrap_or_default()
    }

    /// Returns false if the caller won't see the note.
    pub(super) fn add(&self, text: &str) -> bool {
        if let Some(Ok(mut kept)) = self.kept.as_ref().map(Mutex::lock) {
            kept.push(text.to_owned());
            return true;
        }
        if !self.is_quiet && self.shown.add(text) {
            (self.console.say)(&format!("note: {}\n", escape_line(text)));
        }
        !self.is_quiet
    }
}

impl Reporter for Notes {
    fn report(&self, notice: &Notice) -> bool {
        match notice {
            Notice::CopiedStateDir { .. } | Notice::Fallback(_) if !self.is_quiet => {
                (self.console.warn)(&notice.to_string());
                true
            }
            _ => self.add(&notice.to_string()),
        }
    }

    fn channel(&self) -> Channel {
        Channel::Terminal
    }
}
