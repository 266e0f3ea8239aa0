//! Finds the git commands that throw away uncommitted changes, unlike those that carry them along or stash them.

use std::path::Path;

use super::call::GitCall;
use crate::effects::{Discard, Effects, Loss, MovedChanges};
use crate::syntax::word::UNKNOWN;

/// The pathspec for a whole checkout.
const EVERYTHING: &[&str] = &[":/"];

const NEW_FILES: Loss = Loss::Untracked(Vec::new());

pub(super) fn add_discards(call: &GitCall<'_>, effects: &mut Effects) {
    let (discards, moved) = (&mut effects.discards, &mut effects.moved_changes);
    let arguments = &call.arguments;

    if let Some((loss, pathspecs)) = find_loss(call) {
        return discards.extend(adjust(to_discard(call, loss, pathspecs), moved));
    }
    match (call.subcommand, arguments.operands.as_slice()) {
        ("worktree", ["remove", name]) if arguments.has("-f --force") => {
            let worktree = call.repository.find_worktree(Path::new(name));
            if let Some(dir) = worktree.or_else(|| call.scope.resolve_path(name)) {
                discards.extend([Loss::Tracked, NEW_FILES].map(|loss| Discard {
                    dir: dir.clone(),
                    ..to_discard(call, loss, EVERYTHING)
                }));
            }
        }
        ("add", pathspecs) if !arguments.has("-u --update") => moved.added.push(to_discard(call, NEW_FILES, pathspecs)),
        ("reset" | "restore", _) => moved.has_unstaged = true,
        ("commit", _) => moved.added.clear(),
        ("stash", _) => match call.split_stash_action() {
            (action @ ("push" | "save"), operands) => {
                let pathspecs = if action == "push" { operands } else { EVERYTHING };
                moved.stashed = std::mem::take(&mut moved.added);
                moved.stashed.push(to_discard(call, Loss::Tracked, pathspecs));
                if arguments.has("-u --include-untracked -a --all") {
                    moved.stashed.push(to_discard(call, NEW_FILES, pathspecs));
                }
            }
            ("drop" | "clear", _) => discards.append(&mut moved.stashed),
            ("pop" | "apply", _) => moved.stashed.clear(),
            _ => {}
        },
        _ => {}
    }
}

fn to_discard(call: &GitCall<'_>, loss: Loss, pathspecs: &[&str]) -> Discard {
    // Something like `$(git diff --name-only)` may stand for any file.
    let is_known = !pathspecs.is_empty() && !pathspecs.iter().any(|pathspec| pathspec.contains(UNKNOWN));
    let pathspecs = call.complete_pathspecs(if is_known { pathspecs } else { EVERYTHING });
    Discard {
        dir: call.repository.dir.clone(),
        command: call.describe(None).command,
        pathspecs: pathspecs.iter().map(ToString::to_string).collect(),
        loss,
    }
}

/// Describes a discard in terms of the checkout as it was before the command line, since that's when git is asked.
fn adjust(discard: Discard, moved: &mut MovedChanges) -> Vec<Discard> {
    let is_stashed = |loss| {
        let mut stashed = moved.stashed.iter();
        stashed.any(|stashed| stashed.dir == discard.dir && stashed.pathspecs == EVERYTHING && stashed.loss == loss)
    };
    let with = |loss| Discard {
        loss,
        ..discard.clone()
    };

    match discard.loss {
        Loss::Untracked(_) if is_stashed(NEW_FILES) => Vec::new(),
        Loss::Untracked(_) if moved.has_unstaged => vec![with(Loss::Added), discard],
        Loss::Tracked | Loss::Unstaged if is_stashed(Loss::Tracked) => Vec::new(),
        Loss::Unstaged if moved.has_unstaged => vec![with(Loss::Tracked)],
        Loss::Tracked if discard.pathspecs == EVERYTHING => moved.added.drain(..).chain([discard]).collect(),
        Loss::Tracked if !moved.added.is_empty() => vec![with(NEW_FILES), discard],
        _ => vec![discard],
    }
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
