//! Works out which files belong to the agent, and which to others.

mod agent_locks;
mod endangered;
mod finished_turns;
mod holders;
pub mod lock_conflicts;
mod ownership;
mod path_map;
mod selection;
mod survey;

pub use self::agent_locks::AgentLocks;
pub use self::endangered::{EndangeredFile, is_on_file, list_endangered_files};
pub use self::path_map::{PathMapper, to_argument, to_repo_paths};
pub use self::selection::{Choice, Selection};
