//! Existing files that a path resembles: a path that was copied with a line number, written for another system or typed
//! without quotes would lock a file that is not there.

use std::path::Path;

use agentcoord::core::lock::LockPath;
use agentcoord::core::store::Backend;

use super::view::words;
use crate::context::Context;
use crate::error::CliError;

/// Notes for each word that names no file the one that it probably means, and its holder.
///
/// # Errors
/// When the store cannot be read.
pub(crate) async fn tell(context: &Context, typed: &[String]) -> Result<(), CliError> {
    let cwd = &context.settings().cwd;
    let exists = |word: &str| !word.is_empty() && cwd.join(word).symlink_metadata().is_ok();
    let mut rest = typed;
    while let Some(word) = rest.first() {
        // A path with blanks, without quotes, comes as several words. The longest path comes first, because `a b` can
        // exist beside `a b c`.
        let joined = (2..=rest.len()).rev().map(|number| (number, rest[..number].join(" ")));
        let joined = joined.filter(|_| !exists(word)).find(|(_, path)| exists(path));
        let (number, meant) = match joined {
            Some((number, path)) => (number, vec![path]),
            None if exists(word) || word.contains(['*', '?']) => (1, Vec::new()),
            None => (1, meant(cwd, word)),
        };
        if !meant.is_empty() {
            let mut said = Vec::new();
            for path in &meant {
                let lock = context.lock_path(path)?;
                said.push(format!(
                    "{}{}",
                    words(std::slice::from_ref(path)),
                    holder(context, &lock).await?
                ));
            }
            let wrong = rest[..number].join(" ");
            context.note(&format!(
                "there is no file `{wrong}`; did you mean {}?",
                said.join(" and ")
            ));
        }
        rest = &rest[number..];
    }
    Ok(())
}

async fn holder(context: &Context, path: &LockPath) -> Result<String, CliError> {
    let held = context.store().await?.locks().at(path).await?;
    Ok(held
        .holders
        .first()
        .map(|lock| format!(" (locked by {})", lock.record.name))
        .unwrap_or_default())
}

/// Returns the existing files that a word means if it is written in another way.
fn meant(cwd: &Path, word: &str) -> Vec<String> {
    let found = |path: &str| {
        Some(path)
            .filter(|path| !path.is_empty())
            .and_then(|path| in_any_case(cwd, path))
    };
    let plain = word.trim_matches(|c| "`'\"<>()[]“”‘’ ".contains(c)).replace('\\', "/");
    let plain = plain.strip_prefix('@').unwrap_or(&plain);
    // `a.rs:42:7`, `a.rs#L42` and `a.rs(42)` name a line.
    let line = |path: &str| path.split([':', '#', '(']).next().map(ToOwned::to_owned);
    // A diff has `a/` and `b/` before its paths.
    let in_diff = plain
        .split_once('/')
        .filter(|(side, _)| ["a", "b"].contains(side) && !cwd.join(side).is_dir());
    let one = found(plain)
        .or_else(|| found(&line(plain)?))
        .or_else(|| found(&line(in_diff?.1)?));
    let several = || {
        plain
            .split([',', ';'])
            .filter_map(|path| found(&line(path.trim())?))
            .collect()
    };
    one.map_or_else(several, |path| vec![path])
}

/// Returns the existing path that differs from this one at most in the case of letters.
fn in_any_case(cwd: &Path, path: &str) -> Option<String> {
    let mut real = String::new();
    for part in path.trim_end_matches('/').split('/') {
        let below = cwd.join(&real);
        let name = if below.join(part).symlink_metadata().is_ok() {
            part.to_owned()
        } else {
            let names = below
                .read_dir()
                .ok()?
                .filter_map(|entry| entry.ok()?.file_name().into_string().ok());
            names
                .into_iter()
                .find(|name| name.to_lowercase() == part.to_lowercase())?
        };
        real = if real.is_empty() {
            name
        } else {
            format!("{real}/{name}")
        };
    }
    Some(real)
}

#[cfg(test)]
mod tests {
    use super::*;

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
            assert_eq!(meant(dir.path(), word), ["src/x.rs"], "{word}");
        }
        assert_eq!(meant(dir.path(), "src/x.rs,src/y.rs"), ["src/x.rs", "src/y.rs"]);
        for word in ["src/new.rs", "@git/index", "lib/x.rs", "src/x.rs.bak", "x.rs"] {
            assert!(meant(dir.path(), word).is_empty(), "{word}");
        }
    }
}
