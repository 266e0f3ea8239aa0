//! `commit`: commits one agent's files, in a checkout where others are editing and staging theirs.
//!
//! With `--check`, it acts as a git hook, for commits that are made with git itself.

use agentcoord::core::lock::LockPath;
use agentcoord::core::task::CompleteTask;
use agentcoord::internal::Spelling;
use agentcoord::monitoring::outcome::{self, Refusal};
use agentcoord::settings::keys::COMMIT_TRAILER;
use agentcoord_caller::{CallerError, IfUnknown, LockOwner, workspace_variables};
use agentcoord_commit::{
    AgentLocks, Candidate, CommitCredits, CommitError, CommitRequest, GitExit, NewCommit, Notice, Outcome, Reporter,
    Selection, create_commit, ensure_not_left_behind, lock_conflicts, message,
};
use agentcoord_git::{Checkout, RepoPath, TreeId};
use agentcoord_hooks::PendingCommit;
use agentcoord_hooks::install::is_our_git_hook;
use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;
use agentcoord_views::exit::Exit;
use agentcoord_views::operations::outcomes::record_outcome;
use agentcoord_views::output::{Page, Render, Taken};
use agentcoord_views::tasks::view::OneTask;
use serde::Serialize;
use serde_json::json;

use super::tasks::view::{MaybeTask, print_done_and_next};
use crate::operations::checks::{CheckNotes, Checked, run_check};
use crate::operations::locks::guard::{LockRequest, with_locks};
use crate::operations::selection::{Adjustments, Purpose, Remarks, select_files};
use crate::operations::tasks::claimed::ClaimedTask;
use crate::operations::tasks::next::claim_next_task;

/// The lock on git's index. Each worktree has its own.
const INDEX_LOCK: &str = "@git/index";

/// What to commit.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "Git hooks run in a scratch worktree, so they won't disturb files that other agents are editing or \
        staging. Your locks on the committed files are released."
)]
pub(crate) struct Args {
    /// The commit message
    #[arg(
        short,
        long,
        value_name = "TEXT",
        required_unless_present = "check",
        allow_hyphen_values = true
    )]
    message: Option<String>,
    /// Files and directories to commit [default: the files you've changed]
    #[arg(value_name = "PATH")]
    paths: Vec<String>,
    #[command(flatten)]
    adjustments: Adjustments,
    /// Keep the locks on the committed files
    #[arg(long)]
    keep: bool,
    /// Also complete the task you've claimed, and release all your file locks
    #[arg(long, conflicts_with = "keep")]
    done: bool,
    /// Add `Closes #42` to the message if the task comes from an issue
    #[arg(long, requires = "done")]
    closes: bool,
    /// Claim and show the next task afterward
    #[arg(long, requires = "done")]
    next: bool,
    /// Run the project's check on exactly what would be committed, and only commit if it passes
    #[arg(long = "try")]
    tries: bool,
    /// Don't commit; just exit with code 4 if another agent has locked a staged file, or `land` has detached HEAD (used by the pre-commit hook)
    #[arg(long, conflicts_with_all = ["message", "paths", "include", "exclude", "keep", "done", "tries"])]
    pub(crate) check: bool,
}

impl Args {
    fn list_flags(&self) -> Vec<&'static str> {
        let flags = [
            (self.tries, "--try"),
            (self.keep, "--keep"),
            (self.done, "--done"),
            (self.closes, "--closes"),
            (self.next, "--next"),
        ];
        flags
            .into_iter()
            .filter_map(|(is_set, flag)| is_set.then_some(flag))
            .collect()
    }
}

/// The commit.
#[derive(Debug, Default, Serialize)]
pub(crate) struct View {
    commit: Option<String>,
    branch: Option<String>,
    files: Vec<String>,
    released: Vec<String>,
    /// Files that the agent has locked but not changed.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    unchanged: Vec<String>,
    #[serde(flatten)]
    remarks: Remarks,
    /// The committed files that have been changed again in the meantime.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    changed_again: Vec<String>,
    /// The task that was completed.
    #[serde(skip_serializing_if = "Option::is_none")]
    done: Option<OneTask>,
    #[serde(skip_serializing_if = "Option::is_none")]
    next: Option<MaybeTask>,
    #[serde(skip)]
    exit: Option<Exit>,
}

impl View {
    /// Nothing was committed. Git or the check has already said why.
    fn failed(exit: Exit) -> Self {
        Self {
            exit: Some(exit),
            ..Self::default()
        }
    }

    /// Returns whether a locked file or directory has changes that were left out.
    fn has_changes_in(&self, locked: &str) -> bool {
        let is_directory = locked.ends_with('/');
        let is_covered = |file: &String| file == locked || (is_directory && file.starts_with(locked));
        self.remarks.left_out.iter().any(is_covered)
    }
}

