//! What git commands change: files, whole checkouts, history and the stash.

mod call;
mod queries;

use std::path::PathBuf;

use self::call::GitCall;
use self::queries::{is_setting_enabled, stashed_files};
use super::arguments::Arguments;
use super::writers::destination_files;
use crate::effects::{Effects, HistoryRewrite, RepoCommand, StashEntries, StashUse};
use crate::expansion::Scope;
use crate::input::{read_stdin, read_text};
use crate::patch::patched_files;
use crate::syntax::Command;

/// Subcommands that make commits, and so would become part of an operation that's in progress.
const COMMITTING_SUBCOMMANDS: &[&str] = &["am", "cherry-pick", "commit", "merge", "pull", "rebase", "revert"];

/// Options with which `git apply` leaves the working tree alone.
const READ_ONLY_APPLY_OPTIONS: &[&str] = &["--check", "--stat", "--numstat", "--summary", "--cached"];

/// How much of a checkout a call changes.
enum CheckoutChange {
    Nothing,
    Files(Vec<PathBuf>),
    TreeWide(RepoCommand),
}

/// Adds the effects of calling git with `arguments`.
pub(crate) fn add_effects(arguments: &Arguments, command: &Command, scope: &Scope<'_>, effects: &mut Effects) {
    let Some(call) = GitCall::parse(arguments, scope) else {
        return;
    };

    // These aren't exclusive. For example, `git reset --hard HEAD^` changes both the history and the files.
    if COMMITTING_SUBCOMMANDS.contains(&call.subcommand.as_str()) {
        effects.commits.push(call.describe(None));
    }
    effects.rewrites.extend(find_history_rewrite(&call));
    effects.stash_uses.extend(find_stash_use(&call));

    let mut git_scope = scope.clone();
    git_scope.set_cwd(Some(call.dir.clone()));
    match predict_change(&call, command, &git_scope) {
        CheckoutChange::Nothing => {}
        CheckoutChange::Files(files) => effects.files.extend(files),
        CheckoutChange::TreeWide(command) => effects.tree_wide.push(command),
    }
}

fn find_history_rewrite(call: &GitCall) -> Option<HistoryRewrite> {
    let (RepoCommand { dir, command }, base) = match call.subcommand.as_str() {
        "reset" => {
            let revision = call.first_operand().filter(|operand| !call.is_path(operand))?;
            (call.describe(None), revision)
        }
        "commit" if call.arguments.has_option("--amend") => (call.describe(Some("--amend")), "HEAD^"),
        // These kinds of rebase can leave commits out.
        "rebase" if call.arguments.has_any_option(&["--onto", "-i", "--interactive"]) => {
            (call.describe(None), call.first_operand().unwrap_or("@{upstream}"))
        }
        _ => return None,
    };

    let base = base.to_owned();
    Some(HistoryRewrite { dir, command, base })
}

fn find_stash_use(call: &GitCall) -> Option<StashUse> {
    if call.subcommand != "stash" {
        return None;
    }

    let action = call.first_operand()?;
    let entries = match action {
        "pop" | "apply" | "branch" | "drop" => StashEntries::One(find_stash_index(call)),
        "clear" => StashEntries::All,
        _ => return None,
    };

    let RepoCommand { dir, command } = call.describe(Some(action));
    Some(StashUse { dir, command, entries })
}

/// Returns the index of the stash entry that a call names as `2` or `stash@{2}`. The default is the newest one.
fn find_stash_index(call: &GitCall) -> usize {
    let parse_index = |operand: &String| {
        let in_braces = operand.strip_prefix("stash@{").and_then(|rest| rest.strip_suffix('}'));
        in_braces.unwrap_or(operand).parse().ok()
    };
    call.operands.iter().skip(1).find_map(parse_index).unwrap_or(0)
}

