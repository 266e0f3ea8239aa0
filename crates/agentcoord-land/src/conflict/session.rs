//! Starts and continues the rebase or merge in which an agent resolves conflicts.

use agentcoord_git::{Checkout, CommitId, Git, GitCommand, GitError, MERGE_SETTINGS, Revision, UnmergedFile};

use super::record::Record;
use super::stop::{Conflicts, Stop};
use crate::auto_merge::{self, AutoMerge};
use crate::checkout_updates::CheckoutUpdate;
use crate::deliver::find_unversioned_in_the_way;
use crate::error::{LandError, Result};
use crate::history::Series;
use crate::submission::Options;

/// Without these, the user's settings could reorder or drop commits, strip their messages, or move other branches.
const SETTINGS: [&str; 6] = [
    "commit.cleanup=verbatim",
    "commit.gpgSign=false",
    "rebase.rebaseMerges=false",
    "rebase.missingCommitsCheck=ignore",
    "submodule.recurse=false",
    "core.editor=true",
];
const REBASE: [&str; 9] = [
    "rebase",
    "--merge",
    "--strategy=ort",
    "--no-autosquash",
    "--no-autostash",
    "--no-fork-point",
    "--no-update-refs",
    "--keep-empty",
    "--empty=drop",
];
const MERGE: [&str; 7] = [
    "merge",
    "--strategy=ort",
    "--no-ff",
    "--no-commit",
    "--no-squash",
    "--no-autostash",
    "--no-verify-signatures",
];
const COMMIT: [&str; 5] = [
    "commit",
    "--quiet",
    "--no-verify",
    "--cleanup=verbatim",
    "--allow-empty-message",
];

/// Rebases the branch that's checked out, or merges the target into it if it has merges. Returns the conflicts at which
/// that stops, if any.
pub(crate) fn begin(
    checkout: &Checkout,
    series: &Series,
    branch: &str,
    options: Options,
    auto_merged: Vec<AutoMerge>,
) -> Result<(Record, Option<Conflicts>)> {
    let git = quiet_git(checkout);
    ensure_nothing_in_the_way(checkout, &git, series)?;

    let mut record = Record::new(branch, options, auto_merged, series.onto.clone());
    let (command, other_side) = match series.first_linear_commit() {
        Some(first) => {
            record.commits = series.ids().cloned().collect();
            (prepare_rebase(&git, series, first)?, series.onto.clone())
        }
        None => {
            let partner = series.merge_partner(&git)?;
            let git = git.with_named_config(&format!("branch.{branch}.mergeOptions"), "--no-ff");
            (git.command(MERGE).arg(&partner), partner)
        }
    };

    // If we're killed right after starting git, this lets the next `land` recognize the operation as ours.
    record.starting = Some([series.tip.clone(), other_side]);
    record.save(checkout)?;

    let _update = CheckoutUpdate::begin(&checkout.root);
    let started = command.run();
    if checkout.operation_in_progress().is_some() {
        record.claim_operation(checkout)?;
    } else if started.is_err() {
        Record::remove(checkout)?;
    }
    handle_git_result(checkout, &mut record, started.map(drop))?;

    let conflicts = resume(checkout, &mut record, None)?;
    Ok((record, conflicts))
}

/// Fails if an ignored file or a submodule would be lost. A rebase passes through the target and every commit, and
/// overwrites those without asking.
fn ensure_nothing_in_the_way(checkout: &Checkout, git: &Git, series: &Series) -> Result<()> {
    let written = [
        git.changed_paths(&series.tip, &series.onto)?,
        git.paths_touched_by(series.ids())?,
    ]
    .concat();

    let in_the_way = find_unversioned_in_the_way(checkout, &written, &series.onto)?;
    if in_the_way.is_empty() {
        return Ok(());
    }
    Err(LandError::IgnoredFilesInTheWay(in_the_way))
}

