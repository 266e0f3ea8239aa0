//! Finds the files that an item names, so that agents can be given tasks that don't overlap.

use agentcoord::core::limits;
use agentcoord::core::lock::LockPath;

use crate::item::Item;

/// What follows the dot in `config.enabled` is too long to be an extension.
const MAX_EXTENSION_BYTES: usize = 4;

/// Returns the first paths in an item's title and description, as many as a task can touch.
pub(crate) fn find_touched_paths(item: &Item) -> Vec<String> {
    // Code blocks are full of paths that are only imported or run. Every second piece between the fences is one.
    let prose = item.description.iter().flat_map(|text| text.split("```").step_by(2));
    let words = [item.title.as_str()]
        .into_iter()
        .chain(prose)
        .flat_map(|text| text.split(|c: char| c.is_whitespace() || ",;()<>\"'".contains(c)));

    let mut paths = Vec::new();
    for path in words.filter_map(parse_path) {
        if paths.len() < limits::TOUCHES && !paths.contains(&path) {
            paths.push(path);
        }
    }
    paths
}

/// A path has an extension. Unless it's in backticks it also needs a directory, or `Node.js` would count.
fn parse_path(word: &str) -> Option<String> {
    let word = word.trim_end_matches(['.', ':']).trim_matches('*');
    let code = word.strip_prefix('`').and_then(|rest| rest.strip_suffix('`'));

    // Line numbers may follow, as in `src/a.rs:12-30`.
    let path = code.unwrap_or(word).split(':').next()?;
    let (_, extension) = path.rsplit_once('.').filter(|(stem, _)| !stem.is_empty())?;

    let is_plain = path.chars().all(|c| c.is_alphanumeric() || "/._-".contains(c));
    if !is_plain || !is_extension(extension) {
        return None;
    }
    if code.is_none() && !path.contains('/') {
        return None;
    }

    // No task can touch a path outside the worktree.
    LockPath::parse(path).ok().map(|path| path.to_string())
}

/// Returns whether the text after a word's last dot looks like a file extension, such as `rs` or `mp4`.
fn is_extension(text: &str) -> bool {
    text.len() <= MAX_EXTENSION_BYTES && text.starts_with(|c: char| c.is_ascii_lowercase()) && !text.contains('/')
}
