//! Asks git whether an edited file is ignored, and remembers the answer until the index or a rule changes.

use std::path::{Path, PathBuf};

use agentcoord_git::{Git, RepoPath, common_dir_of, git_dir_of};
use agentcoord_util::digest::short_digest;
use agentcoord_util::environment::Environment;
use serde::{Deserialize, Serialize};

use crate::error::Result;
use crate::limits::LISTING_TIMEOUT;
use crate::store::{IGNORED, Store, read_json};
use crate::working_file::Stamp;

#[derive(Debug, Serialize, Deserialize)]
struct Answer {
    is_ignored: bool,
    /// The files that it depends on, some of which may not exist.
    sources: Vec<(PathBuf, Option<Stamp>)>,
}

pub(crate) fn is_ignored(store: &Store, environment: &Environment, root: &Path, file: &RepoPath) -> Result<bool> {
    if file.parents().any(|dir| dir.file_name() == ".git") {
        return Ok(true);
    }

    let stamp = |source: &Path| source.metadata().ok().map(|found| Stamp::new(&found));
    let name = short_digest([file.under(root).as_os_str().as_encoded_bytes()]);
    let path = store.dir.join(IGNORED).join(name);
    if let Some(answer) = read_json::<Answer>(&path)?
        && answer.sources.iter().all(|(source, known)| stamp(source) == *known)
    {
        return Ok(answer.is_ignored);
    }

    let git = Git::at(root);
    let mut sources = vec![git_dir_of(root).join("index"), root.join(".gitignore")];
    sources.extend(file.parents().map(|dir| dir.under(root).join(".gitignore")));
    sources.extend(["info/exclude", "config"].map(|name| common_dir_of(root).join(name)));
    sources.extend(git.config_path("core.excludesFile")?.map(|rules| root.join(rules)));
    sources.extend(environment.home().map(|home| home.join(".gitconfig")));
    if let Some(dir) = environment.config_home() {
        sources.extend([dir.join("git/config"), dir.join("git/ignore")]);
    }

    // The stamps come first, so that a change while git is running isn't missed.
    let answer = Answer {
        sources: sources.iter().map(|source| (source.clone(), stamp(source))).collect(),
        is_ignored: !git.select_ignored(std::slice::from_ref(file))?.is_empty(),
    };
    // If this fails, git is asked again next time.
    drop(store.lock(LISTING_TIMEOUT)?.write_json(&path, &answer));
    Ok(answer.is_ignored)
}
