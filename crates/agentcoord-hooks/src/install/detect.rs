//! Whether hooks find the command.

use std::path::Path;

use agentcoord::environment::Environment;
use agentcoord_system::programs::within;

use crate::process::search::search_path;
use crate::programs::FOLDERS;

/// Returns whether hooks will find the command. `npx` adds folders to the path only while it runs.
pub(crate) fn is_found() -> bool {
    let usual = FOLDERS
        .iter()
        .map(|folder| Environment::process().expand_path(folder, Path::new("/")));
    let mut places = search_path().into_iter().chain(usual);
    places.any(|dir| !dir.ends_with("node_modules/.bin") && within(&dir, "agentcoord").is_some())
}
