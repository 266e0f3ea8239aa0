//! Looks at what has happened in a checkout lately: its latest commits, its stash, and which files change most.

use std::collections::HashMap;

use crate::command::{Git, GitCommand};
use crate::error::Result;
use crate::id::CommitId;
use crate::refs::{branch_name, branch_ref};

/// A commit, and when it was made.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DatedCommit {
    /// The commit.
    pub id: CommitId,
    /// Its committer date, in seconds since the Unix epoch.
    pub unix_seconds: u64,
}

/// How often each file changed in a series of commits.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ChangeCounts {
    /// The number of commits.
    pub commits: usize,
    /// How many of them changed each file.
    pub by_file: HashMap<String, usize>,
}

impl Git {
    /// Lists up to `limit` commits of the current branch, newest first.
    pub fn latest_commits(&self, limit: usize) -> Result<Vec<DatedCommit>> {
        let max_count = format!("--max-count={limit}");
        list_dated_commits(self.command(["log", &max_count, DatedCommit::FORMAT, "HEAD", "--"]))
    }

    /// Lists the entries of the stash, starting with `stash@{0}`.
    pub fn stash_entries(&self) -> Result<Vec<DatedCommit>> {
        list_dated_commits(self.command(["stash", "list", DatedCommit::FORMAT]))
    }

    /// Lists up to `limit` commits that are reachable from `HEAD` but not from `revision`, newest first.
    pub fn commits_after(&self, revision: &str, limit: usize) -> Result<Vec<CommitId>> {
        let list = self
            .command(["rev-list"])
            .arg(format!("--max-count={limit}"))
            .arg(format!("{revision}..HEAD"));

        list.text()?.lines().map(CommitId::parse).collect()
    }

    /// Finds a branch's upstream, and counts the commits that it had at the last fetch and that `tip` lacks.
    pub fn count_behind_upstream(&self, branch: &str, tip: &CommitId) -> Result<Option<(String, usize)>> {
        let query = self.command(["for-each-ref", "--format=%(upstream)", &branch_ref(branch)]);
        let name = query.text()?.trim().to_owned();
        if name.is_empty() {
            return Ok(None);
        }
        // It may have been deleted.
        let Some(upstream) = self.find_commit(&name)? else {
            return Ok(None);
        };

        let count = self.rev_list(&upstream, Some(tip))?.len();
        let short = branch_name(&name).unwrap_or(name.trim_start_matches("refs/remotes/"));
        Ok(Some((short.to_owned(), count)))
    }

    /// Counts the changes in the last `limit` commits of the current branch, not including merges.
    pub fn count_recent_changes(&self, limit: usize) -> Result<ChangeCounts> {
        // By default, git would quote names with letters such as `ä`.
        let git = self.with_config(&["core.quotePath=false"]);
        let max_count = format!("--max-count={limit}");
        let log = git.command(["log", &max_count, "--no-merges", "--name-only", "--format=%x00"]);

        Ok(ChangeCounts::parse(&String::from_utf8_lossy(&log.run()?)))
    }
}

fn list_dated_commits(command: GitCommand) -> Result<Vec<DatedCommit>> {
    Ok(command.text()?.lines().filter_map(DatedCommit::parse).collect())
}

impl DatedCommit {
    const FORMAT: &str = "--format=%H %ct";

    fn parse(line: &str) -> Option<Self> {
        let (id, seconds) = line.split_once(' ')?;

        Some(Self {
            id: CommitId::parse(id).ok()?,
            unix_seconds: seconds.parse().ok()?,
        })
    }
}

impl ChangeCounts {
    /// Parses a log in which each commit is a line with a NUL byte, followed by its files.
    fn parse(log: &str) -> Self {
        let mut counts = Self::default();

        for line in log.lines().filter(|line| !line.is_empty()) {
            if line.starts_with('\0') {
                counts.commits += 1;
            } else {
                *counts.by_file.entry(line.to_owned()).or_default() += 1;
            }
        }
        counts
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn commits_without_files_are_counted_too() {
        let counts = ChangeCounts::parse("\0\n\na.rs\nb c.rs\n\0\n\0\n\na.rs\n");

        assert_eq!(counts.commits, 3);
        assert_eq!(
            counts.by_file,
            [("a.rs".to_owned(), 2), ("b c.rs".to_owned(), 1)].into()
        );
    }
}
