//! Canonicalizes paths, by resolving symlinks and spelling each name the way it's stored on disk.

use std::path::{Component, Path, PathBuf};

use agentcoord_system::files::real;
use unicode_normalization::UnicodeNormalization;

/// The maximum length of a chain of symlinks, which is the same as Linux's limit.
const LINKS: usize = 40;

/// Resolves `.`, `..` and symlinks in a path that doesn't have to exist. Returns `None` if that's not possible. If the
/// last component is a symlink that points outside `root`, it isn't followed.
pub(crate) fn resolve(path: &Path, root: &Path) -> Option<PathBuf> {
    // Usually the file exists, and one lookup is enough. On a case-insensitive file system, this also returns the name
    // in its stored case.
    if let Some(found) = real(path).ok().filter(|found| found.starts_with(root)) {
        return Some(found);
    }
    let mut path = as_stored(path);
    for _ in 0..LINKS {
        let found = resolve_parents(&path)?;
        let Ok(target) = found.read_link() else {
            return Some(found);
        };
        let target = found.parent()?.join(target);
        if !resolve_parents(&target)?.starts_with(root) {
            return Some(found);
        }
        path = target;
    }
    None
}

/// Resolves `.` and `..`, and any symlinks in the path's parent directories.
pub(crate) fn resolve_parents(path: &Path) -> Option<PathBuf> {
    let mut clean = PathBuf::new();
    for part in path.components() {
        match part {
            Component::CurDir => {}
            Component::ParentDir => {
                clean = real(&clean).unwrap_or(clean);
                if !clean.pop() {
                    return None;
                }
            }
            part => clean.push(part),
        }
    }
    let name = clean.file_name()?.to_owned();
    let mut parent = clean.parent()?.to_owned();
    let mut missing = Vec::new();
    loop {
        if let Ok(mut found) = real(&parent) {
            found.extend(missing.iter().rev());
            return Some(found.join(name));
        }
        missing.push(parent.file_name()?.to_owned());
        parent = parent.parent()?.to_owned();
    }
}

/// Spells each component the way it's stored on disk. Unicode can represent a letter such as `ü` either as one
/// character or as `u` plus a combining mark. Names that don't exist yet get the composed form (NFC), which most
/// programs use.
fn as_stored(path: &Path) -> PathBuf {
    if path.as_os_str().is_ascii() || path.symlink_metadata().is_ok() {
        return path.to_owned();
    }
    path.components()
        .fold(PathBuf::new(), |above, part| match part.as_os_str().to_str() {
            Some(name) if !name.is_ascii() => above.join(stored_name(&above, name)),
            _ => above.join(part),
        })
}

fn stored_name(above: &Path, name: &str) -> String {
    if above.join(name).symlink_metadata().is_ok() {
        return name.to_owned();
    }
    let short: String = name.nfc().collect();
    let entries = above.read_dir().into_iter().flatten();
    let mut names = entries.filter_map(|entry| entry.ok()?.file_name().into_string().ok());
    names.find(|other| other.nfc().eq(short.chars())).unwrap_or(short)
}
