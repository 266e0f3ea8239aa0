//! Creates the runtime that a hook's async work runs on.

use tokio::runtime::{Builder, Runtime};

use super::error::{HookError, Result};

/// Creates a single-threaded runtime, which starts faster than one with workers.
pub(crate) fn new_runtime() -> Result<Runtime> {
    let runtime = Builder::new_current_thread().enable_all().build();
    runtime.map_err(HookError::Runtime)
}