impl Render for View {
    fn table(&self, page: &mut Page) {
        let (Some(commit), Some(branch)) = (&self.commit, &self.branch) else {
            return;
        };
        page.line(format!("committed {commit} on {branch}: {}", self.files.join(", ")));

        let others = self.released.iter().filter(|path| !self.files.contains(path)).cloned();
        let (uncommitted, unchanged): (Vec<_>, Vec<_>) = others.partition(|path| self.has_changes_in(path));
        for (label, paths) in [
            ("released (unchanged)", &unchanged),
            ("released (not committed)", &uncommitted),
            ("still locked (unchanged)", &self.unchanged),
            ("changed again during the commit", &self.changed_again),
        ] {
            if !paths.is_empty() {
                page.line(format!("{label}: {}", paths.join(", ")));
            }
        }
        for line in &self.remarks.lines {
            page.line(line);
        }

        print_done_and_next(self.done.as_ref(), self.next.as_ref(), page);
    }

    fn ids(&self) -> Vec<String> {
        self.commit.iter().cloned().collect()
    }

    fn exit(&self) -> Exit {
        self.exit.unwrap_or(Exit::Done)
    }

    fn taken(&self) -> Option<Taken> {
        self.next.as_ref()?.taken()
    }

    fn silent(&self) -> bool {
        self.commit.is_none()
    }
}

/// Commits the files, or with `--check`, makes sure that no other agent holds a staged file.
pub(crate) async fn run(context: &Context, args: Args) -> Result<View, CliError> {
    let invocation = context.invocation();
    if args.check && !lock_conflicts::needs_check(invocation) {
        return Ok(View::default());
    }
    if args.check {
        ensure_not_left_behind(&context.settings().cwd)?;
    }
    let owner = match invocation.find_lock_owner(IfUnknown::Fail).await {
        // An agent that has never run a command has no locks.
        Err(CallerError::UnknownAgent { .. }) => None,
        owner => owner?,
    };

    // Clap only accepts a missing message together with `--check`.
    let Some(message) = &args.message else {
        let verdict = lock_conflicts::check_staged_files(invocation, owner.as_ref()).await;
        record_if_refused(context, "git commit", verdict).await?;
        return Ok(View::default());
    };
    commit_files(context, owner.as_ref(), message, &args).await
}

/// Selects, checks and commits the files, and then releases the locks and completes the task. `owner` is `None` if the
/// caller isn't a known agent, and so has no locks.
async fn commit_files(
    context: &Context,
    owner: Option<&LockOwner>,
    typed_message: &str,
    args: &Args,
) -> Result<View, CliError> {
    let purpose = Purpose::Commit(&args.list_flags());
    let (selection, remarks) = select_files(context, owner, purpose, &args.paths, &args.adjustments).await?;
    let verdict = lock_conflicts::check_selection(context.invocation(), owner, &selection).await;
    record_if_refused(context, "agentcoord commit", verdict).await?;

    // Find the task first, so that nothing is committed if there's none to complete.
    let task = if args.done {
        let found = ClaimedTask::find_only(context).await;
        Some(found.map_err(|error| error.next("run the command again", "without --done"))?)
    } else {
        None
    };

    let closed_issue = match &task {
        Some(task) if args.closes => task.issue,
        _ => None,
    };
    let message = build_message(context, typed_message, closed_issue, owner);

    // The check runs without the index lock, because it can be slow and others need to commit in the meantime.
    let checkout = selection.checkout();
    let checked_tree = if args.tries {
        match run_check(context, checkout, Candidate::Changes(selection.changes())).await? {
            Checked::Passed(tree) => Some(tree),
            Checked::Failed(exit) => {
                explain_failed_check(context, &remarks);
                return Ok(View::failed(exit));
            }
        }
    } else {
        None
    };

    let pending = begin_commit(context, &selection);
    let commit = match commit_under_index_lock(context, &selection, &message, checked_tree.as_ref()).await? {
        Outcome::Committed(commit) => commit,
        Outcome::Failed(exit) => return Ok(View::failed(exit.into())),
    };

    // Credit the agent before the second check, because a commit that fails that check can't always be undone.
    if let Some(owner) = owner {
        for entry in checkout.git.log_revisions(commit.id.as_str(), 1)? {
            CommitCredits::record(&context.settings().state_dir, &entry, &owner.name);
        }
    }
    if let Some(tree) = &checked_tree
        && let Checked::Failed(exit) = recheck_or_undo(context, checkout, &commit, tree).await?
    {
        return Ok(View::failed(exit));
    }

    // Files that were changed again during the commit aren't finished, so they keep their locks, except with
    // `--done`.
    let unfinished = selection.conclude()?;
    let (changed_again, finished): (Vec<_>, Vec<_>) =
        commit.files.iter().cloned().partition(|file| unfinished.contains(file));
    let mut view = View {
        remarks,
        changed_again: selection.to_workspace_paths(&changed_again),
        commit: Some(checkout.git.abbreviate(&commit.id)?),
        branch: commit.branch().map(str::to_owned),
        files: selection.to_workspace_paths(&commit.files),
        ..View::default()
    };

    let Some(owner) = owner else {
        return Ok(view);
    };
    if args.keep {
        pending.keep_locks();
    }
    release_locks(context, owner, checkout, &finished, args, &mut view).await?;
    if let Some(task) = task {
        complete_task(context, task, args, &mut view).await?;
    }
    Ok(view)
}

