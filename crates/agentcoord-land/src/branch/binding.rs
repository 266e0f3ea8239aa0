//! Records which task a branch was started for.
//!
//! The record is the first entry of the branch's reflog. So it's written along with the branch, follows it when it's
//! renamed, and is gone when it's deleted.

use agentcoord::core::ids::Token;
use agentcoord::core::task::Task;
use agentcoord_git::{CommitId, Git, branch_ref};

use crate::error::Result;

/// How the reflog entry starts. It continues with the task's short ID and the token of its claim.
const REASON: &str = "branch: Created for task ";
/// Takes the place of the token in the entry for a task that nobody has claimed. No real claim has this token.
const NO_CLAIM: Token = Token(0);
/// As the expected old value of a ref, this makes `git update-ref` fail if the ref exists.
const MUST_NOT_EXIST: &str = "";

/// A branch that was started for a task.
#[derive(Clone, Debug)]
pub(crate) struct Binding {
    pub(crate) branch: String,
    pub(crate) task: String,
    /// The commit that the branch was created at.
    pub(crate) start: CommitId,
    /// The token of the claim that the task had at the time.
    claim: Option<Token>,
}

impl Binding {
    /// Returns whether the branch was started under the task's current claim. Whoever claims the task later may use
    /// another branch.
    pub(crate) fn is_for_claim_on(&self, task: &Task) -> bool {
        self.task == task.key && self.claim == task.token
    }
}

/// Creates a branch, for a task if there is one. It fails if the branch exists.
pub(super) fn create_branch(git: &Git, branch: &str, start: &CommitId, task: Option<&Task>) -> Result<()> {
    let reason = match task {
        Some(task) => format!("{REASON}{} {}", task.key, task.token.unwrap_or(NO_CLAIM)),
        None => format!("branch: Created from {start}"),
    };

    let create = [
        "update-ref",
        "--create-reflog",
        "-m",
        &reason,
        &branch_ref(branch),
        start.as_str(),
        MUST_NOT_EXIST,
    ];
    Ok(git.command(create).run().map(drop)?)
}

/// Lists the bindings of all branches, newest first.
pub(crate) fn list_bindings(git: &Git) -> Result<Vec<Binding>> {
    let search = [
        "log",
        "--walk-reflogs",
        "--branches",
        "--no-show-signature",
        "--format=%H %gD %gs",
    ];
    let log = git.command(search).arg(format!("--grep-reflog=^{REASON}")).text()?;
    Ok(log.lines().filter_map(parse_binding).collect())
}

/// Parses a reflog entry such as `<commit> add-login@{2} branch: Created for task 3223e425 17`.
fn parse_binding(line: &str) -> Option<Binding> {
    let (start, entry) = line.split_once(' ')?;
    let (selector, reason) = entry.split_once(' ')?;
    let (name, _position) = selector.rsplit_once("@{")?;
    let (task, claim) = reason.strip_prefix(REASON)?.split_once(' ')?;

    Some(Binding {
        branch: name.strip_prefix("refs/heads/").unwrap_or(name).to_owned(),
        task: task.to_owned(),
        start: CommitId::parse(start.as_bytes()).ok()?,
        claim: claim.parse().ok().map(Token),
    })
}
