//! What `--allow-commands` adds for ordinary work, besides the commands themselves.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use agentcoord_system::files;
use serde_json::Value;

use super::caches::Caches;

/// The places outside its worktree that an agent may write to.
#[derive(Clone, Debug)]
pub struct Places {
    pub(crate) temp_dir: PathBuf,
    pub(crate) caches: Caches,
}

/// What a coding agent lacks when it may only edit files and run commands.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Additions {
    Nothing,
    /// Claude Code asks for permission for each of its other tools.
    Tools,
    /// Codex's sandbox can't write to the home directory.
    Caches,
}

impl Additions {
    pub(super) fn list_arguments(self, places: &Places) -> Vec<String> {
        match self {
            Self::Nothing => Vec::new(),
            Self::Tools => {
                let edits = list_temp_patterns(&places.temp_dir).into_iter();
                let mut rules = vec!["Read".to_owned(), "WebSearch".to_owned(), "WebFetch".to_owned()];
                rules.extend(edits.map(|pattern| format!("Edit({pattern})")));
                vec![format!("--allowedTools={}", rules.join(","))]
            }
            // Only its commands get the variables. Its hooks and MCP servers run outside the sandbox, so they shouldn't
            // run anything from these caches.
            Self::Caches => {
                let variables = places.caches.list_variables().into_iter();
                // A JSON string is also a TOML string.
                let entries = variables.map(|(name, value)| format!("{name}={}", Value::from(value)));
                vec![
                    format!("--add-dir={}", places.caches.dir.display()),
                    format!(
                        "--config=shell_environment_policy.set={{{}}}",
                        Vec::from_iter(entries).join(",")
                    ),
                ]
            }
        }
    }
}

/// Models write to `/tmp` whatever `TMPDIR` says, and a rule has to match both a link and its target.
fn list_temp_patterns(temp_dir: &Path) -> BTreeSet<String> {
    let mut patterns = BTreeSet::new();

    for dir in [temp_dir, Path::new("/tmp")] {
        // Windows has no `/tmp`.
        let Ok(real) = files::real(dir) else { continue };
        patterns.extend([dir, &real].map(|dir| format_pattern(&dir.to_string_lossy())));
    }
    patterns
}

/// Claude Code's rules start an absolute path with two slashes, and write `C:\` as `//c/`.
fn format_pattern(dir: &str) -> String {
    let dir = match dir.split_once(":\\") {
        Some((drive, rest)) => format!("{}/{}", drive.to_lowercase(), rest.replace('\\', "/")),
        None => dir.to_owned(),
    };
    format!("//{}/**", dir.trim_matches('/'))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn directories_are_written_as_claude_code_expects() {
        assert_eq!(format_pattern("/var/folders/T/"), "//var/folders/T/**");
        assert_eq!(format_pattern(r"C:\Users\ada\Temp\"), "//c/Users/ada/Temp/**");
    }
}
