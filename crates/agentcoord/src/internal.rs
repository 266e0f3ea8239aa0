//! What the CLI, the Python package and our other crates need from private modules. They depend on this exact version,
//! so any of it may change.

pub use agentcoord_fs::file_owner::accept_caller;
pub use agentcoord_fs::{is_disk_full, notes, process};
pub use agentcoord_redis::names::by_system as addresses_by_system;
pub use agentcoord_redis::{Risk, is_out_of_memory};

pub use crate::backend::connection::{Advisory, Asked, OnEarlierProcesses, Upgraded};
pub use crate::backend::engine::{Condition, Extent, Opened, Purge, Purged, RedisNow, Serving, Switched};
pub use crate::backend::host::machine_name;
pub use crate::failure::{find_credentials, redact_error};
pub use crate::flow::causes::{error_matches, identify_cause};
pub use crate::paths::checkout::checkout;
pub use crate::paths::lock_paths::{lock_path, lock_paths};
pub use crate::paths::spelling::Spelling;
pub use crate::paths::workspace::Workspace;
pub use crate::replay::Caller as WorkflowCaller;
pub use crate::run::Call as WorkflowCall;
pub use crate::workflow::step::SavedOutcome as StepReplay;
