//! Sends signals to other processes, and catches those sent to this one.

use std::process::{Command, ExitStatus};

pub use crate::system::signals::*;

/// An alias for [`in_new_group`].
#[deprecated(note = "renamed to `in_new_group`")]
pub fn apart(command: &mut Command) -> &mut Command {
    in_new_group(command)
}

/// An alias for [`track_group`].
#[deprecated(note = "renamed to `track_group`")]
pub fn hold_group(pid: u32) {
    track_group(pid);
}

/// An alias for [`detach_from_terminal`].
#[deprecated(note = "renamed to `detach_from_terminal`")]
pub fn leave_terminal() {
    detach_from_terminal();
}

/// An alias for [`exit_signal`].
#[deprecated(note = "renamed to `exit_signal`")]
#[must_use]
pub fn that_ended(status: ExitStatus) -> Option<i32> {
    exit_signal(status)
}
