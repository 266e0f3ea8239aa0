//! Suggests the file that a path argument probably meant.
//!
//! A path that was copied with its line number, written for another system or typed without quotes would otherwise
//! lock a file that doesn't exist.

use std::path::Path;

use agentcoord_system::quote::shell_quote;
use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;

/// Characters that often surround a path that was copied from prose or Markdown.
const SURROUNDING_PUNCTUATION: &str = "`'\"<>()[]“”‘’ ";

/// An argument that doesn't name an existing file, and the files it resembles.
#[derive(Debug, PartialEq, Eq)]
struct Typo {
    typed: String,
    suggestions: Vec<String>,
}

/// Prints a note for each argument that looks like a mistyped file name, including who has locked the intended file.
pub(crate) async fn warn_about_typos(context: &Context, arguments: &[String]) -> Result<(), CliError> {
    for Typo { typed, suggestions } in find_typos(&context.settings().cwd, arguments) {
        let mut described = Vec::new();
        for path in &suggestions {
            described.push(describe_suggestion(context, path).await?);
        }

        let described = described.join(" and ");
        context.note(&format!("there is no file `{typed}`; did you mean {described}?"));
    }
    Ok(())
}

async fn describe_suggestion(context: &Context, path: &str) -> Result<String, CliError> {
    let lock_path = context.lock_path(path)?;
    let state = context.store().await?.locks().at(&lock_path).await?;

    let quoted = shell_quote(path);
    Ok(match state.holders.first() {
        Some(lock) => format!("{quoted} (locked by {})", lock.record.name),
        None => quoted,
    })
}

fn find_typos(cwd: &Path, arguments: &[String]) -> Vec<Typo> {
    let exists = |path: &str| !path.is_empty() && cwd.join(path).symlink_metadata().is_ok();
    let mut typos = Vec::new();
    let mut rest = arguments;

    while let [argument, following @ ..] = rest {
        if exists(argument) {
            rest = following;
            continue;
        }

        // An unquoted path with spaces arrives as several arguments. Try the longest first, because `a b` may exist
        // next to `a b c`.
        if let Some(count) = (2..=rest.len()).rev().find(|&count| exists(&rest[..count].join(" "))) {
            let typed = rest[..count].join(" ");
            let suggestions = vec![typed.clone()];
            typos.push(Typo { typed, suggestions });
            rest = &rest[count..];
            continue;
        }

        let is_pattern = argument.contains(['*', '?']);
        if !is_pattern {
            let typed = argument.clone();
            let suggestions = similar_paths(cwd, argument);
            typos.push(Typo { typed, suggestions });
        }
        rest = following;
    }

    typos.retain(|typo| !typo.suggestions.is_empty());
    typos
}

/// Returns the existing files that `argument` may have been meant to name.
fn similar_paths(cwd: &Path, argument: &str) -> Vec<String> {
    let bare = argument
        .trim_matches(|c| SURROUNDING_PUNCTUATION.contains(c))
        .replace('\\', "/");
    let bare = bare.strip_prefix('@').unwrap_or(&bare);

    let find_without_line = |path: &str| find_ignoring_case(cwd, strip_line_number(path));
    let single = find_ignoring_case(cwd, bare)
        .or_else(|| find_without_line(bare))
        .or_else(|| find_without_line(strip_diff_prefix(cwd, bare)?));

    match single {
        Some(path) => vec![path],
        None => bare
            .split([',', ';'])
            .filter_map(|path| find_without_line(path.trim()))
            .collect(),
    }
}

/// Removes the line number from `a.rs:42:7`, `a.rs#L42` or `a.rs(42)`.
fn strip_line_number(path: &str) -> &str {
    path.split_once([':', '#', '(']).map_or(path, |(file, _)| file)
}

/// Removes the `a/` or `b/` that a diff puts before its paths, unless there really is such a directory.
fn strip_diff_prefix<'a>(cwd: &Path, path: &'a str) -> Option<&'a str> {
    let (prefix, rest) = path.split_once('/')?;
    (matches!(prefix, "a" | "b") && !cwd.join(prefix).is_dir()).then_some(rest)
}

/// Returns the existing path that equals this one when case is ignored.
fn find_ignoring_case(cwd: &Path, path: &str) -> Option<String> {
    if path.is_empty() {
        return None;
    }

    let mut found = String::new();
    for component in path.trim_end_matches('/').split('/') {
        let name = find_entry_ignoring_case(&cwd.join(&found), component)?;
        if !found.is_empty() {
            found.push('/');
        }
        found.push_str(&name);
    }
    Some(found)
}

fn find_entry_ignoring_case(dir: &Path, name: &str) -> Option<String> {
    if dir.join(name).symlink_metadata().is_ok() {
        return Some(name.to_owned());
    }

    // Whatever can't be read simply isn't suggested.
    let lowercase = name.to_lowercase();
    dir.read_dir()
        .ok()?
        .filter_map(|entry| entry.ok()?.file_name().into_string().ok())
        .find(|entry| entry.to_lowercase() == lowercase)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unquoted_path_with_spaces_is_one_typo() {
        let dir = tempfile::tempdir().expect("a directory");
        for name in ["my notes", "my notes v2", "main.rs"] {
            std::fs::write(dir.path().join(name), "").expect("a file");
        }
        let arguments = ["main.rs", "my", "notes", "v2", "*.RS", "new.rs"].map(str::to_owned);

        let expected = Typo {
            typed: "my notes v2".to_owned(),
            suggestions: vec!["my notes v2".to_owned()],
        };
        assert_eq!(find_typos(dir.path(), &arguments), [expected]);
    }

    #[test]
    fn ways_to_write_a_path_lead_to_its_file() {
        let dir = tempfile::tempdir().expect("a directory");
        std::fs::create_dir(dir.path().join("src")).expect("a directory");
        for name in ["x.rs", "y.rs"] {
            std::fs::write(dir.path().join("src").join(name), "").expect("a file");
        }
        let one = [
            "src/x.rs:42",
            "src/x.rs:42:7",
            "src/x.rs#L4-L9",
            "src/x.rs(4)",
            "SRC/X.rs",
            r"src\x.rs",
            "@src/x.rs",
        ];
        let more = ["`src/x.rs`", "a/src/x.rs", "b/src/x.rs", "src/x.rs,", "“src/x.rs”"];
        for word in one.into_iter().chain(more) {
            assert_eq!(similar_paths(dir.path(), word), ["src/x.rs"], "{word}");
        }
        assert_eq!(similar_paths(dir.path(), "src/x.rs,src/y.rs"), ["src/x.rs", "src/y.rs"]);
        for word in ["src/new.rs", "@git/index", "lib/x.rs", "src/x.rs.bak", "x.rs"] {
            assert!(similar_paths(dir.path(), word).is_empty(), "{word}");
        }
    }
}
