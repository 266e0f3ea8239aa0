//! The facts behind `status`, the inbox and the dashboard: what agents are doing, and what needs a person.

pub mod activity;
pub mod attention;
pub mod backlog;
pub mod location;
pub mod outcome;
pub mod task_state;
