//! Tests of `land`, and of the scratch worktree that it shares with `try` and `commit`.

mod auto_merge;
mod blame;
mod commits;
mod conflicts;
mod ctrl_c;
mod dependencies;
mod estimate;
mod fairness;
pub(crate) mod fixture;
mod git_settings;
mod history;
mod in_worker;
mod library;
mod main_branch;
mod no_wait;
mod queue;
mod recording;
mod reinstall;
mod review;
mod scratch_worktree;
mod setup;
mod slots;
mod task_branches;
mod undoing;
mod waits;
mod while_queued;
