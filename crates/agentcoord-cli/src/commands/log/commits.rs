//! The commits that changed some files.

use agentcoord::core::lock::LockPath;
use agentcoord::settings::keys::COMMIT_TRAILER;
use agentcoord_git::{Git, RepoPath};

use super::entry::Entry;
use crate::context::Context;
use crate::error::CliError;
use crate::output::Stamp;

/// The trailer that names the agent of a commit, unless the settings name another one.
const TRAILER: &str = "Agent";

/// Returns the commits of the branch after a time that changed these files, the newest first; none outside of git.
///
/// # Errors
/// When git fails.
pub(super) fn read(context: &Context, paths: &[LockPath], since: Stamp, limit: usize) -> Result<Vec<Entry>, CliError> {
    let settings = context.settings();
    let git = Git::at(&settings.root);
    if !matches!(git.find_commit("HEAD"), Ok(Some(_))) {
        return Ok(Vec::new());
    }
    let trailer = settings.value(COMMIT_TRAILER).unwrap_or(TRAILER);
    let form = format!("--format=%h%x1f%at%x1f%an%x1f%(trailers:key={trailer},valueonly,separator=%x20)%x1f%s");
    // Git reads a bare number as a time of today.
    let after = format!("--since={}Z", since.rfc3339().get(..19).unwrap_or_default());
    let most = format!("--max-count={limit}");
    // Names that git knows as files: what begins with `@` is none.
    let files: Vec<RepoPath> = paths
        .iter()
        .map(LockPath::as_str)
        .filter(|path| !path.starts_with('@'))
        .map(RepoPath::new)
        .collect();
    // Without any path, git would list all commits.
    if files.is_empty() {
        return Ok(Vec::new());
    }
    let lines = git.command(["log", &most, &after, &form]).paths(&files).run()?;
    let entry = |line: &str| {
        let [commit, at, author, agent, subject] = line.split('\u{1f}').collect::<Vec<_>>()[..] else {
            return None;
        };
        let by = if agent.is_empty() {
            author.to_owned()
        } else {
            format!("agent:{agent}")
        };
        let at = Stamp(at.parse::<u64>().ok()?.saturating_mul(1_000));
        Some(Entry {
            at,
            by,
            what: subject.to_owned(),
            paths: Vec::new(),
            commit: Some(commit.to_owned()),
        })
    };
    Ok(String::from_utf8_lossy(&lines).lines().filter_map(entry).collect())
}
