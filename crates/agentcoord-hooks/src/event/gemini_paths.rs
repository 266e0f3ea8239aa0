//! Finds the files that Gemini CLI will edit. It corrects the model's path, but gives its hooks the original.

use std::path::Path;

use agentcoord_git::Git;
use serde_json::Value;

/// Returns the files that a tool with this input may change, if the model has called it with `path`.
pub(super) fn resolve_path(path: &str, input: &Value, cwd: &Path) -> Vec<String> {
    let path = strip_mention(path, cwd);

    // Only `replace` searches for its file, and not when it's creating one.
    let needs_existing_file = input["old_string"].as_str().is_some_and(|text| !text.is_empty());
    if !needs_existing_file || Path::new(path).is_absolute() || cwd.join(path).exists() {
        return vec![path.to_owned()];
    }

    // It gives up if there are several matches. But it only searches some directories, so any of ours could be its one.
    let listing = Git::at(cwd).command(["ls-files", "-z", "--cached", "--others", "--exclude-standard"]);
    // Outside a repository, the path is all that we have to go by.
    let files = listing.list_paths().unwrap_or_default();
    let suffix = path.replace('\\', "/");
    let is_match =
        |file: &String| file.ends_with(&suffix) && Path::new(file).file_name() == Path::new(&suffix).file_name();
    let matches = Vec::from_iter(files.iter().map(ToString::to_string).filter(is_match));

    if matches.is_empty() {
        vec![path.to_owned()]
    } else {
        matches
    }
}

/// Drops the `@` with which people mention a file, unless it's part of a name, as in `@types/node`.
fn strip_mention<'a>(path: &'a str, cwd: &Path) -> &'a str {
    let first_name = path.split(['/', '\\']).next().unwrap_or_default();
    match path.strip_prefix('@') {
        Some(rest) if !cwd.join(first_name).exists() => rest.trim_start_matches(['/', '\\']),
        _ => path,
    }
}
