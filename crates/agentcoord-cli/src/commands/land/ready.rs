//! What a worktree must be before its branch can land.

use super::conflict;
use super::state::{Entry, Phase, State};
use super::target::Target;
use super::turn::onto_target;
use super::view::Told;
use crate::error::CliError;
use crate::exit::Exit;
use crate::process::checkout::Checkout;
use crate::process::git::names;
use crate::process::replay::contains;
use crate::process::switch::recover;

/// Most files in an error.
const SHOWN: usize = 10;

/// What a worktree has.
#[expect(clippy::large_enum_variant, reason = "there is one for each call")]
pub(super) enum Ready {
    /// A branch that can land.
    Entry(Entry),
    /// Something else, with the branch.
    Told(String, Told),
}

/// Finds the branch that lands. It goes on with a conflict that the agent has resolved, and hands out a new one.
///
/// # Errors
/// `REFUSED` with what to do.
pub(super) fn prepare(checkout: &Checkout, target: &Target, is_squashed: bool) -> Result<Ready, CliError> {
    // A killed landing can have left the files of this worktree between two commits.
    recover(checkout)?;
    let (git, onto) = (&checkout.git, &target.branch);
    let is_resolved = conflict::is_open(checkout);
    if is_resolved {
        let stop = conflict::go_on(checkout)?;
        if !stop.files.is_empty() {
            return Ok(Ready::Told(conflict::branch(checkout), Told::Conflict(stop)));
        }
    }
    let refuse = |why: String| CliError::new(Exit::Refused, "REFUSED", format!("{why}; nothing has landed"));
    if let Some((what, end)) = checkout.under_way() {
        let error = refuse(format!("a {what} is under way in this worktree"));
        return Err(error.next("to see it", "git status").next("to finish it", end));
    }
    let branch = git.line(&["symbolic-ref", "--quiet", "--short", "HEAD"]).map_err(|_| {
        refuse("HEAD is detached, so there is no branch to land".to_owned())
            .next("to make a branch of these commits", "git switch --create NAME")
    })?;
    if branch == *onto {
        let error = refuse(format!("{onto} itself is checked out here"));
        return Err(error.next("to work on a branch in a worktree of its own", "git worktree add -b NAME ../NAME"));
    }
    // Files that are not committed would be missing in the state that is checked.
    let open = names(&git.run_as_user(&["--no-optional-locks", "status", "--porcelain", "--no-renames", "-z"])?);
    if !open.is_empty() {
        let files: Vec<&str> = open.iter().filter_map(|line| line.get(3..)).take(SHOWN).collect();
        let more = if open.len() > SHOWN { format!(" and {} more", open.len() - SHOWN) } else { String::new() };
        let error = refuse(format!("these files are not committed: {}{more}", files.join(", ")));
        return Err(error
            .next("commit them", "agentcoord commit -m MESSAGE PATH...")
            .next("or let git ignore them", ".gitignore"));
    }
    let tip = git.line(&["rev-parse", "HEAD"])?;
    let base = target.update(checkout)?;
    let earlier = State::change(checkout, |state| state.entry(&branch).cloned());
    let is_landed = |entry: &Entry| entry.landed.as_ref().is_some_and(|landed| contains(git, &base, landed));
    if let Some(entry) = earlier.as_ref().filter(|entry| entry.tip == tip && is_landed(entry)) {
        // Its process was killed before it could say so.
        return Ok(Ready::Entry(Entry { phase: Phase::Waits, ..entry.clone() }));
    }
    // What has landed of this branch must not land twice.
    let before = earlier.and_then(|entry| if is_landed(&entry) { Some(entry.tip) } else { entry.before });
    let before = before.filter(|before| contains(git, &tip, before));
    let root = checkout.root.clone();
    let entry = Entry { branch: branch.clone(), root, tip, before, is_squashed, is_resolved, ..Entry::default() };
    match onto_target(git, &entry, &base, &base)? {
        Some(replayed) if replayed.commit == base => Ok(Ready::Told(branch, Told::Nothing)),
        Some(_) => Ok(Ready::Entry(entry)),
        None => {
            let stop = conflict::begin(checkout, &entry.without(&base), &base)?;
            if stop.files.is_empty() {
                // Git has resolved it, for example with rerere.
                return prepare(checkout, target, is_squashed);
            }
            Ok(Ready::Told(branch, Told::Conflict(stop)))
        }
    }
}
