//! What git commands change: files, whole checkouts, history and the stash.

mod call;
mod discards;
mod queries;

use std::path::{Path, PathBuf};

use self::call::{GitCall, find_extent};
use self::queries::Repository;
use super::copying::Transfer;
use super::patching::resolve_patched_files;
use super::writers::add_removed;
use crate::effects::{Effects, Extent, HistoryRewrite, RepoCommand, StashEntries, StashUse, TreeWideCommand};
use crate::expansion::Scope;
use crate::input::{read_file, read_stdin};
use crate::syntax::Command;

/// Subcommands that make commits, and so would become part of an operation that's in progress.
const COMMITTING_SUBCOMMANDS: &[&str] = &["am", "cherry-pick", "commit", "merge", "pull", "rebase", "revert"];

/// Options with which `git apply` leaves the working tree alone.
const READ_ONLY_APPLY_OPTIONS: &str = "--check --stat --numstat --summary --cached";

/// How much of a checkout a call changes.
enum CheckoutChange {
    Nothing,
    Files(Vec<PathBuf>),
    TreeWide(RepoCommand),
    /// Files that can't be listed, but that may be limited to a part of the checkout.
    Within(Extent, RepoCommand),
}

/// Adds the effects of calling git with `words`.
pub(super) fn add_effects(words: &[String], command: &Command, scope: &Scope<'_>, effects: &mut Effects) {
    let Some(call) = GitCall::parse(words, scope) else {
        return;
    };

    // These aren't exclusive. For example, `git reset --hard HEAD^` changes both the history and the files.
    if COMMITTING_SUBCOMMANDS.contains(&call.subcommand) {
        effects.commits.push(call.describe(None));
    }
    effects.rewrites.extend(find_history_rewrite(&call));
    effects.stash_uses.extend(find_stash_use(&call));
    add_removals(&call, effects);
    discards::add_discards(&call, effects);

    let change =
        predict_switch_in_place(&call, effects).unwrap_or_else(|| predict_change(&call, || read_stdin(command, scope)));
    match change {
        CheckoutChange::Nothing => {}
        CheckoutChange::Files(files) => {
            add_index_changes(&call, &files, effects);
            effects.files.extend(files);
        }
        CheckoutChange::TreeWide(command) => add_tree_wide(command, Extent::Checkout, effects),
        CheckoutChange::Within(extent, command) => add_tree_wide(command, extent, effects),
    }
}

fn add_tree_wide(RepoCommand { dir, command }: RepoCommand, extent: Extent, effects: &mut Effects) {
    effects.tree_wide.push(TreeWideCommand { dir, command, extent });
}

/// Adds what a call that changes `files` does to the index, where that can't be seen from the files afterward.
fn add_index_changes(call: &GitCall<'_>, files: &[PathBuf], effects: &mut Effects) {
    let removed: Vec<PathBuf> = match (call.subcommand, call.arguments.operands.as_slice()) {
        ("update-index", _) => return effects.index_only.extend_from_slice(files),
        ("rm", _) if call.arguments.has("--cached") => return effects.index_only.extend_from_slice(files),
        ("rm", _) => files.to_vec(),
        ("mv", [sources @ .., _]) => sources
            .iter()
            .filter_map(|name| call.scope.resolve_target(name))
            .collect(),
        _ => return,
    };

    // Removing or moving a submodule also edits the nearest `.gitmodules` above it.
    for submodule in removed.iter().filter(|path| path.join(".git").exists()) {
        let mut lists = submodule.ancestors().skip(1).map(|dir| dir.join(".gitmodules"));
        effects.files.extend(lists.find(|list| list.exists()));
    }
    effects.removed_by_git.extend(removed);
}

/// Adds the effects of calling GitHub's CLI with `words`.
pub(super) fn add_gh_effects(words: &[String], scope: &Scope<'_>, effects: &mut Effects) {
    let subcommand = words.iter().filter(|word| !word.starts_with('-')).take(2);

    if subcommand.eq(["pr", "checkout"])
        && let Some(dir) = scope.resolve_target(".")
    {
        let command = "gh pr checkout".to_owned();
        add_tree_wide(RepoCommand { dir, command }, Extent::Checkout, effects);
    }
}

fn find_history_rewrite(call: &GitCall<'_>) -> Option<HistoryRewrite> {
    let arguments = &call.arguments;

    let (RepoCommand { dir, command }, base) = match call.subcommand {
        // `git reset REVISION` moves the branch. With paths, as in `git reset -- FILE`, it only changes the index.
        "reset" if arguments.operands.len() == 1 && arguments.operands_before_dashes != Some(0) => {
            let revision = call.first_operand().filter(|operand| !call.is_path(operand))?;
            (call.describe(None), revision)
        }
        "commit" if arguments.has("--amend") => (call.describe(Some("--amend")), "HEAD^"),
        // These kinds of rebase can leave commits out.
        "rebase" if arguments.has("--onto -i --interactive") => {
            let base = arguments.value("--onto").or(call.first_operand());
            (call.describe(None), base.unwrap_or("@{upstream}"))
        }
        _ => return None,
    };

    let base = base.to_owned();
    Some(HistoryRewrite { dir, command, base })
}

