//! Lists the files that aren't in the index, without examining those that are.
//!
//! `git status` compares every tracked file with the index, which is most of its work in a large repository. So we first
//! have git read the directories alone, and then only ask for the status of what it has found there.

use crate::command::{Git, split_nul};
use crate::error::Result;
use crate::index::StatusEntry;
use crate::path::RepoPath;

/// Git matches each index entry against each pathspec, so with more than this, a full `git status` is faster.
const MAX_PATHSPECS: usize = 100;

impl Git {
    /// Lists the ignored files and directories. A directory that's ignored as a whole is one entry.
    pub fn ignored_paths(&self) -> Result<Vec<RepoPath>> {
        let status = self.status_outside_index("--untracked-files=normal")?;
        let ignored = status.into_iter().filter(StatusEntry::is_ignored);
        Ok(ignored.map(|entry| entry.path).collect())
    }

    /// Returns the paths that are ignored. They needn't exist, and a tracked file is never ignored.
    pub fn select_ignored(&self, paths: &[RepoPath]) -> Result<Vec<RepoPath>> {
        // The prefix keeps a name that starts with a colon from being read as a pathspec.
        let names = paths.iter().flat_map(|path| [b"./", path.as_bytes(), b"\0"].concat());
        let check = self
            .command(["check-ignore", "-z", "--stdin"])
            .stdin(Vec::from_iter(names));

        let output = check.run_optional()?.unwrap_or_default();
        let ignored = split_nul(&output).filter_map(|name| name.strip_prefix(b"./"));
        Ok(ignored.map(RepoPath::new).collect())
    }

    /// Lists each untracked file, along with the [ignored paths](Self::ignored_paths).
    pub fn untracked_and_ignored(&self) -> Result<Vec<StatusEntry>> {
        self.status_outside_index("--untracked-files=all")
    }

    fn status_outside_index(&self, untracked_option: &str) -> Result<Vec<StatusEntry>> {
        // `--killed` adds the directories that have replaced a tracked file, which `--others` leaves out.
        let listing = self.command(["ls-files", "--others", "--killed", "--directory", "--full-name", "-z"]);
        let found = listing.args(["--", ":/"]).list_paths()?;

        let options = [untracked_option, "--ignored=matching", "--ignore-submodules=all"];
        let mut status = match found.len() {
            0 => return Ok(Vec::new()),
            1..=MAX_PATHSPECS => self.status(&options, &found)?,
            _ => self.status(&options, &[])?,
        };
        status.retain(|entry| entry.is_untracked() || entry.is_ignored());
        Ok(status)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_listings_agree_with_a_full_status() -> Result<()> {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let git = Git::at(dir.path());
        let write = |path: &str, content: &str| {
            let file = dir.path().join(path);
            std::fs::create_dir_all(file.parent().expect("a parent")).expect("a directory");
            std::fs::write(file, content).expect("a file");
        };
        let compare = |case: &str| -> Result<()> {
            for option in ["--untracked-files=normal", "--untracked-files=all"] {
                let mut expected = git.status(&[option, "--ignored=matching"], &[])?;
                expected.retain(|entry| entry.is_untracked() || entry.is_ignored());

                for git in [&git, &Git::at(dir.path().join("src"))] {
                    assert_eq!(git.status_outside_index(option)?, expected, "{case}, with {option}");
                }
            }
            Ok(())
        };

        git.command(["init"]).run()?;
        write(".gitignore", "*.log\nbuild/\nnode_modules\n");
        for path in ["src/a.rs", "build/kept", "was-a-file"] {
            write(path, "");
        }
        git.command(["add", "--force", "."]).run()?;
        compare("only tracked files")?;

        for (path, content) in [
            ("src/a.log", ""),
            ("src/a.rs", "edited"),
            ("src/*", ""),
            ("build/out/a.o", ""),
            ("node_modules/a/b.js", ""),
            ("logs/a.log", ""),
            ("new/a.rs", ""),
            ("new/deep/a.log", ""),
            (".venv/.gitignore", "*"),
            (".venv/bin/python", ""),
        ] {
            write(path, content);
            compare(path)?;
        }

        git.command(["init", "nested"]).run()?;
        compare("a nested repository")?;

        std::fs::remove_file(dir.path().join("was-a-file")).expect("a file");
        write("was-a-file/a.log", "");
        write("was-a-file/a.rs", "");
        compare("a directory in place of a file")?;

        for number in 0..MAX_PATHSPECS {
            write(&format!("src/{number}.log"), "");
        }
        compare("many files")
    }
}
