//! Lists the commits that changed some files, for people to read.

use std::time::Duration;

use crate::command::{Git, GitCommand, split_nul};
use crate::error::Result;
use crate::id::CommitId;
use crate::path::RepoPath;

const FIELD_SEPARATOR: char = '\u{1f}';

/// Which commits [`Git::log`] lists.
#[derive(Clone, Copy, Debug)]
pub struct LogQuery<'a> {
    /// The files and directories that they changed.
    pub paths: &'a [RepoPath],
    /// The earliest time, as an RFC 3339 timestamp in UTC.
    pub since: &'a str,
    /// The maximum number of commits.
    pub limit: usize,
    /// The name of the trailer to read from their messages.
    pub trailer: &'a str,
}

/// Who made a commit, and when.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogEntry {
    /// The commit.
    pub id: CommitId,
    /// The abbreviated id.
    pub short_id: String,
    /// The author date, as the time since the Unix epoch.
    pub authored_at: Duration,
    /// The author's name.
    pub author: String,
    /// The values of the requested trailer, separated by spaces.
    pub trailer: Option<String>,
    /// The first line of the message.
    pub subject: String,
}

/// A commit, and the files that it changed among those that were asked for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RecentCommit {
    /// The abbreviated id.
    pub short_id: String,
    /// The first line of the message.
    pub subject: String,
    /// The files as git prints them, with unusual names in quotes.
    pub files: Vec<String>,
}

impl Git {
    /// Lists commits of the current branch, newest first. There are none if the query has no paths.
    pub fn log(&self, query: LogQuery<'_>) -> Result<Vec<LogEntry>> {
        // Without any path, git would list all commits.
        if query.paths.is_empty() {
            return Ok(Vec::new());
        }

        // This has to be a full date, because git reads a bare number as a time of day.
        let whole_seconds = query.since.get(.."2000-01-01T00:00:00".len()).unwrap_or_default();
        let trailer = format!("%(trailers:key={},valueonly,separator=%x20)", query.trailer);
        let log = self
            .log_command(query.limit, &trailer)
            .arg(format!("--since={whole_seconds}Z"))
            .many_log_paths(query.paths);

        Ok(LogEntry::parse_all(&log.run()?))
    }

    /// Lists up to `limit` commits of a revision or range, newest first and without trailers.
    pub fn log_revisions(&self, revisions: &str, limit: usize) -> Result<Vec<LogEntry>> {
        let log = self.log_command(limit, "").args([revisions, "--"]);
        Ok(LogEntry::parse_all(&log.run()?))
    }

    fn log_command(&self, limit: usize, trailer_format: &str) -> GitCommand {
        self.command(["log"])
            .arg(format!("--max-count={limit}"))
            .arg(format!("--format=%H%x1f%h%x1f%at%x1f%an%x1f{trailer_format}%x1f%s"))
    }

    /// Lists up to `limit` commits of the current branch that changed `paths` within the last `period`, newest first.
    /// Git counts in whole seconds, so this may look up to a second further back.
    pub fn recent_commits(&self, paths: &[RepoPath], period: Duration, limit: usize) -> Result<Vec<RecentCommit>> {
        if paths.is_empty() {
            return Ok(Vec::new());
        }

        let output = self
            .command(["log", "--format=%x00%h %s", "--name-only"])
            .arg(format!("--max-count={limit}"))
            .arg(format!("--since={} seconds ago", period.as_secs() + 1))
            .many_log_paths(paths)
            .run()?;

        Ok(split_nul(&output).map(RecentCommit::parse).collect())
    }
}

impl LogEntry {
    fn parse_all(log: &[u8]) -> Vec<Self> {
        String::from_utf8_lossy(log).lines().filter_map(Self::parse).collect()
    }

    fn parse(line: &str) -> Option<Self> {
        let fields: Vec<&str> = line.split(FIELD_SEPARATOR).collect();
        let [id, short_id, seconds, author, trailer, subject] = fields[..] else {
            return None;
        };

        Some(Self {
            id: CommitId::parse(id).ok()?,
            short_id: short_id.to_owned(),
            authored_at: Duration::from_secs(seconds.parse().ok()?),
            author: author.to_owned(),
            trailer: (!trailer.is_empty()).then(|| trailer.to_owned()),
            subject: subject.to_owned(),
        })
    }
}

impl RecentCommit {
    fn parse(record: &[u8]) -> Self {
        let record = String::from_utf8_lossy(record);
        let mut lines = record.lines().filter(|line| !line.is_empty());
        let headline = lines.next().unwrap_or_default();
        let (short_id, subject) = headline.split_once(' ').unwrap_or((headline, ""));

        Self {
            short_id: short_id.to_owned(),
            subject: subject.to_owned(),
            files: lines.map(str::to_owned).collect(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_log_entry_needs_all_of_its_fields() {
        let id = "3f2a".repeat(10);
        let parse = |fields: &[&str]| LogEntry::parse(&format!("{id}\u{1f}{}", fields.join("\u{1f}")));
        let entry = LogEntry {
            id: CommitId::parse(&id).expect("a valid id"),
            short_id: "3f2a".to_owned(),
            authored_at: Duration::from_secs(60),
            author: "Ada".to_owned(),
            trailer: None,
            subject: "Parse times".to_owned(),
        };

        assert_eq!(parse(&["3f2a", "60", "Ada", "", "Parse times"]), Some(entry));
        assert_eq!(parse(&["3f2a", "-60", "Ada", "", "Parse times"]), None);
        assert_eq!(parse(&["3f2a", "60", "Ada", "Parse times"]), None);
    }

    #[test]
    fn a_recent_commit_lists_its_files_after_a_blank_line() {
        let commit = RecentCommit::parse(b"3f2a Parse times\n\na.rs\nb c.rs\n");

        assert_eq!(commit.short_id, "3f2a");
        assert_eq!(commit.subject, "Parse times");
        assert_eq!(commit.files, ["a.rs", "b c.rs"]);
    }
}
