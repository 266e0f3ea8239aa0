//! Takes a worktree to the branch for a piece of work, creating the branch if necessary.

use std::time::Duration;

use agentcoord::core::task::Task;
use agentcoord_git::{Checkout, CommitId, Git, RepoPath, branch_ref};
use agentcoord_system::quote::shell_quote;
use serde::Serialize;

use super::aside::{aside_ref, ensure_nothing_in_the_way, list_work, record_left_behind, restore, set_aside};
use super::binding::{Binding, create_branch, list_bindings};
use crate::checkout_updates::CheckoutUpdate;
use crate::context::LandContext;
use crate::error::{LandError, Result};
use crate::history::{Lineage, has_landed};
use crate::queue::Queue;
use crate::shared_checkout::ensure_not_shared;
use crate::submission::{State, Submission};

/// A branch that starts a little behind the remote lands just as well.
const MAX_FETCH_TIME: Duration = Duration::from_secs(10);
/// How many words of a task's title go into the name of its branch.
const MAX_NAME_WORDS: usize = 4;
/// Longer words, such as hashes, are left out of a branch's name.
const MAX_WORD_LENGTH: usize = 19;

/// What to switch to.
#[derive(Clone, Copy, Debug)]
pub enum Work<'a> {
    /// A task's branch. If it has none yet, the new one gets this name, or one that's made from its title.
    Task(&'a Task, Option<&'a str>),
    /// The branch with this name.
    Branch(&'a str),
}

/// What a switch did.
#[derive(Clone, Debug, Serialize)]
pub struct Switched {
    /// The branch that's checked out now.
    pub branch: String,
    /// The commit that the branch was created at, if it's new.
    pub created_at: Option<CommitId>,
    /// The branch whose uncommitted work was set aside.
    pub set_aside: Option<String>,
    /// The queued branch that was left, if it has newer commits than the ones that will land.
    pub unsubmitted: Option<String>,
    /// The branch that was left, if it has commits that haven't been queued, landed or pushed.
    pub unlanded: Option<String>,
    /// Whether work that had been set aside on this branch is back.
    pub restored: bool,
}

/// The branch that a switch leads to.
struct Destination {
    branch: String,
    /// Where to create the branch, if it doesn't exist yet.
    start: Option<CommitId>,
}

impl Destination {
    fn existing(branch: String) -> Self {
        Self { branch, start: None }
    }

    fn new_at(branch: String, start: CommitId) -> Self {
        let start = Some(start);
        Self { branch, start }
    }
}