/// Adds `Closes #N` to the typed message if there's an issue to close, and the configured trailer that names the agent.
fn build_message(context: &Context, typed: &str, closed_issue: Option<u32>, owner: Option<&LockOwner>) -> String {
    let text = match closed_issue {
        Some(issue) => message::with_closed_issue(typed, issue),
        None => typed.to_owned(),
    };

    match (context.settings().value(COMMIT_TRAILER), owner) {
        (Some(trailer), Some(owner)) => message::with_trailer(&text, trailer, &owner.name),
        _ => text,
    }
}

fn explain_failed_check(context: &Context, remarks: &Remarks) {
    context.note("the check didn't pass, so nothing was committed");
    for line in &remarks.lines {
        context.note(line);
    }
}

/// Passes a verdict on, after recording it if another agent's lock is in the way of `command`.
async fn record_if_refused(
    context: &Context,
    command: &str,
    verdict: Result<(), CommitError>,
) -> Result<(), CommitError> {
    if let Err(CommitError::LockedByOthers { conflicts, .. }) = &verdict
        && let Some(first) = conflicts.first()
    {
        let same_holder = conflicts.iter().filter(|conflict| conflict.holder == first.holder);
        let refusal = Refusal {
            paths: same_holder.map(|conflict| conflict.path.clone()).collect(),
            holder: first.holder.clone(),
            lock: Some(first.lock),
            command: Some(command.to_owned()),
        };
        record_outcome(context, outcome::Outcome::Refused(refusal)).await;
    }
    verdict
}

/// Keeps the hooks from releasing the locks on the selected files until the result is dropped.
fn begin_commit<'a>(context: &'a Context, selection: &Selection) -> PendingCommit<'a> {
    let settings = context.settings();
    let files = selection.to_workspace_paths(selection.files());

    // Nobody can have locked a file whose name isn't a valid lock path.
    let paths = files.iter().filter_map(|file| LockPath::parse(file).ok()).collect();
    PendingCommit::begin(&settings.state_dir, &settings.root, paths)
}

async fn commit_under_index_lock(
    context: &Context,
    selection: &Selection,
    message: &str,
    checked_tree: Option<&TreeId>,
) -> Result<Outcome, CliError> {
    with_locks(context, LockRequest::exclusive(INDEX_LOCK, "git"), async |lock| {
        let request = CommitRequest {
            selection,
            message,
            checked_tree,
            settings: context.settings(),
            hook_variables: workspace_variables(context.settings(), lock.namespace()),
            is_own_hook: is_our_git_hook,
            reporter: &CheckNotes(context),
        };
        let run_git = async |command: std::process::Command| GitExit::from(lock.supervise(command.into()).await);

        Ok(create_commit(&request, run_git).await?)
    })
    .await
}

/// Checks a commit again if git's hooks have changed it since it passed, and undoes it if it fails now.
async fn recheck_or_undo(
    context: &Context,
    checkout: &Checkout,
    commit: &NewCommit,
    checked_tree: &TreeId,
) -> Result<Checked, CliError> {
    let tree = checkout.git.tree_of(&commit.id)?;
    if tree == *checked_tree {
        return Ok(Checked::Passed(tree));
    }

    let checked = run_check(context, checkout, Candidate::Tree(&tree)).await?;
    if let Checked::Failed(_) = checked {
        commit.undo(checkout)?;
        CheckNotes(context).report(&Notice::CommitUndone);
    }
    Ok(checked)
}

/// Releases the locks that the arguments ask for, and adds them to the view along with those that remain.
async fn release_locks(
    context: &Context,
    owner: &LockOwner,
    checkout: &Checkout,
    finished: &[RepoPath],
    args: &Args,
    view: &mut View,
) -> Result<(), CliError> {
    let locks = AgentLocks::new(context.invocation(), owner);

    if args.done {
        view.released = locks.release_all().await?;
    } else if !args.keep {
        view.released = locks.release_files(checkout, finished).await?;
    }

    // A lock may spell its file differently, and would then be reported as unchanged.
    let spelling = Spelling::of(&context.settings().root);
    for path in view.released.iter_mut().filter(|path| !view.files.contains(path)) {
        if let Some(file) = view.files.iter().find(|file| spelling.is_same(file, path)) {
            path.clone_from(file);
        }
    }

    // If the agent named the files, its other locks may well be on files that have changed.
    let mut remaining = locks.explicit_paths().await?;
    remaining.retain(|path| !view.has_changes_in(path) && !view.changed_again.contains(path));
    if args.paths.is_empty() {
        view.unchanged = remaining;
    }
    Ok(())
}

/// Completes the task, claims the next one if the arguments ask for it, and adds both to the view.
async fn complete_task(context: &Context, task: ClaimedTask, args: &Args, view: &mut View) -> Result<(), CliError> {
    let caller = task.caller.clone();
    let result = json!({"commit": view.commit}).to_string();
    let body = CompleteTask::new(task.key.clone(), task.id.clone(), task.token, Some(result));
    view.done = Some(OneTask::brief(task.change(context, body).await?));

    if args.next {
        view.next = Some(claim_next_task(context, &caller).await?.into());
    }
    Ok(())
}
