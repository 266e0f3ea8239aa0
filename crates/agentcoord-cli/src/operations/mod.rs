//! Steps that several commands share, and that involve arguments, prompts, signals or child processes. Commands use these
//! rather than each other.

pub(crate) mod agent_filter;
pub(crate) mod announcements;
pub(crate) mod checks;
pub(crate) mod land_workers;
pub(crate) mod locks;
pub(crate) mod reinstall;
pub(crate) mod selection;
pub(crate) mod session;
pub(crate) mod tasks;
pub(crate) mod waiting;