impl LandContext<'_> {
    /// Returns whether the current branch was started for a task.
    pub fn is_on_task_branch(self) -> Result<bool> {
        let current = self.checkout.git.current_branch()?;
        let mut bindings = list_bindings(&self.checkout.git)?.into_iter();
        Ok(bindings.any(|binding| Some(binding.branch) == current))
    }

    /// Fails if [`switch`](Self::switch) couldn't leave the current work safely, or create the branch called `name`
    /// from `from`. This lets a caller find out before it claims a task.
    pub async fn ensure_can_switch(self, name: Option<&str>, from: Option<&str>) -> Result<()> {
        let git = &self.checkout.git;
        if let Some(operation) = self.checkout.operation_in_progress() {
            return Err(LandError::OperationInProgress(operation));
        }
        if let Some(name) = name {
            git.command(["check-ref-format", "--branch", name])
                .run()
                .map_err(|_| LandError::InvalidBranchName(name.to_owned()))?;
        }
        if let Some(from) = from {
            self.find_start(from)?;
        }

        ensure_not_shared(self).await?;

        let target = self.target(false)?;
        let work = list_work(self.checkout)?;
        let would_strand_work = match git.current_branch()? {
            Some(branch) if branch != target.branch => false,
            // A person may be working in a checkout of the target.
            Some(_) => !work.is_empty(),
            None => !work.is_empty() || !is_head_referenced(git)?,
        };
        if would_strand_work {
            return Err(LandError::WorkWithoutBranch);
        }

        let paths: Vec<RepoPath> = work.into_iter().map(|entry| entry.path).collect();
        ensure_nothing_in_the_way(self.checkout, &paths, &git.resolve_head()?)
    }

    /// Switches to the branch for `work`. A new branch starts at `from`, or else at the target.
    ///
    /// Uncommitted work stays with the branch that it was done on, and comes back with it.
    pub async fn switch(self, work: Work<'_>, from: Option<&str>) -> Result<Switched> {
        let checkout = self.checkout;
        let git = &checkout.git;
        let _lock = Queue::lock_worktree(checkout)?;
        let _update = CheckoutUpdate::begin(&checkout.root);

        let (name, task) = match work {
            Work::Task(task, name) => (name, Some(task)),
            Work::Branch(name) => (Some(name), None),
        };
        self.ensure_can_switch(name, None).await?;

        // A task that names its own target overrides the caller's.
        let onto = task.and_then(|task| task.facts().target()).or(self.onto);
        let destination = LandContext { onto, ..self }.find_destination(work, from)?;

        // The agent may have come back to this branch with plain git, which leaves its work set aside.
        let current = git.current_branch()?;
        let restored = match &current {
            Some(current) => restore(checkout, current)?,
            None => false,
        };
        let mut switched = Switched {
            branch: destination.branch,
            created_at: destination.start,
            set_aside: None,
            unsubmitted: None,
            unlanded: None,
            restored,
        };
        if current.as_ref() == Some(&switched.branch) {
            return Ok(switched);
        }

        if let Some(start) = &switched.created_at {
            create_branch(git, &switched.branch, start, task)?;
        }
        if let Some(current) = &current {
            if self.has_commits_since_submission(current)? {
                switched.unsubmitted = Some(current.clone());
            } else if self.has_stranded_commits(current)? {
                switched.unlanded = Some(current.clone());
            }
        }

        record_left_behind(checkout)?;
        let uncommitted = list_work(checkout)?;
        if let Some(current) = &current
            && !uncommitted.is_empty()
        {
            set_aside(checkout, current, uncommitted)?;
            switched.set_aside = Some(current.clone());
        }

        let options = ["switch", "--quiet", "--no-guess", "--no-overwrite-ignore"];
        let moved = git.command(options).arg(&switched.branch).run();
        // Restore the work of whichever branch we're on now. If the switch failed, that's what was just set aside.
        if let Some(now) = git.current_branch()? {
            switched.restored = restore(checkout, &now)?;
        }
        moved?;
        Ok(switched)
    }

    /// Returns whether a branch is in the queue, and has moved since it was submitted.
    fn has_commits_since_submission(self, branch: &str) -> Result<bool> {
        let is_queued = |one: &Submission| one.branch == branch && one.state.is_open();
        let Some(queued) = self.queue.submissions()?.into_iter().rfind(is_queued) else {
            return Ok(false);
        };
        Ok(self.checkout.git.resolve(&branch_ref(branch))? != queued.tip)
    }

    /// Returns whether a branch has commits that no other branch has, and that are neither queued nor landed.
    fn has_stranded_commits(self, branch: &str) -> Result<bool> {
        let git = &self.checkout.git;
        let Some(tip) = git.find_commit(&branch_ref(branch))? else {
            return Ok(false);
        };
        let is_on_its_way = |one: &Submission| one.tip == tip && (one.state.is_open() || one.state.is_landed());
        if self.queue.submissions()?.iter().any(is_on_its_way) {
            return Ok(false);
        }

        let search = ["for-each-ref", "--count=2", "--contains", tip.as_str()];
        let holders = git.command(search).args(["refs/heads", "refs/remotes"]).text()?;
        if holders.lines().count() > 1 {
            return Ok(false);
        }
        Ok(!has_landed(git, &tip, &self.target(false)?.state(git)?.base)?)
    }

    /// Chooses the branch to switch to.
    fn find_destination(self, work: Work<'_>, from: Option<&str>) -> Result<Destination> {
        match work {
            Work::Branch(name) if exists(&self.checkout.git, name)? => Ok(Destination::existing(name.to_owned())),
            Work::Branch(name) => Ok(Destination::new_at(name.to_owned(), self.choose_start(from)?)),
            Work::Task(task, name) => self.find_task_destination(task, name, from),
        }
    }

    /// Chooses between a branch that has earlier work on a task, and a new one.
    fn find_task_destination(self, task: &Task, name: Option<&str>, from: Option<&str>) -> Result<Destination> {
        let git = &self.checkout.git;
        let mut bindings = list_bindings(git)?;
        bindings.retain(|binding| binding.task == task.key);
        // The branch of the current claim comes first.
        bindings.sort_by_key(|binding| !binding.is_for_claim_on(task));

        let is_unlanded = |one: &Submission| one.is_for(&task.key) && (one.state.is_open() || one.state.is_failed());
        let submission = self.queue.submissions()?.into_iter().rfind(is_unlanded);

        // An agent that names a new branch or a start wants to begin again.
        let wants_to_resume = name.is_none() && from.is_none();
        if wants_to_resume && let Some(destination) = self.find_earlier_work(&bindings, submission)? {
            return Ok(destination);
        }
        if let Some(name) = name
            && bindings.iter().any(|binding| binding.branch == name)
        {
            return Ok(Destination::existing(name.to_owned()));
        }

        if task.token.is_none() {
            return Err(LandError::NotClaimed(Box::new(task.clone())));
        }
        let name = name.map_or_else(|| name_branch(task), str::to_owned);
        Ok(Destination::new_at(
            find_free_name(git, &name)?,
            self.choose_start(from)?,
        ))
    }

    /// Finds where a task can be resumed: on a branch that was started for it, or else where it was last submitted.
    fn find_earlier_work(self, bindings: &[Binding], submission: Option<Submission>) -> Result<Option<Destination>> {
        for binding in bindings {
            if is_available(self.checkout, &binding.branch)? {
                return Ok(Some(Destination::existing(binding.branch.clone())));
            }
        }

        let Some(submission) = submission else { return Ok(None) };
        if has_only_its_work(self.checkout, &submission)? {
            return Ok(Some(Destination::existing(submission.branch)));
        }

        // The branch is in use for something else, so the submitted commits get a new one.
        let name = find_free_name(&self.checkout.git, &format!("{}-fix", submission.branch))?;
        Ok(Some(Destination::new_at(name, submission.tip)))
    }

    /// Returns the commit that a new branch starts at: `from`, or else the target.
    fn choose_start(self, from: Option<&str>) -> Result<CommitId> {
        match from {
            Some(from) => self.find_start(from),
            None => self.find_target_commit(),
        }
    }

    /// Resolves a starting point. For a branch that's in the queue, that's what was submitted, without any newer work.
    fn find_start(self, from: &str) -> Result<CommitId> {
        let is_named = |one: &Submission| one.state.is_open() && (one.branch == from || one.is_for(from));
        match self.queue.submissions()?.into_iter().rfind(is_named) {
            Some(queued) => Ok(queued.tip),
            None => (self.checkout.git.find_commit(from)?).ok_or_else(|| LandError::UnknownRevision(from.to_owned())),
        }
    }

    /// Resolves the target once, so that the branch and the files can't end up at different commits.
    fn find_target_commit(self) -> Result<CommitId> {
        let git = &self.checkout.git;
        let target = self.target(false)?;
        target.fetch_briefly(git, MAX_FETCH_TIME, &self.time_limit())?;
        Ok(target.state(git)?.base)
    }
}

