//! Reads the commits that a landing or a run has added.

use agentcoord_git::{CommitId, Git};
use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;
use agentcoord_views::exit::Exit;
use agentcoord_views::operations::landings::Repository;
use anyhow::Context as _;

use crate::diff::Diff;
use crate::html::commits::render_commits;
use crate::html::layout::Content;
use crate::passed_check::find_passed_check;

const MAX_COMMITS: usize = 50;

/// `range` comes from a URL, so it's only accepted as one or two complete commit IDs.
pub(crate) fn load_commits(context: &Context, range: &str) -> Result<Content, CliError> {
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
    let diff = Diff::read(&git, &base, &tip).context("could not read the diff")?;
    let submissions = Repository::open(context)?.land_context(context).queue.submissions()?;
    let check = find_passed_check(&git, &submissions, &commits)?;
    let command = format!("git diff {} {}", base.short(), tip.short());

    Ok(Content {
        heading: commits.last().map(|first| first.subject.clone()),
        body: render_commits(&commits, check.as_ref(), &diff, &command),
    })
}
