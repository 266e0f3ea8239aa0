//! Turns the branch in a worktree into a submission, or says why it can't be one yet.
//!
//! [`plan`] has the steps in order. Unless the request is a [`repeat`], it works out the branch's [`intent`] and gives
//! the commits a [`trial`] on the target. The result is a [`Draft`], which the caller then submits.

mod claim_log;
mod committed;
mod draft;
mod intent;
mod plan;
mod pre_commit;
mod pull_requests;
mod repeat;
mod request;
mod settings;
mod trial;

pub use claim_log::{NextClaim, record_claim};
pub use draft::Draft;
pub use intent::TaskChoice;
pub use pull_requests::OpenPullRequest;
pub use request::{Plan, Request};
