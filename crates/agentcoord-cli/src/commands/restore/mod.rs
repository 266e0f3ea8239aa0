//! `restore`: lists the uncommitted work that has vanished, and brings it back.

mod view;

use std::path::{Component, Path, PathBuf};

use agentcoord_commit::Journal;
use agentcoord_git::RepoPath;
use agentcoord_hooks::are_snapshots_on;
use agentcoord_snapshots::{RestoreRequest, Snapshots};

use self::view::{Dismissed, Listing, Restored};
use crate::context::Context;
use crate::error::CliError;
use crate::exit::Exit;
use crate::output::losses::LossView;
use crate::output::{Answer, IntoAnswer};

const AFTER_HELP: &str = "\
Hooks save uncommitted files before an agent's command or edit could erase them.

A restore undoes everything that a command did to a file, including what it added, and merges with later edits. If \
those conflict, the file stays as it is, the saved version is written next to it as FILE.restored, and the exit code is \
12. A version that an ordinary edit has replaced isn't merged, so any later edit conflicts with it. Every restore \
prints the command that undoes it.

Examples:
  agentcoord restore                      list the work that has vanished
  agentcoord restore ID --diff            see what would change
  agentcoord restore ID notes/plan.md     bring back one file
  agentcoord restore --history src/a.rs   list every saved version of a file";

/// What to list or restore.
#[derive(Debug, clap::Args)]
#[command(after_help = AFTER_HELP)]
pub(crate) struct Args {
    /// What to bring back. Without this, list the work that has vanished
    id: Option<String>,
    /// Only these files or directories
    #[arg(value_name = "PATH")]
    paths: Vec<PathBuf>,
    /// Show what would change, and change nothing
    #[arg(long, requires = "id")]
    diff: bool,
    /// Replace later edits instead of merging with them
    #[arg(long, requires = "id")]
    overwrite: bool,
    /// Take the work off the list without restoring it
    #[arg(long, requires = "id", conflicts_with_all = ["diff", "overwrite"])]
    dismiss: bool,
    /// List every saved version of a file or directory, including those that ordinary edits have replaced
    #[arg(long, value_name = "PATH", conflicts_with = "id")]
    history: Option<PathBuf>,
}

/// Lists, restores or dismisses saved work. It doesn't need the backend.
///
/// # Errors
/// `NOT_FOUND` if there's no such ID or file; `INVALID` outside a git repository.
pub(crate) async fn run(context: &Context, args: Args) -> Result<Box<dyn Answer>, CliError> {
    let settings = context.settings();
    let snapshots = Snapshots::open(&settings.state_dir, &settings.root)
        .ok_or_else(|| CliError::invalid("snapshots are only taken in a git repository"))?;

    let Some(id) = args.id else {
        return Ok(list(context, &snapshots, args.history.as_deref())?.into_answer());
    };
    let paths = args.paths.iter().map(|path| resolve_path(context, path));
    let paths = paths.collect::<Result<Vec<_>, _>>()?;

    if args.dismiss {
        let files = snapshots.dismiss(&id, &paths)?;
        return Ok(Dismissed::new(id, &files).into_answer());
    }

    let request = RestoreRequest {
        paths,
        overwrites: args.overwrite,
        is_dry_run: args.diff,
    };
    let restoration = snapshots.restore(&id, &request)?;
    Ok(Restored::new(id, restoration, &request, settings).into_answer())
}

fn list(context: &Context, snapshots: &Snapshots, history: Option<&Path>) -> Result<Listing, CliError> {
    let settings = context.settings();

    // Files may have vanished since the last hook ran.
    if !are_snapshots_on(settings) {
        context.note("no new snapshots are taken, because hooks.snapshots is `off`");
    } else if snapshots.exist()
        && let Err(error) = snapshots.refresh()
    {
        context.note(&format!("the list may be incomplete: {error}"));
    }

    let changes = match history {
        Some(path) => snapshots.list_history(&resolve_path(context, path)?)?,
        None => snapshots.list_losses()?,
    };
    Ok(Listing {
        items: changes
            .iter()
            .map(|change| LossView::new(change, &settings.root))
            .collect(),
        is_history: history.is_some(),
        has_legacy_copies: snapshots.has_legacy_copies(),
    })
}

/// Finds the name that a file has in its checkout. It needn't exist any more.
fn resolve_path(context: &Context, path: &Path) -> Result<RepoPath, CliError> {
    let settings = context.settings();
    let mut absolute = PathBuf::new();
    for component in settings.cwd.join(path).components() {
        if component == Component::ParentDir {
            absolute.pop();
        } else {
            absolute.push(component);
        }
    }

    // A link may have taken the place of one of its directories, so the path is taken literally if possible.
    let root = agentcoord_git::find_root(&absolute);
    if let Some(relative) = root.and_then(|root| absolute.strip_prefix(root).ok()) {
        let parts = relative.iter().map(|part| part.as_encoded_bytes());
        return Ok(parts.fold(RepoPath::default(), |dir, part| dir.join(part)));
    }

    let located = Journal::locate(&absolute).map(|(_, path)| path);
    located.ok_or_else(|| {
        CliError::new(
            Exit::NotFound,
            "NOT_FOUND",
            format!("{} isn't in a checkout", path.display()),
        )
    })
}