fn find_stash_use(call: &GitCall<'_>) -> Option<StashUse> {
    if call.subcommand != "stash" {
        return None;
    }

    let (action, _) = call.split_stash_action();
    let entries = match action {
        "pop" | "apply" | "branch" | "drop" => StashEntries::One(find_stash_index(call)?),
        "clear" => StashEntries::All,
        _ => return None,
    };

    let RepoCommand { dir, command } = call.describe(Some(action));
    Some(StashUse { dir, command, entries })
}

fn find_stash_index(call: &GitCall<'_>) -> Option<usize> {
    let entry = call.find_stash_entry();
    let in_braces = entry.strip_prefix("stash@{").and_then(|rest| rest.strip_suffix('}'));

    let index = in_braces.and_then(|index| index.parse().ok());
    index.or_else(|| call.repository.find_stash_index(&entry))
}

/// Adds what a call removes or moves as a whole, which may include other checkouts.
fn add_removals(call: &GitCall<'_>, effects: &mut Effects) {
    let GitCall { arguments, scope, .. } = call;

    match (call.subcommand, arguments.operands.as_slice()) {
        ("mv", [sources @ .., _]) => drop(add_removed(sources, scope, effects)),
        ("worktree", ["remove" | "move", name, ..]) => {
            let named = || scope.resolve_target(name);
            let dir = call.repository.find_worktree(Path::new(name)).or_else(named);

            effects.files.extend(dir.clone());
            effects.removed_dirs.extend(dir);
        }
        ("clean", pathspecs) if !arguments.has("-n --dry-run") => add_cleaned(call, pathspecs, effects),
        _ => {}
    }
}

/// Lists the untracked files below a directory that have, or are in a directory that has, one of these `names`.
pub(super) fn find_untracked(dir: PathBuf, names: &[&str], scope: &Scope<'_>) -> Vec<PathBuf> {
    let mut options = vec!["--ignored"];
    options.extend(names.iter().flat_map(|&name| ["--exclude", name]));
    let budget = scope.budget();
    Repository { dir, budget }.untracked_paths(&options, &[])
}

/// Adds what `git clean` removes besides ordinary untracked files.
fn add_cleaned(call: &GitCall<'_>, pathspecs: &[&str], effects: &mut Effects) {
    let arguments = &call.arguments;
    let list = |options: &[&str]| {
        let excluded = arguments
            .values("-e --exclude")
            .flat_map(|pattern| ["--exclude", pattern]);
        let options = Vec::from_iter(options.iter().copied().chain(excluded));
        call.repository.untracked_paths(&options, pathspecs)
    };

    let options: &[&str] = if arguments.has("-x") {
        &["--directory"]
    } else if arguments.has("-X") {
        &["--directory", "--ignored", "--exclude-standard"]
    } else {
        // This lists each checkout by itself, rather than a directory that may also contain ignored ones.
        &["--exclude-standard"]
    };
    if arguments.has("-x -X") {
        effects.cleaned.extend(list(options));
    }

    // Git only removes other checkouts if it's forced twice.
    if arguments.count("-f --force") > 1 {
        let mut dirs = list(options);
        dirs.retain(|path| path.is_dir() && !path.is_symlink());
        effects.destroyed.extend_from_slice(&dirs);
        effects.removed_dirs.extend(dirs);
    }
}

/// Recognizes a `git checkout` or `git switch` that stays on the same commit, and so leaves every file as it is.
fn predict_switch_in_place(call: &GitCall<'_>, earlier: &Effects) -> Option<CheckoutChange> {
    let arguments = &call.arguments;
    if !matches!(call.subcommand, "checkout" | "switch")
        || arguments.operands_before_dashes.is_some()
        || !arguments.has_only("-b -c --create -q --quiet --no-track")
    {
        return None;
    }

    let is_in_place = match arguments.operands.as_slice() {
        [] | ["HEAD"] => true,
        // Git can't say which branch the line's earlier commands will have switched to.
        [name] => earlier.tree_wide.is_empty() && earlier.commits.is_empty() && call.repository.is_current_branch(name),
        _ => false,
    };
    // Even then, git would forget a merge that's in progress.
    if !is_in_place || call.repository.has_operation_in_progress() {
        return None;
    }

    Some(if arguments.has("-b -c --create") {
        CheckoutChange::Within(Extent::NewBranch, call.describe(None))
    } else {
        CheckoutChange::Nothing
    })
}

