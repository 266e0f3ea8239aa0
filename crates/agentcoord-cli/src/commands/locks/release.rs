//! `locks release`: releases files.

use std::collections::BTreeSet;

use agentcoord::core::lock::{LockPath, ReleaseLock};
use agentcoord_caller::{ScriptLocks, is_agent};
use agentcoord_hooks::CommittedLocks;
use agentcoord_system::quote::shell_quote;
use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;
use agentcoord_views::operations::locks::committed::committed_locks;
use agentcoord_views::output::Fact;

use super::selection::{LockSelector, SelectedLock};

/// What to release.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "--all keeps the hooks' locks on uncommitted files. Naming a path releases its explicit lock if it has \
        one, and otherwise the hooks' lock. Shorthand: `agentcoord unlock PATH`."
)]
pub(crate) struct Args {
    #[command(flatten)]
    selector: LockSelector,
}

/// Releases the files.
///
/// # Errors
/// `STALE` if the caller doesn't hold one of the paths.
pub(crate) async fn run(context: &Context, args: Args) -> Result<Fact, CliError> {
    match release_selected(context, &args.selector).await {
        Err(error) if !is_agent(context.settings()) => Err(suggest_revoking(context, &args, error).await),
        result => result,
    }
}

async fn release_selected(context: &Context, selector: &LockSelector) -> Result<Fact, CliError> {
    let mut selection = selector.resolve(context).await?;
    let kept = spare_uncommitted(&mut selection.locks, selector, &committed_locks(context).await?);
    let scripts = ScriptLocks::new(context.settings());
    let in_use = spare_locks_in_use(context, &mut selection.locks, &scripts);

    let connection = context.connection().await?;
    let release = async |selected: &SelectedLock| {
        let body = ReleaseLock {
            number: selected.number,
            paths: selected.paths.clone(),
        };
        let released = connection.run(&selected.actor, body).await;
        if let (Ok(released), None) = (&released, &selected.automatic) {
            scripts.forget(&selected.actor, &released.paths);
        }
        released
    };
    let outcomes = selector.for_each_lock(context, selection, "released", release).await?;

    let released: BTreeSet<_> = outcomes
        .iter()
        .flat_map(|released| &released.paths)
        .map(ToString::to_string)
        .collect();

    let freed = released.difference(&kept).map(|path| format!("released {path}"));
    let still_locked = kept.iter().map(|path| {
        format!("kept the hooks' lock on {path}, which has uncommitted changes; it's released once they're committed")
    });
    let still_used = in_use
        .iter()
        .map(|path| format!("kept the lock on {path}, which a running command is using"));
    let lines = freed.chain(still_locked).chain(still_used).collect();

    let released = Vec::from_iter(released);
    let data = [
        ("released", released.clone().into()),
        ("kept", Vec::from_iter(&kept | &in_use).into()),
    ];
    Ok(Fact::from_lines(lines, data)
        .with_ids(released)
        .or_line("nothing to release"))
}

/// Deselects the hooks' locks on uncommitted files, and returns their paths. Naming a file that has no other lock hands
/// it over, so that one stays selected.
fn spare_uncommitted(
    locks: &mut Vec<SelectedLock>,
    selector: &LockSelector,
    committed: &CommittedLocks<'_>,
) -> BTreeSet<String> {
    let explicit = locks.iter().filter(|selected| selected.automatic.is_none());
    let explicit_paths: BTreeSet<LockPath> = explicit.flat_map(|selected| selected.paths.clone()).collect();
    let mut kept = BTreeSet::new();

    locks.retain_mut(|selected| {
        let Some(lock) = &selected.automatic else {
            return true;
        };
        let mut spared = committed.list_uncommitted(lock);
        spared.retain(|path| selector.all || explicit_paths.contains(path));

        kept.extend(spared.iter().map(ToString::to_string));
        selected.paths.retain(|path| !spared.contains(path));
        // A request without paths would release the whole lock.
        !selected.paths.is_empty()
    });
    kept
}

/// Deselects the paths that the agent's other scripts or the enclosing `locks run` are using, and returns them.
fn spare_locks_in_use(context: &Context, locks: &mut Vec<SelectedLock>, scripts: &ScriptLocks) -> BTreeSet<String> {
    let mut in_use = BTreeSet::new();

    locks.retain_mut(|selected| {
        // A lock that's named by its ID is released in any case.
        if selected.automatic.is_some() || selected.paths.is_empty() {
            return true;
        }
        let spared = if context.invocation().runs_under(selected.number) {
            selected.paths.clone()
        } else {
            scripts.spare(&selected.actor, &selected.paths, 0)
        };

        in_use.extend(spared.iter().map(ToString::to_string));
        selected.paths.retain(|path| !spared.contains(path));
        !selected.paths.is_empty()
    });
    in_use
}

/// A person who names an agent's lock wants to take it away.
async fn suggest_revoking(context: &Context, args: &Args, mut error: CliError) -> CliError {
    for typed in &args.selector.paths {
        if let (Ok(path), Ok(store)) = (context.lock_path(typed), context.store().await)
            && let Ok(state) = store.locks().at(&path).await
            && let Some(lock) = state.holders.first()
        {
            let command = format!("agentcoord locks revoke {} -m WHY", shell_quote(typed));
            error = error.next(format!("to take it from {}", lock.name), command);
            error.next.rotate_right(1);
        }
    }
    error
}
