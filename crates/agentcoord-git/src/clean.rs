//! Deletes untracked files, with any number of exceptions.

use std::ffi::OsString;

use crate::command::{Git, GitCommand, Interrupt};
use crate::error::Result;
use crate::path::RepoPath;
use crate::path_list::list_in_batches;

impl Git {
    /// Deletes everything that's untracked or ignored, except for the `kept` paths and what `patterns` match. These are
    /// in `.gitignore` syntax, so the last one that matches wins.
    pub fn clean(&self, patterns: &[OsString], kept: &[RepoPath], interrupt: &Interrupt) -> Result<()> {
        if GitCommand::count_fitting(kept) == kept.len() {
            self.clean_command(patterns, kept, interrupt).run().map(drop)
        } else {
            self.clean_in_batches(patterns, kept, interrupt)
        }
    }

    /// Cleans when there are too many `kept` paths for a command line, which is the only place where git takes
    /// exceptions. We list the untracked paths, and name the ones that have to go instead.
    fn clean_in_batches(&self, patterns: &[OsString], kept: &[RepoPath], interrupt: &Interrupt) -> Result<()> {
        // With `--directory`, a directory that has no tracked files is listed as a single path.
        let untracked = self
            .command(["ls-files", "--others", "--directory", "-z"])
            .args(exclude_args(patterns.iter().cloned()))
            .list_paths()?;

        let mut unwanted = Vec::new();
        for path in untracked {
            if kept.iter().any(|kept| path.starts_with(kept)) {
                continue;
            }

            let kept_inside: Vec<RepoPath> = kept.iter().filter(|kept| kept.starts_with(&path)).cloned().collect();
            if kept_inside.is_empty() {
                unwanted.push(path);
            } else {
                // Part of this directory has to stay, so it gets a command of its own with only those exceptions.
                self.clean_command(patterns, &kept_inside, interrupt)
                    .paths([&path])
                    .run()?;
            }
        }

        if !unwanted.is_empty() {
            list_in_batches(&unwanted, || self.clean_command(patterns, &[], interrupt))?;
        }
        Ok(())
    }

    /// Builds a `git clean` that spares the `kept` paths and what `patterns` match.
    fn clean_command(&self, patterns: &[OsString], kept: &[RepoPath], interrupt: &Interrupt) -> GitCommand {
        // `-ff` includes nested repositories, `-d` directories, and `-x` ignored files.
        self.command(["clean", "-ffdxq"])
            .args(exclude_args(patterns.iter().cloned()))
            .args(exclude_args(kept.iter().map(RepoPath::ignore_pattern)))
            .until(interrupt)
    }
}

/// Puts `--exclude` before each pattern.
fn exclude_args(patterns: impl Iterator<Item = OsString>) -> impl Iterator<Item = OsString> {
    patterns.flat_map(|pattern| [OsString::from("--exclude"), pattern])
}
