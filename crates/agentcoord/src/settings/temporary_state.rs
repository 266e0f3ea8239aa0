//! Finds a state directory in a container that has no home directory, or a read-only root.
//!
//! The directory disappears with the container, so it may only be used while Redis holds all the data.

use std::path::{Path, PathBuf};

use agentcoord_core::op::sha256;
use agentcoord_core::{Error, Result};
use agentcoord_fs::StateDir;
use agentcoord_system::machine;
use agentcoord_util::environment::Environment;

use crate::backend::config::BackendChoice;
use crate::paths::workspace::Workspace;

/// Docker and Kubernetes keep this directory writable even if the root, including `/tmp`, is read-only.
const SHARED_MEMORY_DIR: &str = "/dev/shm";

/// For a workspace that has a Redis URL, returns a temporary state directory if the usual one can't be used. The caller
/// must then use [`BackendChoice::Redis`], so that it never fails over to a temporary database.
pub(super) fn find_temporary_state_dir(
    workspace: &Workspace,
    state_home: Option<&Path>,
    backend: BackendChoice,
    environment: &Environment,
) -> Result<Option<PathBuf>> {
    let needs_sqlite = matches!(backend, BackendChoice::Sqlite | BackendChoice::Fallback);
    if needs_sqlite {
        return Ok(None);
    }

    let has_location = state_home.is_some() || workspace.git_dir.is_some();
    if has_location && workspace.can_keep_state() {
        return Ok(None);
    }

    let digest = sha256(workspace.root.as_os_str().as_encoded_bytes());
    let name = format!("agentcoord-{}-{}", machine::user(), &digest[..16]);

    let in_temp_dir = environment.temp_dir().join(&name);
    if StateDir::is_usable_path(&in_temp_dir) {
        return Ok(Some(in_temp_dir));
    }

    let shared_memory = Path::new(SHARED_MEMORY_DIR);
    if shared_memory.is_dir() && StateDir::is_usable_path(shared_memory) {
        return Ok(Some(shared_memory.join(name)));
    }

    let allowed = "a writable directory for a few small files; mount one, such as a tmpfs, and set TMPDIR to it";
    Err(Error::invalid("state-dir", in_temp_dir.display().to_string(), allowed))
}