/// Builds the command that rebases a series, whose oldest commit is `first`.
fn prepare_rebase(git: &Git, series: &Series, first: &Revision) -> Result<GitCommand> {
    let (cherry_pick_option, upstream) = if series.find_cherry_picked(git)?.is_empty() {
        ("--reapply-cherry-picks", &first.parents[0])
    } else {
        // Git only looks for cherry-picks in the history of what it takes for the upstream.
        ("--no-reapply-cherry-picks", &series.onto)
    };

    let rebase = git.command(REBASE).args([cherry_pick_option, "--onto"]);
    Ok(rebase.args([&series.onto, upstream]))
}

/// Continues our rebase or merge for as long as the agent has resolved everything. Returns the conflicts that are left.
///
/// `pre_commit` has to approve what the agent has staged. Later commits only have what git has merged by itself.
pub(crate) fn resume(
    checkout: &Checkout,
    record: &mut Record,
    mut pre_commit: Option<&dyn Fn() -> Result<()>>,
) -> Result<Option<Conflicts>> {
    let git = quiet_git(checkout);

    // Each round either returns, or gets past one commit.
    while record.is_open(checkout) {
        let _update = CheckoutUpdate::begin(&checkout.root);
        let is_merge = record.merge_head.is_some();

        let mut stop = take_current_stop(checkout, &git, record)?;
        let files = stop.stage_resolved(checkout, &record.onto)?;
        let picked = stop.picked.clone();
        let has_head_moved = stop.head != git.resolve("HEAD")?;
        record.stop = Some(stop);
        record.save(checkout)?;

        if !files.is_empty() {
            return Ok(Some(Conflicts {
                files,
                auto_merged: record.auto_merged.clone(),
                is_merge,
            }));
        }

        ensure_staged(checkout, &record.options)?;
        if let Some(run_hook) = pre_commit.take()
            && has_staged_changes(&git)?
        {
            run_hook()?;
            // The hook may have changed files, as a formatter does.
            ensure_staged(checkout, &record.options)?;
        }

        if is_merge {
            let message = format!("Merge the target into {}\n", record.branch);
            git.command(COMMIT).args(["--message", message.as_str()]).run()?;
        } else {
            commit_resolution(checkout, &git, picked, has_head_moved)?;
            let continued = git.command(["rebase", "--continue"]).run();
            handle_git_result(checkout, record, continued.map(drop))?;
        }
    }
    Ok(None)
}

/// Takes the stop out of `record` if git is still there, and otherwise observes the one that git has reached since.
fn take_current_stop(checkout: &Checkout, git: &Git, record: &mut Record) -> Result<Stop> {
    let is_merge = record.merge_head.is_some();
    let picked = if is_merge {
        None
    } else {
        git.find_commit("REBASE_HEAD")?
    };
    let unmerged = git.unmerged_files()?;

    match record.stop.take() {
        Some(known) if known.picked == picked && known.covers(&unmerged) => Ok(known),
        // Nothing is auto-merged here. If the agent ran `git rebase --continue`, it may have edited these files.
        _ => Stop::observe(checkout, picked, &unmerged),
    }
}

/// Commits what's staged as the new version of `picked`, the commit at which a rebase has stopped. `has_head_moved`
/// says whether HEAD has moved since then, as it does when the agent commits the resolution itself.
///
/// We make the commit ourselves, because `rebase --continue` would pass its message through the editor, which treats
/// `#42` as a comment.
fn commit_resolution(checkout: &Checkout, git: &Git, picked: Option<CommitId>, has_head_moved: bool) -> Result<()> {
    let has_changes = has_staged_changes(git)?;
    let Some(picked) = picked else { return Ok(()) };

    if has_changes {
        git.command(COMMIT).arg("--reuse-message").arg(picked).run()?;
        return Ok(());
    }
    if has_head_moved {
        return Ok(());
    }

    // Nothing is staged, and nothing has been committed. Either the agent resolved every file in the target's favor,
    // or it threw the changes away with `git reset` or `git stash`. Only those commands remove MERGE_MSG.
    if checkout.git_dir.join("MERGE_MSG").exists() {
        Ok(())
    } else {
        Err(LandError::ConflictWasReset)
    }
}

