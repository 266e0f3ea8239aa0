//! Agents that commit in one worktree.

mod contents;
mod fixture;
mod guard;
mod tasks;
mod user_hooks;
