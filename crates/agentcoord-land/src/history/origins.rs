//! Recognizes a commit after it has been rebased or amended, by its *origin*: its author, date and subject.

use agentcoord_git::{CommitId, Git};

use crate::error::Result;

/// A commit's author, date and subject, separated by tabs.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Origin(String);

impl Origin {
    pub(super) fn subject(&self) -> &str {
        self.0.splitn(3, '\t').last().unwrap_or_default()
    }
}

/// Returns whether two branches have versions of the same commit, apart from what's in `landed`.
pub(crate) fn share_commits(git: &Git, tips: [&CommitId; 2], landed: &[CommitId]) -> Result<bool> {
    let excluded: String = landed.iter().map(|commit| format!("^{commit}\n")).collect();
    let ours = list_origins(git, &[], format!("{}\n{excluded}", tips[0]))?;
    let theirs = list_origins(git, &[], format!("{}\n{excluded}", tips[1]))?;

    Ok(ours
        .iter()
        .any(|(_, origin)| theirs.iter().any(|(_, other)| origin == other)))
}

/// Lists the commits in a range with their origins, parents first and without merges. `range` has one revision on each
/// line, as for `git rev-list --stdin`.
pub(super) fn list_origins(git: &Git, options: &[&str], range: String) -> Result<Vec<(CommitId, Origin)>> {
    let listing = git
        .command(["rev-list", "--reverse", "--topo-order", "--no-merges"])
        .args(options)
        .args(["--no-commit-header", "--format=%H %ae%x09%at%x09%s", "--stdin"])
        .stdin(range)
        .memoized()
        .text()?;

    let lines = listing.lines().filter_map(|line| line.split_once(' '));
    lines
        .map(|(commit, origin)| Ok((CommitId::parse(commit)?, Origin(origin.to_owned()))))
        .collect()
}
