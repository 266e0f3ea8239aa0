//! The commits that changed some files.

use agentcoord::core::principal::Principal;
use agentcoord::settings::keys::COMMIT_TRAILER;
use agentcoord_commit::{CommitCredits, to_repo_paths};
use agentcoord_git::{Git, LogEntry, LogQuery};
use agentcoord_util::duration;
use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;
use agentcoord_views::output::Stamp;

use super::entry::Entry;
use super::query::Query;

/// The trailer that names a commit's agent, unless the settings name another one.
const DEFAULT_TRAILER: &str = "Agent";

/// How many commits are searched when filtering by agent. Git can't filter them, because it doesn't know the credits.
const MAX_SEARCHED_COMMITS: usize = 5_000;

/// Lists the current branch's commits that match the query, newest first. Outside git, there are none.
pub(super) fn read(context: &Context, query: &Query) -> Result<Vec<Entry>, CliError> {
    let settings = context.settings();
    let git = Git::at(&settings.root);
    if !matches!(git.find_head(), Ok(Some(_))) {
        return Ok(Vec::new());
    }

    let commits = git.log(LogQuery {
        paths: &to_repo_paths(&query.paths),
        since: &query.since.rfc3339(),
        limit: match query.agent {
            Some(_) => query.limit.max(MAX_SEARCHED_COMMITS),
            None => query.limit,
        },
        trailer: settings.value(COMMIT_TRAILER).unwrap_or(DEFAULT_TRAILER),
    })?;

    let credits = CommitCredits::read(&settings.state_dir);
    let entries = commits.into_iter().map(|commit| to_entry(commit, &credits));
    Ok(entries.filter(|entry| query.includes_author(entry)).collect())
}

fn to_entry(commit: LogEntry, credits: &CommitCredits) -> Entry {
    let agent = commit.trailer.as_deref().or_else(|| credits.find_agent(&commit));
    let agent = agent.map(|name| Principal::Agent(name).to_string());
    let at = Stamp(duration::millis(commit.authored_at));

    Entry {
        commit: Some(commit.short_id),
        ..Entry::new(at, agent.unwrap_or(commit.author), commit.subject)
    }
}
