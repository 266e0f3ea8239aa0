//! Branches that land on main: from worktrees, one after another, each state checked.

mod checks;
mod interruptions;
mod landing;
mod merging;
mod yard;
