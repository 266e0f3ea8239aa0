//! Moves refs once a commit has passed the check: the target, here and on the remote, and then the branch itself.

mod fast_forward;
mod follow;
mod github;
mod home;
mod obstacles;
mod pull_request;
mod push;
mod readiness;

pub(crate) use fast_forward::{Detached, FastForward, ensure_movable, ensure_not_busy};
pub use follow::follow;
pub(crate) use github::GitHub;
pub(crate) use obstacles::{find_uncommitted_in_the_way, find_unversioned_in_the_way};
pub(crate) use pull_request::{PullRequest, pushed_ref};
pub use push::push_branch;
pub(crate) use push::{INQUIRY_LIMIT, push};
