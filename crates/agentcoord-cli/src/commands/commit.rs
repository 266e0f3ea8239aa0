//! `commit`: commits the files of one agent, in a worktree in which others edit and stage theirs.
//!
//! With `--check` it is git's pre-commit hook, for commits that are made without it.

#[path = "../../../agentcoord-commit/src/branch.rs"]
mod branch;
#[path = "../../../agentcoord-commit/src/check/tree_check.rs"]
pub(crate) mod check;
#[path = "../../../agentcoord-commit/src/files/guard.rs"]
mod guard;
#[path = "../../../agentcoord-commit/src/commit/hooked.rs"]
mod hooked;
#[path = "../../../agentcoord-commit/src/message.rs"]
mod message;
#[path = "../../../agentcoord-commit/src/files/path_map.rs"]
mod place;

use std::collections::BTreeSet;
use std::path::Path;

use agentcoord::core::lock::{Lock, LockPath, ReleaseLock};
use agentcoord::core::store::Backend;
use agentcoord::core::task::CompleteTask;
use agentcoord::settings::keys::COMMIT_TRAILER;
use agentcoord::{Error, Noun};
use agentcoord_caller::{CallerError, IfUnknown, LockOwner};
use agentcoord_git::{Checkout, CommitId, Git, RepoPath, TreeId};
use agentcoord_system::programs;
use serde::Serialize;
use serde_json::json;

use self::branch::commit_branch;
use self::check::{Checked, check_tree};
use self::guard::refuse_held;
use self::hooked::{GIT_COMMIT, Outcome};
use self::place::Place;
use super::locks::run::{self, Held};
use super::tasks::held::Held as Claim;
use super::tasks::next;
use super::tasks::view::{MaybeTask, OneTask, went_on};
use crate::context::Context;
use crate::error::CliError;
use crate::exit::Exit;
use crate::output::{Page, Render, Taken};
use crate::process::search;

/// The lock on git's index. Each worktree has its own.
const INDEX: &str = "@git/index";

/// What to commit.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "Other agents can edit and stage their files meanwhile: git's hooks run in a scratch worktree. Locks on the \
                  committed files are released."
)]
pub(crate) struct Args {
    /// The message
    #[arg(
        short,
        long,
        value_name = "TEXT",
        required_unless_present = "check",
        allow_hyphen_values = true
    )]
    message: Option<String>,
    /// Files and directories [default: the files that you have locked]
    #[arg(value_name = "PATH")]
    paths: Vec<String>,
    /// Keep the locks on the committed files
    #[arg(long)]
    keep: bool,
    /// Also complete the task that you have claimed, and release all your files
    #[arg(long, conflicts_with = "keep")]
    done: bool,
    /// Add `Closes #42` to the message if the task comes from an issue
    #[arg(long, requires = "done")]
    closes: bool,
    /// Then claim the next task, and show it
    #[arg(long, requires = "done")]
    next: bool,
    /// Run the project's check first, on exactly this commit; commit nothing unless it passes
    #[arg(long = "try")]
    tries: bool,
    /// Commit nothing: only fail with exit code 4 if another agent holds a staged file; git's pre-commit hook calls this
    #[arg(long, conflicts_with_all = ["message", "paths", "keep", "done", "tries"])]
    check: bool,
}

/// The commit.
#[derive(Debug, Default, Serialize)]
pub(crate) struct View {
    commit: Option<String>,
    branch: Option<String>,
    files: Vec<String>,
    released: Vec<String>,
    /// Files that the agent has locked and not changed.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    unchanged: Vec<String>,
    /// The task that was completed.
    #[serde(skip_serializing_if = "Option::is_none")]
    done: Option<OneTask>,
    #[serde(skip_serializing_if = "Option::is_none")]
    next: Option<MaybeTask>,
    #[serde(skip)]
    exit: Option<Exit>,
}