/// Returns the arguments of the `switch` that leads to a submission's work, or `None` if the worktree is there already.
pub(crate) fn find_way_back(checkout: &Checkout, submission: &Submission) -> Result<Option<String>> {
    let Submission { branch, tip, .. } = submission;
    let git = &checkout.git;
    let is_bound = list_bindings(git)?
        .iter()
        .any(|binding| binding.branch == *branch && submission.is_for(&binding.task));
    let is_usable = is_bound || has_only_its_work(checkout, submission)?;
    if is_usable && git.current_branch()?.as_ref() == Some(branch) {
        return Ok(None);
    }

    if let Some(key) = &submission.options.task
        && !matches!(submission.state, State::Withdrawn(_))
    {
        return Ok(Some(key.clone()));
    }
    if is_usable {
        return Ok(Some(shell_quote(branch).to_string()));
    }

    // The branch is in use for something else, so the submitted commits need a new one.
    let name = find_free_name(git, &format!("{branch}-fix"))?;
    Ok(Some(format!("{} --from {}", shell_quote(&name), tip.short())))
}

/// Returns whether a submission's branch can be used to fix it. An agent that didn't wait may have begun other work
/// there.
fn has_only_its_work(checkout: &Checkout, submission: &Submission) -> Result<bool> {
    let Submission { branch, tip, .. } = submission;
    let git = &checkout.git;
    if !is_available(checkout, branch)? {
        return Ok(false);
    }

    match submission.lineage(checkout)? {
        Lineage::Left => Ok(false),
        Lineage::Rewritten => Ok(true),
        // An agent that waited for the outcome has had no chance to start anything else.
        Lineage::Kept if !submission.options.is_background => Ok(true),
        Lineage::Kept => {
            if git.resolve(&branch_ref(branch))? != *tip {
                return Ok(false);
            }
            let is_current = git.current_branch()?.as_ref() == Some(branch);
            Ok(!is_current || list_work(checkout)?.is_empty())
        }
    }
}

/// Returns whether any ref would keep a detached HEAD's commits.
fn is_head_referenced(git: &Git) -> Result<bool> {
    let first_ref = git.command(["for-each-ref", "--count=1", "--contains=HEAD"]).text()?;
    Ok(!first_ref.is_empty())
}

/// Returns whether no other worktree has a branch checked out.
fn is_available(checkout: &Checkout, branch: &str) -> Result<bool> {
    Ok(checkout
        .checkouts_of(branch)?
        .iter()
        .all(|holder| holder.root == checkout.root))
}

fn exists(git: &Git, branch: &str) -> Result<bool> {
    Ok(git.find_commit(&branch_ref(branch))?.is_some())
}

/// Makes a name such as `add-a-login-page-3223e425`.
fn name_branch(task: &Task) -> String {
    let title = task.title.to_lowercase();
    let words = title.split(|letter: char| !letter.is_alphanumeric());
    let words = words
        .filter(|word| word.is_ascii() && (1..=MAX_WORD_LENGTH).contains(&word.len()))
        .take(MAX_NAME_WORDS);
    words.chain([task.key.as_str()]).collect::<Vec<_>>().join("-")
}

/// Finds the first name among `base`, `base-2`, `base-3` and so on that no branch has. A deleted branch keeps its name
/// while it has work set aside.
pub fn find_free_name(git: &Git, base: &str) -> Result<String> {
    let mut name = base.to_owned();
    let mut number = 1;

    while exists(git, &name)? || git.find_commit(&aside_ref(&name))?.is_some() {
        number += 1;
        name = format!("{base}-{number}");
    }
    Ok(name)
}
