//! Views of the workspace's components. They return the dataclasses in `python/agentcoord/records.py`.

pub(crate) mod agents;
pub(crate) mod approvals;
pub(crate) mod audit;
pub(crate) mod board;
pub(crate) mod locks;
mod paging;
pub(crate) mod tasks;
