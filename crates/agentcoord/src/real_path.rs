//! The one form of a path that all its spellings lead to: without links, and with the letters of its file.

use std::path::{Component, Path, PathBuf};

use agentcoord_system::files::real;
use unicode_normalization::UnicodeNormalization;

/// Maximum number of links in a chain, as on Linux.
const LINKS: usize = 40;

/// Returns a path without `.`, `..` and links; none when it cannot be resolved. The path need not exist. If the last
/// part is a link out of `root`, it is not followed.
pub(crate) fn resolve(path: &Path, root: &Path) -> Option<PathBuf> {
    // A file that exists, which is the usual case, takes one look. If the file system ignores case, this returns the
    // name as it is stored.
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

/// Returns a path without `.` and `..`, with the links of its parents resolved.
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

/// Returns a path with the names that its files have. Unicode has two forms of letters such as `ü`: one character, or
/// `u` with a mark. What does not exist gets the short form, which most programs write.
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
