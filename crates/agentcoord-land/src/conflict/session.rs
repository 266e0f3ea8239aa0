//! Starts and continues the rebase or merge in which an agent resolves conflicts.

use agentcoord_git::{Checkout, Git, GitError, MERGE_SETTINGS, UnmergedFile};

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

    // A rebase passes through the target and every commit, and overwrites ignored files without asking.
    let written = [
        git.changed_paths(&series.tip, &series.onto)?,
        git.paths_touched_by(series.ids())?,
    ]
    .concat();
    let in_the_way = find_unversioned_in_the_way(checkout, &written, &series.onto)?;
    if !in_the_way.is_empty() {
        return Err(LandError::IgnoredFilesInTheWay(in_the_way));
    }

    let mut record = Record::new(branch, options, auto_merged, series.onto.clone());
    let (command, other_side) = match series.first_linear_commit() {
        Some(first) => {
            record.commits = series.ids().cloned().collect();
            let (cherry_pick_option, upstream) = if series.find_cherry_picked(&git)?.is_empty() {
                ("--reapply-cherry-picks", &first.parents[0])
            } else {
                // Git only looks for cherry-picks in the history of what it takes for the upstream.
                ("--no-reapply-cherry-picks", &series.onto)
            };
            let rebase = git
                .command(REBASE)
                .args([cherry_pick_option, "--onto"])
                .args([&series.onto, upstream]);
            (rebase, series.onto.clone())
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
    stop_at_conflicts(checkout, &mut record, started.map(drop))?;

    let conflicts = resume(checkout, &mut record)?;
    Ok((record, conflicts))
}

/// Continues our rebase or merge for as long as the agent has resolved everything. Returns the conflicts that are left.
pub(crate) fn resume(checkout: &Checkout, record: &mut Record) -> Result<Option<Conflicts>> {
    let git = quiet_git(checkout);

    // Each round either returns, or gets past one commit.
    while record.is_open(checkout) {
        let _update = CheckoutUpdate::begin(&checkout.root);
        let is_merge = record.merge_head.is_some();
        let picked = if is_merge {
            None
        } else {
            git.find_commit("REBASE_HEAD")?
        };
        let unmerged = git.unmerged_files()?;

        // If the agent ran `git rebase --continue`, it may already have edited these files, so we leave them as they are.
        let mut stop = match record.stop.take() {
            Some(known) if known.picked == picked && known.covers(&unmerged) => known,
            _ => Stop::observe(checkout, picked.clone(), &unmerged)?,
        };
        let files = stop.stage_resolved(checkout, &record.onto)?;
        let is_at_stop = stop.head == git.resolve("HEAD")?;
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

        let commit = git.command([
            "commit",
            "--quiet",
            "--no-verify",
            "--cleanup=verbatim",
            "--allow-empty-message",
        ]);
        if is_merge {
            commit
                .args(["--message", &format!("Merge the target into {}\n", record.branch)])
                .run()?;
            continue;
        }

        // We make the commit ourselves, because `rebase --continue` would pass its message through the editor, which
        // treats `#42` as a comment.
        let has_changes = has_staged_changes(&git)?;
        match picked {
            Some(picked) if has_changes => drop(commit.arg("--reuse-message").arg(picked).run()?),
            // Nothing is staged, and nothing has been committed. Either the agent resolved every file in the target's
            // favor, or it threw the changes away with `git reset` or `git stash`. Only those remove MERGE_MSG.
            Some(_) if is_at_stop && !checkout.git_dir.join("MERGE_MSG").exists() => {
                return Err(LandError::ConflictWasReset);
            }
            // There's nothing left for us to commit.
            _ => {}
        }
        let continued = git.command(["rebase", "--continue"]).run();
        stop_at_conflicts(checkout, record, continued.map(drop))?;
    }
    Ok(None)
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

/// Looks at what a git command that has just returned left behind, and auto-merges what it can.
///
/// Git fails when it stops at a conflict. If it failed and there's none, its error is the real one.
fn stop_at_conflicts(checkout: &Checkout, record: &mut Record, result: agentcoord_git::Result<()>) -> Result<()> {
    let git = quiet_git(checkout);
    let unmerged = git.unmerged_files()?;
    if unmerged.is_empty() || !record.is_open(checkout) {
        match result {
            // Such as when the target has split a directory that the branch adds a file to.
            Err(GitError::Failed { message, .. }) if message.contains("CONFLICT (") => {
                let conflicts: Vec<&str> = message.lines().filter(|line| line.starts_with("CONFLICT (")).collect();
                return Err(LandError::ConflictWithoutFiles(conflicts.join("\n")));
            }
            result => result?,
        }
        if checkout.operation_in_progress().is_none() {
            record.link_rebased_commits(checkout, &git.resolve("HEAD")?)?;
        }
        return Ok(());
    }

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
            auto_merge::resolve(checkout, record.options.auto_merge, &[&git], &record.onto, &file)?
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

    record.stop = None;
    record.save(checkout)
}

/// Hooks have already run for these commits, and they're signed when they land.
fn quiet_git(checkout: &Checkout) -> Git {
    let git = checkout
        .git
        .in_own_process_group()
        .without_hooks()
        .with_config(&MERGE_SETTINGS)
        .with_config(&SETTINGS);
    git.with_env("GIT_EDITOR", "true")
}
