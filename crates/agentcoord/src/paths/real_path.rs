//! Canonicalizes paths, by resolving symlinks and spelling each name the way it's stored on disk.

use std::path::{Component, Path, PathBuf};

use agentcoord_system::files::real;
use unicode_normalization::UnicodeNormalization;

/// The maximum length of a chain of symlinks, which is the same as Linux's limit.
const MAX_SYMLINK_DEPTH: usize = 40;

/// Resolves `.`, `..` and symlinks in a path that doesn't have to exist. Returns `None` if that's not possible. If the
/// last component is a symlink that points outside `root`, it isn't followed.
pub(crate) fn resolve(path: &Path, root: &Path) -> Option<PathBuf> {
    // Usually the file exists, and one lookup is enough. On a case-insensitive file system, this also returns the name
    // in its stored case.
    if let Some(resolved) = real(path).ok().filter(|resolved| resolved.starts_with(root)) {
        return Some(resolved);
    }

    // The file is missing, or a symlink leads out of `root`. Follow the links one by one while they stay inside.
    let mut path = to_stored_spelling(path);
    for _ in 0..MAX_SYMLINK_DEPTH {
        let resolved = resolve_parents(&path)?;
        let Ok(target) = resolved.read_link() else {
            return Some(resolved);
        };
        let target = resolved.parent()?.join(target);
        if !resolve_parents(&target)?.starts_with(root) {
            return Some(resolved);
        }
        path = target;
    }
    None
}

/// Resolves `.` and `..`, and any symlinks in the path's parent directories.
pub(crate) fn resolve_parents(path: &Path) -> Option<PathBuf> {
    let mut clean = PathBuf::new();
    for component in path.components() {
        match component {
            Component::CurDir => {}
            Component::ParentDir => {
                // `link/..` is the parent of the link's target. A directory that doesn't exist has no links to follow.
                clean = real(&clean).unwrap_or(clean);
                if !clean.pop() {
                    return None;
                }
            }
            component => clean.push(component),
        }
    }

    let name = clean.file_name()?.to_owned();

    // Only an existing directory can be resolved, so climb to the nearest one and then append the missing names again.
    let mut parent = clean.parent()?.to_owned();
    let mut missing = Vec::new();

    loop {
        if let Ok(mut resolved) = real(&parent) {
            resolved.extend(missing.iter().rev());
            return Some(resolved.join(name));
        }
        missing.push(parent.file_name()?.to_owned());
        parent = parent.parent()?.to_owned();
    }
}

/// Spells each component the way it's stored on disk. Unicode can represent a letter such as `ü` either as one
/// character or as `u` plus a combining mark. Names that don't exist yet get the composed form (NFC), which most
/// programs use.
fn to_stored_spelling(path: &Path) -> PathBuf {
    if path.as_os_str().is_ascii() || path.symlink_metadata().is_ok() {
        return path.to_owned();
    }

    let mut stored = PathBuf::new();
    for component in path.components() {
        match component.as_os_str().to_str() {
            Some(name) if !name.is_ascii() => stored.push(find_stored_name(&stored, name)),
            _ => stored.push(component),
        }
    }
    stored
}

/// Returns the entry of `dir` that's `name` in any normalization form, or the composed form if there's no such entry.
fn find_stored_name(dir: &Path, name: &str) -> String {
    if dir.join(name).symlink_metadata().is_ok() {
        return name.to_owned();
    }

    let composed: String = name.nfc().collect();
    let entries = dir.read_dir().into_iter().flatten();
    let mut names = entries.filter_map(|entry| entry.ok()?.file_name().into_string().ok());
    names.find(|other| other.nfc().eq(composed.chars())).unwrap_or(composed)
}
