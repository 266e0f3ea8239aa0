//! Tests of `land`, and of the scratch worktree that it shares with `try` and `commit`.

mod auto_merge;
mod commits;
mod conflicts;
mod ctrl_c;
mod dependencies;
mod estimate;
pub(crate) mod fixture;
mod git_settings;
mod history;
mod in_worker;
mod main_branch;
mod no_wait;
mod queue;
mod recording;
mod reinstall;
mod scratch_worktree;
mod setup;
mod slots;
mod stale_start;
mod waits;
mod while_queued;
