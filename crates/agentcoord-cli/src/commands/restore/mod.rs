//! `restore`: lists the uncommitted work that has vanished, and brings it back.

mod held;
mod view;

use std::path::{Path, PathBuf};

use agentcoord_caller::{is_agent, require_person};
use agentcoord_commit::Journal;
use agentcoord_git::{RepoPath, common_dir_of};
use agentcoord_hooks::{are_snapshots_on, open_snapshots};
use agentcoord_snapshots::{RestoreRequest, Snapshots};
use agentcoord_system::files::{normalize, real};
use agentcoord_system::quote::shell_quote;
use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;
use agentcoord_views::exit::Exit;
use agentcoord_views::output::losses::LossView;
use agentcoord_views::output::{Answer, IntoAnswer};

use self::held::refuse_if_held;
use self::view::{Deleted, Dismissed, Listing, Restored};

const AFTER_HELP: &str = "\
Hooks save uncommitted files before an agent's command or edit could erase them.

A loss's ID brings back the lost files and any directory that went with them, as well as what the call named or \
discarded. The saved work is merged with what's there now, and the call's own lines are only taken back if they \
conflict with it. A version from --history is merged too. Any other call is reverted, as `git revert` does with a \
commit. Later edits stay, and so does any file whose content would survive nowhere else.

If a file conflicts, it stays as it is, the saved version is written next to it as FILE.restored, and the exit code is \
12. An agent can't restore over a file that another agent holds. Every restore prints the command that undoes it.

Examples:
  agentcoord restore                      list the calls that can be reverted, likely losses first
  agentcoord restore ID --diff            see what would change
  agentcoord restore ID notes/plan.md     bring back one file
  agentcoord restore --history src/a.rs   list every saved version of a file
  agentcoord restore --delete .env        delete every copy of a file";

/// What to list or restore.
#[derive(Debug, clap::Args)]
#[command(after_help = AFTER_HELP)]
pub(crate) struct Args {
    /// What to bring back. Without this, list the calls that have removed or replaced uncommitted work
    id: Option<String>,
    /// Only these files or directories
    #[arg(value_name = "PATH")]
    paths: Vec<PathBuf>,
    /// Show what would change, and change nothing
    #[arg(long, requires = "id")]
    diff: bool,
    /// Revert the whole call, and replace later edits instead of merging with them
    #[arg(long, requires = "id")]
    overwrite: bool,
    /// Take the work off the list without restoring it
    #[arg(long, requires = "id", conflicts_with_all = ["diff", "overwrite"])]
    dismiss: bool,
    /// List every saved version of a file or directory, including those that ordinary edits have replaced
    #[arg(long, value_name = "PATH", conflicts_with = "id")]
    history: Option<PathBuf>,
    /// Permanently delete every copy of a file or directory (people only)
    #[arg(long, value_name = "PATH", conflicts_with_all = ["id", "history"])]
    delete: Option<PathBuf>,
    /// Permanently delete all copies (people only)
    #[arg(long, conflicts_with_all = ["id", "history", "delete"])]
    delete_all: bool,
}

/// Lists, restores, dismisses or deletes saved work. It works without the backend.
///
/// # Errors
/// `NOT_FOUND` if there's no such ID or file; `INVALID` outside a git repository; `LOCK_HELD` if an agent would
/// change another's file; `HUMANS_ONLY` if it would delete copies.
pub(crate) async fn run(context: &Context, args: Args) -> Result<Box<dyn Answer>, CliError> {
    let settings = context.settings();
    let snapshots =
        open_snapshots(settings).ok_or_else(|| CliError::invalid("snapshots are only taken in a git repository"))?;

    if args.delete_all || args.delete.is_some() {
        require_person(settings, "restore --delete")?;
        let path = args.delete.map(|path| resolve_path(context, &path)).transpose()?;
        let has_deleted = snapshots.exist() && snapshots.delete(&path.clone().unwrap_or_default())?;
        if !has_deleted {
            context.note("nothing was deleted; to see what has been saved, run `agentcoord restore --history .`");
        }
        return Ok(Deleted::new(path.as_ref(), are_snapshots_on(settings)).into_answer());
    }

    let Some(id) = args.id else {
        return Ok(list(context, &snapshots, args.history.as_deref())?.into_answer());
    };
    let paths = args.paths.iter().map(|path| resolve_path(context, path));
    let paths = paths.collect::<Result<Vec<_>, _>>()?;

    if args.dismiss {
        let files = snapshots.dismiss(&id, &paths)?;
        return Ok(Dismissed::new(id, &files).into_answer());
    }

    let mut request = RestoreRequest {
        paths,
        overwrites: args.overwrite,
        is_dry_run: true,
        hides_ignored: is_agent(settings),
    };
    if !args.diff && is_agent(settings) {
        refuse_if_held(context, &id, &snapshots.restore(&id, &request)?).await?;
    }

    request.is_dry_run = args.diff;
    let restoration = snapshots.restore(&id, &request)?;
    Ok(Restored::new(id, restoration, &request, settings).into_answer())
}

fn list(context: &Context, snapshots: &Snapshots, history: Option<&Path>) -> Result<Listing, CliError> {
    let settings = context.settings();

    // Files may have vanished since the last hook ran.
    if !are_snapshots_on(settings) {
        context.note("no new snapshots are taken, because hooks.snapshots is `off`");
        snapshots.expire()?;
    } else if snapshots.exist()
        && let Err(error) = snapshots.refresh()
    {
        context.note(&format!("the list may be incomplete: {error}"));
    }

    let (items, other_calls) = if let Some(path) = history {
        (snapshots.list_history(&resolve_path(context, path)?)?, Vec::new())
    } else {
        let losses = snapshots.list_losses()?;
        let other_calls = snapshots.list_other_calls(&losses)?;
        (losses, other_calls)
    };

    let view = |change| LossView::new(change, &settings.root);
    Ok(Listing {
        items: items.iter().map(view).collect(),
        other_calls: other_calls.iter().map(view).collect(),
        history_of: history.map(|path| shell_quote(&path.to_string_lossy()).to_string()),
        has_legacy_copies: snapshots.has_legacy_copies(),
    })
}

/// Finds the name that a file has in its checkout. It needn't exist any more.
fn resolve_path(context: &Context, path: &Path) -> Result<RepoPath, CliError> {
    let settings = context.settings();
    let absolute = normalize(&settings.cwd.join(path));

    // A link may have taken the place of one of its directories, so the path is taken literally if possible.
    let find_repository = |root: &Path| real(&common_dir_of(root)).ok();
    let locate = |path: &Path| {
        let root = agentcoord_git::find_root(path)?;
        // A submodule's files go by their names in its checkout.
        let is_submodule = root.starts_with(&settings.root) && find_repository(root) != find_repository(&settings.root);
        RepoPath::relative(if is_submodule { &settings.root } else { root }, path)
    };
    let resolve = || Journal::locate(&absolute).map(|(root, path)| path.under(&root));

    let located = locate(&absolute).or_else(|| locate(&resolve()?));
    located.ok_or_else(|| {
        CliError::new(
            Exit::NotFound,
            "NOT_FOUND",
            format!("{} isn't in a checkout", path.display()),
        )
    })
}