fn predict_change(call: &GitCall, command: &Command, scope: &Scope<'_>) -> CheckoutChange {
    use CheckoutChange::{Files, Nothing, TreeWide};

    let GitCall {
        arguments, operands, ..
    } = call;
    let action = call.first_operand();

    match call.subcommand.as_str() {
        "checkout" | "switch" if arguments.has_option("--detach") => TreeWide(call.describe(Some("--detach"))),
        "checkout" => predict_checkout(call),
        "switch" if !operands.is_empty() => TreeWide(call.describe(None)),
        "symbolic-ref" if operands.len() > 1 => TreeWide(call.describe(None)),
        "update-ref" => TreeWide(call.describe(None)),
        "restore" if arguments.has_option("--staged") && !arguments.has_option("--worktree") => Nothing,
        "restore" if call.matches_all_files() => TreeWide(call.describe(None)),
        "update-index" if arguments.has_option("--stdin") => TreeWide(call.describe(None)),
        "restore" | "update-index" | "rm" => Files(call.resolve_paths(operands)),
        "reset" if arguments.has_any_option(&["--hard", "--merge", "--keep"]) => TreeWide(call.describe(None)),
        // Without the pre-commit hook, the commit could include other agents' unfinished work.
        "commit" if arguments.has_any_option(&["-n", "--no-verify"]) => TreeWide(call.describe(Some("--no-verify"))),
        "pull" | "rebase" | "merge" if uses_autostash(call) => TreeWide(call.describe(Some("--autostash"))),
        "clean" if !arguments.has_any_option(&["-n", "--dry-run"]) => TreeWide(call.describe(None)),
        "bisect" if !matches!(action, Some("log" | "view" | "visualize" | "terms")) => TreeWide(call.describe(None)),
        "stash" => predict_stash(call),
        "mv" => Files(moved_files(call, scope)),
        // What changes is the worktree's own directory.
        "worktree" if matches!(action, Some("remove" | "move")) => Files(call.resolve_paths(operands.get(1))),
        "apply" if !arguments.has_any_option(READ_ONLY_APPLY_OPTIONS) => Files(applied_files(call, command, scope)),
        _ => Nothing,
    }
}

/// Tells `git checkout BRANCH` from `git checkout [REVISION] [--] FILE…`.
fn predict_checkout(call: &GitCall) -> CheckoutChange {
    let revision_count = match call.arguments.split_at_double_dash() {
        Some((before, _)) => before.iter().filter(|argument| !argument.is_option()).count(),
        None if call.first_operand().is_some_and(|operand| call.is_path(operand)) => 0,
        None => 1,
    };
    let files = call.operands.get(revision_count..).unwrap_or_default();

    let switches_branch = files.is_empty() && !call.operands.is_empty();
    let creates_branch = call
        .arguments
        .iter()
        .any(|argument| matches!(argument.word.as_str(), "-b" | "-B" | "--orphan"));

    if switches_branch || creates_branch || call.matches_all_files() {
        CheckoutChange::TreeWide(call.describe(None))
    } else {
        CheckoutChange::Files(call.resolve_paths(files))
    }
}

fn predict_stash(call: &GitCall) -> CheckoutChange {
    match call.first_operand().unwrap_or("push") {
        "push" => {
            let paths = call.operands.iter().skip(1).filter(|operand| call.is_path(operand));
            let files = call.resolve_paths(paths);

            if files.is_empty() {
                CheckoutChange::TreeWide(call.describe(Some("push")))
            } else {
                CheckoutChange::Files(files)
            }
        }
        "pop" | "apply" => CheckoutChange::Files(stashed_files(&call.dir, find_stash_index(call))),
        "list" | "show" | "drop" | "clear" | "create" | "store" => CheckoutChange::Nothing,
        action => CheckoutChange::TreeWide(call.describe(Some(action))),
    }
}

/// Returns whether a call stashes all changes while it runs, because of an option or the user's settings.
fn uses_autostash(call: &GitCall) -> bool {
    if call.arguments.has_option("--no-autostash") {
        return false;
    }

    let is_rebase = call.subcommand == "rebase" || call.arguments.has_any_option(&["-r", "--rebase"]);
    let setting = if is_rebase {
        "rebase.autoStash"
    } else {
        "merge.autoStash"
    };
    call.arguments.has_option("--autostash") || is_setting_enabled(&call.dir, setting)
}

/// Lists both the old and the new paths of `git mv`.
fn moved_files(call: &GitCall, scope: &Scope<'_>) -> Vec<PathBuf> {
    let sources = call.operands.iter().rev().skip(1);

    let mut files = call.resolve_paths(sources);
    files.extend(destination_files(&call.arguments.operands(), scope));
    files
}

/// Lists the files that `git apply` changes, whether its patches are in files or on stdin.
fn applied_files(call: &GitCall, command: &Command, scope: &Scope<'_>) -> Vec<PathBuf> {
    let patch_files = call.resolve_paths(&call.operands);
    let patches = patch_files
        .iter()
        .filter_map(|file| read_text(file))
        .chain([read_stdin(command, scope)]);

    call.resolve_paths(patches.flat_map(|patch| patched_files(&patch)))
}
