//! Agents that commit in one worktree.

mod authorship;
mod contents;
mod fixture;
mod guard;
mod histories;
mod shared_checkout;
mod tasks;
mod user_hooks;
