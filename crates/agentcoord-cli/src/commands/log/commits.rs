//! The commits that changed some files.

use agentcoord::core::lock::LockPath;
use agentcoord::duration;
use agentcoord::settings::keys::COMMIT_TRAILER;
use agentcoord_commit::to_repo_paths;
use agentcoord_git::{Git, LogEntry, LogQuery};

use super::entry::Entry;
use crate::context::Context;
use crate::error::CliError;
use crate::output::Stamp;

/// The trailer that names a commit's agent, unless the settings name another one.
const DEFAULT_TRAILER: &str = "Agent";

/// Lists the current branch's commits that changed `paths` after `since`, newest first. Outside git, there are none.
pub(super) fn read(context: &Context, paths: &[LockPath], since: Stamp, limit: usize) -> Result<Vec<Entry>, CliError> {
    let settings = context.settings();
    let git = Git::at(&settings.root);
    if !matches!(git.find_head(), Ok(Some(_))) {
        return Ok(Vec::new());
    }

    let commits = git.log(LogQuery {
        paths: &to_repo_paths(paths),
        since: &since.rfc3339(),
        limit,
        trailer: settings.value(COMMIT_TRAILER).unwrap_or(DEFAULT_TRAILER),
    })?;
    Ok(commits.into_iter().map(Entry::from).collect())
}

impl From<LogEntry> for Entry {
    fn from(commit: LogEntry) -> Self {
        Self {
            at: Stamp(duration::millis(commit.authored_at)),
            by: commit.trailer.map_or(commit.author, |agent| format!("agent:{agent}")),
            what: commit.subject,
            paths: Vec::new(),
            commit: Some(commit.short_id),
        }
    }
}
