//! Lets a person change their mind about a run: [`tell`] sends a message to a task or to the run, and [`revert`] drops
//! a task's work.
//!
//! Both only change the run's record and its branch, so they work whether or not a team is running. A runner looks at
//! the record for anything new, in [`delivery`]. The rules that they all apply are in `record/feedback.rs`.

mod delivery;
mod line;
mod outcomes;
mod revert;
mod subject;
mod tell;

pub use self::line::DiffLine;
pub use self::outcomes::save_outcomes;
pub use self::revert::{Dropped, drop_result, make_cancellable};
pub use self::subject::find_run_name;
pub use self::tell::{Addressee, Effect, MAX_MESSAGE_BYTES, Told, tell};
