//! Reduces a prediction to a size that the hook can act on in time.

use std::collections::HashMap;
use std::path::{Path, PathBuf};

use crate::effects::{Doubt, Effects};

/// The most files of one directory that are listed individually. Beyond that, the directory stands in for them.
const MAX_FILES_PER_DIR: usize = 512;

pub(crate) const MAX_FILES: usize = 2_048;

/// The most git commands of each kind. The hook may have to query git about each one.
const MAX_GIT_COMMANDS: usize = 32;

/// Sorts the paths, drops duplicates, and cuts the lists to size.
pub(crate) fn summarize(effects: &mut Effects) {
    sort_unique(&mut effects.removed_dirs);
    sort_unique(&mut effects.destroyed);
    effects.destroyed.truncate(MAX_FILES);
    effects.cleaned.truncate(MAX_FILES);
    sort_unique(&mut effects.work_dirs);
    effects.work_dirs.truncate(MAX_GIT_COMMANDS);
    sort_unique(&mut effects.files);
    replace_crowds_with_their_dirs(&mut effects.files);

    let is_complete = [
        truncate_paths(&mut effects.files),
        truncate_paths(&mut effects.removed_dirs),
        truncate_commands(&mut effects.tree_wide),
        truncate_commands(&mut effects.discards),
        truncate_commands(&mut effects.stash_uses),
        truncate_commands(&mut effects.commits),
        truncate_commands(&mut effects.rewrites),
    ];
    if is_complete.contains(&false) {
        effects.doubt = Some(Doubt::TooComplex);
    }
}

fn sort_unique(paths: &mut Vec<PathBuf>) {
    paths.sort();
    paths.dedup();
}

fn replace_crowds_with_their_dirs(files: &mut Vec<PathBuf>) {
    if files.len() <= MAX_FILES_PER_DIR {
        return;
    }

    let mut by_dir: HashMap<&Path, Vec<&Path>> = HashMap::new();
    for file in files.iter() {
        by_dir.entry(file.parent().unwrap_or(file)).or_default().push(file);
    }

    *files = by_dir
        .into_iter()
        .flat_map(|(dir, files)| {
            if files.len() > MAX_FILES_PER_DIR {
                vec![dir]
            } else {
                files
            }
        })
        .map(Path::to_owned)
        .collect();
    sort_unique(files);
}

/// Returns whether all of them were kept.
fn truncate_paths(paths: &mut Vec<PathBuf>) -> bool {
    if paths.len() <= MAX_FILES {
        return true;
    }

    // Files that exist are the ones that could lose someone's work.
    paths.sort_by_cached_key(|path| !path.exists());
    paths.truncate(MAX_FILES);
    paths.sort();
    false
}

/// Returns whether all distinct commands were kept.
fn truncate_commands<T: PartialEq>(commands: &mut Vec<T>) -> bool {
    for command in std::mem::take(commands) {
        if commands.contains(&command) {
            continue;
        }
        if commands.len() == MAX_GIT_COMMANDS {
            return false;
        }
        commands.push(command);
    }
    true
}
