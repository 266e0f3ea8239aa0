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
        let exclude = |pattern: OsString| ["--exclude".into(), pattern];
        let excludes = || patterns.iter().cloned().flat_map(exclude);
        let clean_except = |kept: &[RepoPath]| {
            self.command(["clean", "-ffdxq"])
                .args(excludes())
                .args(kept.iter().map(RepoPath::ignore_pattern).flat_map(exclude))
                .until(interrupt)
        };

        if GitCommand::count_fitting(kept) == kept.len() {
            return clean_except(kept).run().map(drop);
        }

        // Git only takes exceptions on the command line. With too many for that, we name what has to go instead.
        let listing = self.command(["ls-files", "--others", "--directory", "-z"]);
        let mut unwanted = Vec::new();
        for path in listing.args(excludes()).list_paths()? {
            if kept.iter().any(|kept| path.starts_with(kept)) {
                continue;
            }

            let inside: Vec<RepoPath> = kept.iter().filter(|kept| kept.starts_with(&path)).cloned().collect();
            if inside.is_empty() {
                unwanted.push(path);
            } else {
                clean_except(&inside).paths([&path]).run()?;
            }
        }

        if !unwanted.is_empty() {
            list_in_batches(&unwanted, || clean_except(&[]))?;
        }
        Ok(())
    }
}