/// Fails if the agent has changed files without staging them, because we can't tell if they belong to the resolution.
fn ensure_staged(checkout: &Checkout, options: &Options) -> Result<()> {
    let status = checkout.git.status(&["--ignore-submodules=all"], &[])?;
    let unstaged: Vec<_> = status
        .into_iter()
        .filter(|entry| entry.is_unstaged() && options.must_commit(entry))
        .map(|entry| entry.path)
        .collect();

    if unstaged.is_empty() {
        return Ok(());
    }
    Err(LandError::Unstaged(unstaged))
}

fn has_staged_changes(git: &Git) -> Result<bool> {
    let compare = git.command(["diff-index", "--cached", "--quiet", "--ignore-submodules=none"]);
    Ok(compare.args(["HEAD", "--"]).run_optional()?.is_none())
}

/// Acts on the `result` of a command that has started or continued our rebase or merge.
///
/// Git fails when it stops at a conflict, so its error only counts if it has left no conflicted files.
fn handle_git_result(checkout: &Checkout, record: &mut Record, result: agentcoord_git::Result<()>) -> Result<()> {
    let git = quiet_git(checkout);
    let unmerged = git.unmerged_files()?;
    let is_at_conflict = !unmerged.is_empty() && record.is_open(checkout);
    if is_at_conflict {
        auto_merge_files(checkout, &git, record, unmerged)?;
        // This is a new stop, which `resume` observes as auto-merging has left it.
        record.stop = None;
        return record.save(checkout);
    }

    result.map_err(explain_failure)?;
    let is_finished = checkout.operation_in_progress().is_none();
    if is_finished {
        record.link_rebased_commits(checkout, &git.resolve("HEAD")?)?;
    }
    Ok(())
}

/// Recognizes a conflict that isn't in any one file, such as when the target has split a directory that the branch adds
/// a file to.
fn explain_failure(error: GitError) -> LandError {
    match error {
        GitError::Failed { message, .. } if message.contains("CONFLICT (") => {
            let conflicts: Vec<&str> = message.lines().filter(|line| line.starts_with("CONFLICT (")).collect();
            LandError::ConflictWithoutFiles(conflicts.join("\n"))
        }
        error => error.into(),
    }
}

/// Resolves and stages any `unmerged` files that can be auto-merged, and lists them in `record`.
fn auto_merge_files(checkout: &Checkout, git: &Git, record: &mut Record, unmerged: Vec<UnmergedFile>) -> Result<()> {
    for file in unmerged {
        // Auto-merging expects the target to be "ours", as it is in a rebase. In a merge, it's "theirs".
        let file = match record.merge_head {
            Some(_) => UnmergedFile {
                ours: file.theirs,
                theirs: file.ours,
                ..file
            },
            None => file,
        };
        if let Some((entry, auto_merge)) =
            auto_merge::resolve(checkout, record.options.auto_merge, &[git], &record.onto, &file)?
        {
            // Going through the index applies the user's filters, such as line-ending conversion.
            git.set_index_entries(&[entry])?;
            let path = [file.path.as_bytes(), b"\0"].concat();
            git.command(["checkout-index", "--force", "--index", "-z", "--stdin"])
                .stdin(path)
                .run()?;
            auto_merge.add_to(&mut record.auto_merged);
        }
    }
    Ok(())
}

/// Returns a git that runs no hooks, opens no editor and signs nothing. Hooks have already run for these commits, and
/// they're signed when they land.
fn quiet_git(checkout: &Checkout) -> Git {
    let git = checkout
        .git
        .in_own_process_group()
        .without_hooks()
        .with_config(&MERGE_SETTINGS)
        .with_config(&SETTINGS);
    git.with_env("GIT_EDITOR", "true")
}