impl Render for View {
    fn table(&self, page: &mut Page) {
        let (Some(commit), Some(branch)) = (&self.commit, &self.branch) else {
            return;
        };
        page.line(format!("committed {commit} on {branch}: {}", self.files.join(", ")));
        let others: Vec<&str> = self
            .released
            .iter()
            .filter(|path| !self.files.contains(path))
            .map(String::as_str)
            .collect();
        if !others.is_empty() {
            page.line(format!("released without a change: {}", others.join(", ")));
        }
        if !self.unchanged.is_empty() {
            page.line(format!("still locked, without a change: {}", self.unchanged.join(", ")));
        }
        went_on(self.done.as_ref(), self.next.as_ref(), page);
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

/// The files that an agent has changed in a checkout.
pub(crate) struct Own {
    pub(crate) checkout: Checkout,
    place: Place,
    pub(crate) files: Vec<RepoPath>,
}

impl Own {
    /// Finds the changed files among these paths, or among those that the agent has locked.
    ///
    /// # Errors
    /// `NOT_FOUND` when there are none.
    pub(crate) async fn find(context: &Context, owner: Option<&LockOwner>, paths: &[String]) -> Result<Self, CliError> {
        let checkout = Checkout::discover(&context.settings().cwd)?;
        let place = Place::of(&context.settings().root, &checkout.root);
        let wanted = if paths.is_empty() {
            held(context, owner)
                .await?
                .iter()
                .filter_map(|path| place.file(path))
                .collect()
        } else {
            context
                .lock_paths(paths)?
                .iter()
                .map(|path| place.named(path))
                .collect::<Result<Vec<_>, _>>()?
        };
        let files = if wanted.is_empty() {
            Vec::new()
        } else {
            changed(&checkout.git, &wanted)?
        };
        if files.is_empty() {
            let hidden = checkout
                .hidden_paths(&wanted)?
                .iter()
                .map(ToString::to_string)
                .collect::<Vec<_>>();
            let what = match (hidden.as_slice(), paths.is_empty()) {
                ([], true) => "no file that you have locked has changed".to_owned(),
                ([], false) => "these files have not changed".to_owned(),
                (hidden, _) => format!("git is set to ignore changes of {}", hidden.join(", ")),
            };
            let error = CliError::new(Exit::NotFound, "NOT_FOUND", format!("nothing to commit: {what}"));
            return Err(error.next("name the files", "agentcoord commit -m MESSAGE PATH..."));
        }
        Ok(Self { checkout, place, files })
    }
}

/// Commits the files, or checks what is staged.
///
/// # Errors
/// `LOCK_HELD` for files that another agent holds; `NOT_FOUND` when nothing has changed.
pub(crate) async fn run(context: &Context, args: Args) -> Result<View, CliError> {
    let owner = match context.invocation().find_lock_owner(IfUnknown::Fail).await {
        // An agent that has never called holds nothing.
        Err(CallerError::UnknownAgent { .. }) => None,
        owner => owner?,
    };
    let settings = context.settings();
    let Some(mut message) = args.message else {
        let git = Git::inside_hook(&settings.cwd);
        let place = Place::of(
            &settings.root,
            Path::new(&git.command(["rev-parse", "--show-toplevel"]).text()?),
        );
        let staged = git
            .command(["diff", "--cached", "--name-only", "--no-renames", "--no-relative", "-z"])
            .list_paths()?;
        refuse_held(context, owner.as_ref(), &place.paths(&staged)).await?;
        return Ok(View::default());
    };
    let Own { checkout, place, files } = Own::find(context, owner.as_ref(), &args.paths).await?;
    refuse_held(context, owner.as_ref(), &place.paths(&files)).await?;
    // Before the commit: without a task to complete, nothing is committed.
    let task = if args.done {
        Some(Claim::only(context).await?)
    } else {
        None
    };
    if let Some(issue) = task.as_ref().and_then(|task| task.issue).filter(|_| args.closes) {
        message = message::closing(&message, issue);
    }
    if let Some((trailer, owner)) = settings.value(COMMIT_TRAILER).zip(owner.as_ref()) {
        message = message::with_trailer(&message, trailer, &owner.name);
    }

    // This doesn't hold the lock on git's index, because the check can take long and others commit in the meantime.
    let checked = if args.tries {
        Some(check_tree(context, &checkout, || checkout.tree_with(&files)).await?)
    } else {
        None
    };
    let passed = match checked {
        Some(Checked::Failed(exit)) => {
            context.note("the check didn't pass, so nothing was committed");
            return Ok(View {
                exit: Some(exit),
                ..View::default()
            });
        }
        Some(Checked::Passed(tree)) => Some(tree),
        None => None,
    };

    let committing = run::holding(context, run::Args::of(INDEX, "git"), async |held| {
        let branch = commit_branch(&checkout)?;
        if let Some(tree) = &passed
            && checkout.tree_with(&files)? != *tree
        {
            let why =
                "your files or the branch have changed since the check began; nothing was committed, so try again";
            return Err(CliError::new(Exit::Refused, "REFUSED", why).retryable());
        }

        let outcome = if hooked::is_needed(&checkout)? {
            hooked::commit(context, held, &checkout, &branch, &message, &files).await?
        } else {
            plain(held, &checkout, &message, &files).await?
        };
        Ok((branch, outcome))
    });
    let (branch, id, files) = match committing.await? {
        (branch, Outcome::Committed { id, files }) => (branch, id, files),
        (_, Outcome::Failed(exit)) => {
            return Ok(View {
                exit: Some(exit),
                ..View::default()
            });
        }
    };
    if let Some(tree) = &passed
        && let Some(exit) = recheck(context, &checkout, &branch, &id, tree).await?
    {
        return Ok(View {
            exit: Some(exit),
            ..View::default()
        });
    }

    let committed = View {
        commit: Some(checkout.git.abbreviate(&id)?),
        branch: branch.strip_prefix("refs/heads/").map(str::to_owned),
        files: place.paths(&files),
        ..View::default()
    };
    let Some(owner) = owner else { return Ok(committed) };
    let released = if args.keep {
        Vec::new()
    } else {
        release(context, &owner, &committed.files, args.done).await?
    };
    // Locks of hooks end by themselves.
    let taken = locks_here(context, &owner)
        .await?
        .into_iter()
        .filter(|lock| lock.checkout.is_none());
    let unchanged: BTreeSet<String> = taken
        .flat_map(|lock| lock.record.paths)
        .map(|path| path.to_string())
        .collect();
    let unchanged = if args.paths.is_empty() {
        unchanged.into_iter().collect()
    } else {
        Vec::new()
    };
    let view = View {
        released,
        unchanged,
        ..committed
    };
    let Some(task) = task else { return Ok(view) };
    let (caller, result) = (task.caller.clone(), json!({"commit": view.commit}).to_string());
    let body = CompleteTask::new(task.key.clone(), task.id.clone(), task.token, Some(result));
    let done = Some(task.change(context, body).await?);
    let next = if args.next {
        Some(next::after(context, &caller).await?)
    } else {
        None
    };
    Ok(View { done, next, ..view })
}

/// Checks a commit again if git's hooks have changed it since it passed, and undoes it if it fails now. Returns the exit
/// code in that case.
async fn recheck(
    context: &Context,
    checkout: &Checkout,
    branch: &str,
    commit: &CommitId,
    passed: &TreeId,
) -> Result<Option<Exit>, CliError> {
    let git = &checkout.git;
    let tree = git.tree_of(commit)?;
    if tree == *passed {
        return Ok(None);
    }
    let Checked::Failed(exit) = check_tree(context, checkout, || Ok(tree.clone())).await? else {
        return Ok(None);
    };

    let parent = git.resolve(&format!("{commit}^"))?;
    if git.compare_and_swap(branch, commit, &parent, "commit: undone").is_err() {
        let message = format!(
            "git's hooks changed commit {}, and it now fails the check; it has newer commits on top",
            commit.short()
        );
        return Err(CliError::new(Exit::CheckFailed, "FAILED", message));
    }

    git.command(["reset", "--quiet", "HEAD"])
        .paths(&git.changed_paths(&parent, commit)?)
        .run()?;
    context.note(
        "git's hooks changed the commit, and it then failed the check, so it was undone; your files have their changes",
    );
    Ok(Some(exit))
}

/// Commits files in the checkout itself.
async fn plain(
    held: &mut Held<'_>,
    checkout: &Checkout,
    message: &str,
    files: &[RepoPath],
) -> Result<Outcome, CliError> {
    let git = &checkout.git;

    // Each `git add` rewrites the whole index, which takes a second with a million files, so only new files are added.
    let new = git.command(["ls-files", "--others", "-z"]).paths(files).list_paths()?;
    if !new.is_empty() {
        git.command(["add"]).paths(&new).run()?;
    }

    // Files that are named are committed alone, whatever others have staged.
    let mut command = git.program(programs::startable("git", &search::search_path()));
    command
        .args(GIT_COMMIT)
        .args([message, "--"])
        .args(files.iter().map(RepoPath::pathspec));
    Ok(match held.supervise(command.into()).await {
        Exit::Code(0) => {
            let id = git.resolve("HEAD")?;
            Outcome::Committed {
                files: git.paths_touched_by([&id])?,
                id,
            }
        }
        exit => Outcome::Failed(exit),
    })
}

/// Releases the caller's locks on some files of a checkout. `find_files` is only asked if the caller has any locks.
pub(crate) async fn release_files(
    context: &Context,
    checkout: &Checkout,
    find_files: impl FnOnce() -> Result<Vec<RepoPath>, CliError>,
) -> Result<(), CliError> {
    let Some(owner) = context.invocation().find_lock_owner(IfUnknown::Register).await? else {
        return Ok(());
    };
    if held(context, Some(&owner)).await?.is_empty() {
        return Ok(());
    }

    let files = Place::of(&context.settings().root, &checkout.root).paths(&find_files()?);
    release(context, &owner, &files, false).await.map(drop)
}

/// Returns the files and directories that an agent has locked itself.
async fn held(context: &Context, owner: Option<&LockOwner>) -> Result<Vec<LockPath>, CliError> {
    let Some(owner) = owner else { return Ok(Vec::new()) };
    let paths = locks_here(context, owner)
        .await?
        .into_iter()
        .flat_map(|lock| lock.record.paths);
    let paths: BTreeSet<LockPath> = paths.filter(|path| !path.as_str().starts_with('@')).collect();
    Ok(paths.into_iter().collect())
}

/// Returns the locks of an agent that protect files of this checkout. The same path in another one has other changes.
async fn locks_here(context: &Context, owner: &LockOwner) -> Result<Vec<Lock>, CliError> {
    let settings = context.settings();
    let here = agentcoord::checkout(&settings.root, &settings.state_dir)?;
    let mut locks = context.store().await?.locks().of_session(&owner.owner.session).await?;
    locks.retain(|lock| lock.checkout.as_ref().is_none_or(|checkout| *checkout == here));
    Ok(locks)
}

/// Returns the changed and new files below some paths.
fn changed(git: &Git, paths: &[RepoPath]) -> Result<Vec<RepoPath>, CliError> {
    Ok(git
        .status(&["--untracked-files=all"], paths)?
        .into_iter()
        .map(|entry| entry.path)
        .collect())
}

/// Releases the locks of an agent on exactly these files, or on all.
async fn release(context: &Context, owner: &LockOwner, files: &[String], all: bool) -> Result<Vec<String>, CliError> {
    let connection = context.connection().await?;
    let committed: BTreeSet<&str> = files.iter().map(String::as_str).collect();
    // Two locks of an agent can be on one file.
    let mut released = BTreeSet::new();
    for lock in locks_here(context, owner).await? {
        let paths: Vec<LockPath> = lock
            .paths
            .iter()
            .filter(|path| all || committed.contains(path.as_str()))
            .cloned()
            .collect();
        if paths.is_empty() {
            continue;
        }
        match connection
            .run(
                &owner.actor(),
                ReleaseLock {
                    number: lock.number,
                    paths,
                },
            )
            .await
        {
            Ok(outcome) => released.extend(outcome.paths.iter().map(ToString::to_string)),
            // It has ended in the meantime.
            Err(Error::Stale { noun: Noun::Lock, .. }) => {}
            Err(error) => return Err(error.into()),
        }
    }
    Ok(released.into_iter().collect())
}
