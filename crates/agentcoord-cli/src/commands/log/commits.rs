//! The commits that changed some files.

use agentcoord::core::lock::LockPath;
use agentcoord::duration;
use agentcoord::settings::keys::COMMIT_TRAILER;
use agentcoord_commit::to_repo_paths;
use agentcoord_git::{Git, LogEntry, LogQuery};
use agentcoord_hooks::CommitCredits;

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

    let credits = CommitCredits::read(&settings.state_dir);
    Ok(commits.into_iter().map(|commit| to_entry(commit, &credits)).collect())
}

fn to_entry(commit: LogEntry, credits: &CommitCredits) -> Entry {
    let agent = commit.trailer.as_deref().or_else(|| credits.find_agent(&commit));
    let agent = agent.map(|name| format!("agent:{name}"));

    Entry {
        at: Stamp(duration::millis(commit.authored_at)),
        by: agent.unwrap_or(commit.author),
        what: commit.subject,
        paths: Vec::new(),
        commit: Some(commit.short_id),
    }
}
