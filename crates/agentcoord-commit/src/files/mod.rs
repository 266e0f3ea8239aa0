//! Works out which files belong to the agent, and which to others.

mod agent_locks;
pub mod lock_conflicts;
mod path_map;
mod selection;

pub use self::agent_locks::AgentLocks;
pub use self::path_map::to_repo_paths;
pub use self::selection::Selection;
