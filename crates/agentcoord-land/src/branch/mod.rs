//! Gives each task a branch, and moves a worktree between them without losing uncommitted work.

mod aside;
mod binding;
mod switch;

pub(crate) use aside::has_work_set_aside;
pub(crate) use binding::{Binding, list_bindings};
pub(crate) use switch::find_way_back;
pub use switch::{Switched, Work, find_free_name};
