//! Reads the commits that a landing or a run has added.

use agentcoord_git::{CommitId, Git};

use super::html::commits::render_commits;
use super::html::layout::Content;
use crate::context::Context;
use crate::error::CliError;
use crate::exit::Exit;

const MAX_COMMITS: usize = 50;
const MAX_DIFF_BYTES: u64 = 300_000;

/// `range` comes from a URL, so it's only accepted as one or two complete commit IDs.
pub(super) fn load_commits(context: &Context, range: &str) -> Result<Content, CliError> {
    let git = Git::at(&context.settings().root);
    let find = |id: &str| -> Result<CommitId, CliError> {
        let id = CommitId::parse(id).map_err(|_| CliError::invalid("expected the complete ID of a commit"))?;
        let missing = || {
            CliError::new(
                Exit::NotFound,
                "NOT_FOUND",
                format!("this clone has no commit {}", id.short()),
            )
        };
        git.find_commit(id.as_str())?.ok_or_else(missing)
    };

    let (base, tip) = match range.split_once("..") {
        Some((base, tip)) => (find(base)?, find(tip)?),
        None => (git.parent_of(&find(range)?)?, find(range)?),
    };
    let commits = git.log_revisions(&format!("{base}..{tip}"), MAX_COMMITS)?;
    let diff = git.read_diff(&base, &tip, MAX_DIFF_BYTES)?;
    let rest = (diff.len() as u64 == MAX_DIFF_BYTES).then(|| format!("git diff {} {}", base.short(), tip.short()));

    Ok(Content {
        heading: commits.last().map(|first| first.subject.clone()),
        body: render_commits(&commits, &String::from_utf8_lossy(&diff), rest.as_deref()),
    })
}
