//! A submission is a fact: these commits, from this branch, for this task, onto this target.

mod record;
mod state;

pub(crate) use record::PushedRequest;
pub use record::{CheckRun, Claim, Home, Options, Seen, Submission};
pub(crate) use state::Event;
pub use state::{FailedCheck, LandingFailure, ReviewFailure, State, Withdrawal, WorkerError};