/// Predicts what a call changes in its checkout. A call that switches branches or moves a ref counts as tree-wide.
fn predict_change(call: &GitCall<'_>, read_stdin: impl FnOnce() -> String) -> CheckoutChange {
    use CheckoutChange::{Files, Nothing, TreeWide};

    let GitCall { arguments, scope, .. } = call;
    let operands = arguments.operands.as_slice();
    let action = call.first_operand();

    match call.subcommand {
        "checkout" | "switch" if arguments.has("-d --detach") => TreeWide(call.describe(Some("--detach"))),
        "checkout" | "switch" if arguments.has("-b -B -c -C --create --force-create --orphan") => {
            TreeWide(call.describe(None))
        }
        "checkout" => predict_checkout(call),
        "switch" if !operands.is_empty() => TreeWide(call.describe(None)),
        "symbolic-ref" if operands.len() > 1 => TreeWide(call.describe(None)),
        "update-ref" => TreeWide(call.describe(None)),
        "read-tree" if arguments.has("-u") => TreeWide(call.describe(None)),
        "checkout-index" | "update-index" if arguments.has("-a --all --stdin") => TreeWide(call.describe(None)),
        "restore" if arguments.has("-S --staged") && !arguments.has("-W --worktree") => Nothing,
        "rm" if arguments.has("-n --dry-run") => Nothing,
        "restore" | "checkout-index" | "update-index" | "rm" => change_matching_files(call, operands, None),
        "reset" if arguments.has("--hard --merge --keep") => TreeWide(call.describe(None)),
        // Without the pre-commit hook, the commit could include other agents' unfinished work.
        "commit" if arguments.has("-n --no-verify") => TreeWide(call.describe(Some("--no-verify"))),
        "pull" | "rebase" | "merge" if uses_autostash(call) => TreeWide(call.describe(Some("--autostash"))),
        "clean" if !arguments.has("-n --dry-run") => predict_clean(call),
        "bisect" if !matches!(action, Some("log" | "view" | "visualize" | "terms")) => TreeWide(call.describe(None)),
        "stash" => predict_stash(call),
        "mv" => Transfer::new(operands, None).map_or(Nothing, |transfer| Files(transfer.written_paths(scope))),
        "apply" if arguments.has("--apply") || !arguments.has(READ_ONLY_APPLY_OPTIONS) => {
            let patch = match operands {
                [] | ["-"] => read_stdin(),
                files => files.iter().map(|file| read_file(file, scope)).collect(),
            };
            Files(resolve_patched_files(&patch, scope))
        }
        _ => Nothing,
    }
}

/// Returns a change to the files that match `pathspecs`. `action` describes the call if that's all of them.
fn change_matching_files(call: &GitCall<'_>, pathspecs: &[&str], action: Option<&str>) -> CheckoutChange {
    match call.match_pathspecs(pathspecs) {
        Some(files) => CheckoutChange::Files(
            files
                .iter()
                .filter_map(|file| call.scope.resolve_target(file))
                .collect(),
        ),
        None => CheckoutChange::Within(find_extent(pathspecs), call.describe(action)),
    }
}

/// Tells `git checkout BRANCH` from `git checkout [REVISION] [--] FILE…`.
fn predict_checkout(call: &GitCall<'_>) -> CheckoutChange {
    let arguments = &call.arguments;
    let revision_count = call.count_revisions();
    let pathspecs = &arguments.operands[revision_count..];

    // Even without a branch, these options discard changes all over the checkout.
    if pathspecs.is_empty() && (revision_count > 0 || arguments.has("-f --force -p --patch")) {
        CheckoutChange::TreeWide(call.describe(None))
    } else {
        change_matching_files(call, pathspecs, None)
    }
}

/// Limits `git clean` to the paths that it names, or else to its directory. With a pattern, it may remove files anywhere.
fn predict_clean(call: &GitCall<'_>) -> CheckoutChange {
    let arguments = &call.arguments;
    if let Some(paths) = call.named_paths().filter(|paths| !paths.is_empty()) {
        return CheckoutChange::Files(paths.into_iter().filter(|path| path.exists()).collect());
    }

    let extent = match find_extent(&arguments.operands) {
        // Here, `-e` would make more files count as ignored.
        Extent::Directory if arguments.has("-X") && !arguments.has("-e --exclude") => Extent::IgnoredFiles,
        extent => extent,
    };
    CheckoutChange::Within(extent, call.describe(None))
}

fn predict_stash(call: &GitCall<'_>) -> CheckoutChange {
    match call.split_stash_action() {
        ("push", pathspecs) if !pathspecs.is_empty() => change_matching_files(call, pathspecs, Some("push")),
        ("pop" | "apply", _) => CheckoutChange::Files(call.repository.stashed_files(&call.find_stash_entry())),
        ("list" | "show" | "drop" | "clear" | "create" | "store", _) => CheckoutChange::Nothing,
        (action @ ("push" | "save" | "branch"), _) => CheckoutChange::TreeWide(call.describe(Some(action))),
        _ => CheckoutChange::TreeWide(call.describe(None)),
    }
}

/// Returns whether a call stashes all changes while it runs, because of an option or the user's settings.
fn uses_autostash(call: &GitCall<'_>) -> bool {
    if call.arguments.has("--no-autostash") {
        return false;
    }

    let is_rebase = call.subcommand == "rebase" || call.arguments.has("-r --rebase");
    let setting = if is_rebase {
        "rebase.autoStash"
    } else {
        "merge.autoStash"
    };
    call.arguments.has("--autostash") || call.repository.is_setting_enabled(setting)
}
