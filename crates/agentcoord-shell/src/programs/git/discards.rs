//! Finds the git commands that throw away uncommitted changes, unlike those that carry them along or stash them.

use std::path::Path;

use super::call::GitCall;
use crate::effects::{Discard, Effects, Loss};
use crate::syntax::word::UNKNOWN;

/// The pathspec for a whole checkout.
const EVERYTHING: &[&str] = &[":/"];

pub(super) fn add_discards(call: &GitCall<'_>, effects: &mut Effects) {
    let discard = |dir: &Path, loss, pathspecs: &[&str]| {
        // Something like `$(git diff --name-only)` may stand for any file.
        let is_known = !pathspecs.is_empty() && !pathspecs.iter().any(|pathspec| pathspec.contains(UNKNOWN));
        let pathspecs = if is_known { pathspecs } else { EVERYTHING };
        Discard {
            dir: dir.to_owned(),
            command: call.describe(None).command,
            pathspecs: pathspecs.iter().map(ToString::to_string).collect(),
            loss,
        }
    };

    if let ("worktree", ["remove", name]) = (call.subcommand, call.arguments.operands.as_slice())
        && call.arguments.has("-f --force")
        && let Some(dir) = call
            .repository
            .find_worktree(Path::new(name))
            .or_else(|| call.scope.resolve_path(name))
    {
        let losses = [Loss::Tracked, Loss::Untracked(Vec::new())];
        effects
            .discards
            .extend(losses.map(|loss| discard(&dir, loss, EVERYTHING)));
    }

    if let Some((loss, pathspecs)) = find_loss(call)
        && (matches!(loss, Loss::Untracked(_)) || !follows_stash(call, effects))
    {
        effects.discards.push(discard(&call.repository.dir, loss, pathspecs));
    }
}

/// Returns whether the same command line has already stashed the changes to tracked files.
fn follows_stash(call: &GitCall<'_>, effects: &Effects) -> bool {
    let mut earlier = effects
        .tree_wide
        .iter()
        .filter(|earlier| earlier.dir == call.repository.dir);
    effects.stash_uses.is_empty() && earlier.any(|earlier| earlier.command.starts_with("git stash"))
}

fn find_loss<'c>(call: &'c GitCall<'_>) -> Option<(Loss, &'c [&'c str])> {
    let arguments = &call.arguments;
    let operands = arguments.operands.as_slice();
    let is_forced = arguments.has("-f --force --discard-changes");

    Some(match call.subcommand {
        "reset" if arguments.has("--hard") => (Loss::Tracked, EVERYTHING),
        "rebase" if arguments.has("--abort --skip") => (Loss::Tracked, EVERYTHING),
        "read-tree" if arguments.has("-u") && arguments.has("--reset") => (Loss::Tracked, EVERYTHING),
        "switch" if is_forced => (Loss::Tracked, EVERYTHING),
        "checkout" if arguments.has("-b -B -d --detach --orphan") => {
            return is_forced.then_some((Loss::Tracked, EVERYTHING));
        }
        "checkout" => match operands.split_at(call.count_revisions()) {
            (_, []) if is_forced || arguments.has("--pathspec-from-file") => (Loss::Tracked, EVERYTHING),
            (_, []) => return None,
            ([], pathspecs) => (Loss::Unstaged, pathspecs),
            (_, pathspecs) => (Loss::Tracked, pathspecs),
        },
        "restore" if !arguments.has("-S --staged") => (Loss::Unstaged, operands),
        "restore" if arguments.has("-W --worktree") => (Loss::Tracked, operands),
        "checkout-index" if is_forced => (Loss::Unstaged, operands),
        "rm" if is_forced && !arguments.has("--cached -n --dry-run") => (Loss::Tracked, operands),
        "clean" if !arguments.has("-n --dry-run -X") => {
            let mut options: Vec<String> = arguments
                .values("-e --exclude")
                .map(|pattern| format!("--exclude={pattern}"))
                .collect();
            // Git then leaves untracked directories alone, so the files in them mustn't be listed.
            if operands.is_empty() && !arguments.has("-d") {
                options.push("--directory".to_owned());
            }
            (
                Loss::Untracked(options),
                if operands.is_empty() { &["."] } else { operands },
            )
        }
        _ => return None,
    })
}
