//! The exit codes. Scripts depend on them, so add new ones but never change existing ones.
//!
//! `run` and `locks run` otherwise exit with their command's code.

use std::process::ExitStatus;

use agentcoord_system::signals::{self, Signal};

/// What each code means, as a Markdown table.
pub const EXIT_CODE_TABLE: &str = "\
| code | meaning |
|---|---|
| 0 | success |
| 1 | unexpected failure |
| 2 | invalid input, incorrect usage or an ambiguous ID |
| 3 | not found |
| 4 | another agent holds the lock, or `--wait` ran out before you got it |
| 5 | refused by a rule, not allowed in the current state, or rejected by a person |
| 6 | there's no task or message yet, or what you're waiting for is still pending |
| 7 | the backend is unavailable; nothing was written |
| 8 | a check failed (`hung --check`, `audit verify`, `tasks work`, `tasks wait`), or a stored record is unreadable |
| 9 | the lock, claim or session was lost: it has expired, was released or has another owner |
| 10 | the outcome is unknown: the request may or may not have been executed |
| 11 | expired (an approval) or cancelled (an approval, task or landing) |
| 12 | merge conflict: resolve it before the branch can land |
| 126, 127 | `run`, `tasks work`: the command couldn't be executed (126) or wasn't found (127) |
| 128 + n | killed by signal n (130 SIGINT, 143 SIGTERM); for `run`, the signal that killed its command |
";

use serde::Serialize;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub enum Exit {
    /// 0
    Done,
    /// 1
    Failed,
    /// 2
    Invalid,
    /// 3
    NotFound,
    /// 4
    Held,
    /// 5
    Refused,
    /// 6
    Nothing,
    /// 7
    Unavailable,
    /// 8
    CheckFailed,
    /// 9
    Stale,
    /// 10
    OutcomeUnknown,
    /// 11
    Expired,
    /// 12
    Conflict,
    /// The exit code of a command that was run, or one that the caller chose.
    Code(u8),
    /// Killed by a signal.
    Signal(u8),
}

impl Exit {
    pub fn code(self) -> u8 {
        match self {
            Self::Done => 0,
            Self::Failed => 1,
            Self::Invalid => 2,
            Self::NotFound => 3,
            Self::Held => 4,
            Self::Refused => 5,
            Self::Nothing => 6,
            Self::Unavailable => 7,
            Self::CheckFailed => 8,
            Self::Stale => 9,
            Self::OutcomeUnknown => 10,
            Self::Expired => 11,
            Self::Conflict => 12,
            Self::Code(code) => code,
            Self::Signal(signal) => 128_u8.wrapping_add(signal),
        }
    }
}

impl From<ExitStatus> for Exit {
    fn from(status: ExitStatus) -> Self {
        let to_byte = |number: i32| u8::try_from(number).unwrap_or(1);

        match (status.code(), signals::exit_signal(status)) {
            (_, Some(signal)) => Self::Signal(to_byte(signal)),
            (Some(code), None) => Self::Code(to_byte(code)),
            (None, None) => Self::Failed,
        }
    }
}

impl From<Signal> for Exit {
    fn from(signal: Signal) -> Self {
        Self::Signal(u8::try_from(signal.as_raw()).unwrap_or(0))
    }
}
