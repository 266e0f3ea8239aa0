//! The next steps after an error from the merge queue.

use agentcoord_land::{LandError, Returning, Squash};
use agentcoord_system::quote::shell_quote;

use super::{Attempt, LandFlags, Next};

pub(super) fn list_next_steps(error: &LandError, attempt: Attempt<'_>) -> Vec<Next> {
    let again = &attempt.command();
    let mut steps = advise_on_delivery(error, again);

    match attempt {
        Attempt::CheckedOut(flags) => {
            steps.extend(advise_on_worktree(error, again));
            steps.extend(advise_on_task(error, flags));
            steps.extend(advise_on_current_branch(error, flags));
        }
        Attempt::Run { branch, flags } => steps.extend(advise_on_run(error, branch, flags)),
        Attempt::Drop { .. } => {}
    }
    steps
}

/// Covers the target, the queue and the remote. These steps are the same whichever branch is checked out.
fn advise_on_delivery(error: &LandError, again: &str) -> Vec<Next> {
    let compare = |remote, branch| Next::new("see what's only here", format!("git log {remote}/{branch}..{branch}"));

    match error {
        LandError::NoCheck => vec![Next::new("set up a check", "agentcoord init")],
        LandError::NoTarget(_) => vec![Next::new(
            "set the branch in .agentcoord/config.toml",
            "[land] onto = \"develop\"",
        )],
        LandError::UnrelatedHistory => vec![Next::new("if this is a shallow clone", "git fetch --unshallow")],
        LandError::DeliveryInDoubt(_) => vec![Next::new("find out how far it got", again)],
        LandError::PushUnconfirmed { .. } => vec![Next::new("find out and finish the landing", again)],
        LandError::PartlyUpdated { .. } => vec![Next::new("list the affected files (run this there)", "git status")],
        LandError::TargetBusy { .. } | LandError::EditsInTheWay { .. } => {
            vec![Next::new("try again once its owner has finished", again)]
        }
        LandError::HomeInTheWay(_) => vec![Next::new("commit, stash or move them, and then", again)],
        LandError::TargetCheckedOutTwice { root, .. } => {
            let detach = format!("git -C {} switch --detach", shell_quote(&root.to_string_lossy()));
            vec![Next::new("leave that branch there", detach)]
        }
        LandError::TargetKeepsMoving(_) => vec![Next::new("try again", again)],
        LandError::QueueStalled(_) => {
            vec![Next::new("show who holds the lock", "agentcoord locks")]
        }
        LandError::Diverged { branch, remote } => {
            let pull = to_pull_command(remote, branch);
            let purpose = format!("to keep your local commits, run this where {branch} is checked out");
            vec![compare(remote, branch), Next::new(purpose, pull)]
        }
        LandError::RemovedFromRemote { branch, remote, .. } => vec![compare(remote, branch)],
        LandError::PublishesOtherCommits { branch, remote, .. } => vec![
            compare(remote, branch),
            Next::new(
                "once their author has pushed them, or moved them to another branch",
                again,
            ),
        ],

        LandError::PullRequestBlocked { link, .. } | LandError::PullRequestStillOpen { link, .. } => vec![
            Next::new("see what it's waiting for", format!("gh pr view {}", shell_quote(link))),
            Next::new("once that's settled, finish the landing", again),
        ],
        LandError::PullRequestPending { number, repository } => vec![
            Next::new(
                "watch them",
                format!("gh pr checks {number} --repo {repository} --watch"),
            ),
            Next::new("keep waiting, and merge it", again),
        ],
        LandError::PullRequestNotMerged { number, repository } => {
            let view = format!("gh pr view {number} --repo {repository}");
            vec![Next::new("show the status", view)]
        }
        _ => Vec::new(),
    }
}

/// Covers the files in the caller's worktree, and any rebase that's in progress there.
fn advise_on_worktree(error: &LandError, again: &str) -> Vec<Next> {
    match error {
        LandError::OperationInProgress(operation) => vec![
            Next::new("show the status", "git status"),
            Next::new("finish the operation", operation.finish_command()),
        ],
        LandError::DetachedHead => vec![Next::new("put these commits on a branch", "git switch --create NAME")],
        LandError::OnTarget(_) => vec![Next::new(
            "work on a branch in its own worktree",
            "git worktree add -b NAME ../NAME",
        )],
        LandError::Uncommitted { has_untracked, .. } => vec![
            Next::new("commit the files", "agentcoord commit -m MESSAGE PATH..."),
            if *has_untracked {
                Next::new("or ignore the new ones", "echo PATH >> .gitignore")
            } else {
                Next::new("or discard the changes", "git restore --staged --worktree PATH...")
            },
        ],
        LandError::Unstaged(_) => vec![
            Next::new("stage those that belong to the resolution", "git add PATH..."),
            Next::new("undo or remove the rest, then continue", again),
        ],
        LandError::ResolutionRefused(_) => vec![Next::new("fix that, stage your changes, and continue", again)],
        LandError::ConflictWasReset => vec![
            Next::new("start over", format!("git rebase --abort && {again}")),
            Next::new("drop that commit", format!("git rebase --skip && {again}")),
        ],
        LandError::ConflictWithoutFiles(_) => vec![
            Next::new("put the files where they belong, and stage that", "git mv OLD NEW"),
            Next::new("then continue", again),
        ],
        LandError::IgnoredFilesInTheWay(_) => vec![Next::new("move them aside, then try again", again)],
        LandError::SwitchWouldOverwrite(_) => vec![Next::new(
            "move them out of the worktree and try again; to see them",
            "git status --ignored",
        )],
        LandError::WorkWithoutBranch => vec![
            Next::new("put it on a branch", "git switch --create NAME"),
            Next::new("or work in a new worktree", "git worktree add --detach ../NAME"),
        ],
        LandError::SharedCheckout(_) => vec![Next::new(
            "use a worktree of your own",
            "git worktree add --detach ../NAME && cd ../NAME",
        )],
        LandError::WorkSetAside(branch) => vec![Next::new(
            "restore it",
            format!("agentcoord switch {}", shell_quote(branch)),
        )],
        LandError::NotRestored { name, .. } => vec![
            Next::new(
                "commit or resolve what's here; if the work is still missing",
                format!("git stash apply {name}"),
            ),
            Next::new(
                "once your work is back, delete the copy",
                format!("git update-ref -d {name}"),
            ),
        ],
        _ => Vec::new(),
    }
}

/// Covers the question of which task the caller's commits are for.
fn advise_on_task(error: &LandError, flags: LandFlags<'_>) -> Vec<Next> {
    let land_for = |task| flags.completing(task).command();

    match error {
        LandError::TaskCancelled(_) => vec![
            Next::new("if the work is still wanted, land it without the task", land_for(None)),
            Next::new("or move on to another task", "agentcoord tasks claim --branch"),
        ],
        LandError::BoundElsewhere { task, .. } => {
            vec![Next::new("go to that branch", format!("agentcoord switch {task}"))]
        }
        LandError::AmbiguousReset { task: Some(task), .. } => vec![
            Next::new("if they replace the old commits", land_for(Some(task))),
            Next::new("if they're other work", land_for(Some("ID")) + "   # or --no-task"),
        ],
        LandError::AmbiguousReset { task: None, .. } => vec![
            Next::new(
                "if they replace the old commits",
                format!("agentcoord land --cancel && {}", flags.command()),
            ),
            Next::new("if they're other work", land_for(None)),
        ],
        LandError::StackedOnUnlanded {
            branch,
            tip,
            task,
            can_be_replaced,
            onto,
        } => {
            let work = shell_quote(task.as_ref().unwrap_or(branch));
            let land = land_for(task.as_deref()) + " --no-wait";
            let finish = format!("agentcoord switch {work} && {land}");
            let rebase = format!("git rebase --onto {} {}", shell_quote(onto), tip.short());

            let mut steps = vec![Next::new("finish those and queue them first", finish)];
            if *can_be_replaced {
                steps.push(Next::new("or, if this branch is their fix", land));
            }
            steps.push(Next::new("or drop them from this branch", rebase));
            steps
        }
        _ => Vec::new(),
    }
}

/// Covers the commits of the branch that's checked out. Only these steps may move HEAD without switching first.
fn advise_on_current_branch(error: &LandError, mut flags: LandFlags<'_>) -> Vec<Next> {
    match error {
        LandError::UndoneChangeReturns(_) => vec![
            Next::new("undo the commits on the branch too", "git revert COMMIT"),
            Next::new(
                "land the changes again in a new commit",
                "git reset --soft LAST-MERGED-COMMIT && git commit",
            ),
        ],
        LandError::UndoesLanding { before, .. } => {
            let before = before.short();
            let redo = format!("git reset --soft {before} && git commit --reuse-message ORIG_HEAD");
            flags.allow_revert = true;
            vec![
                Next::new("if that's an accident, restore those files, and commit the rest", redo),
                Next::new("or, if you meant to undo them, say so", flags.command()),
            ]
        }
        LandError::RestoresRemoved(returning) => {
            let target = &returning.target;
            let rebase = format!("{} && {}", to_rebase_command(returning), flags.command());
            flags.keep_removed = true;
            vec![
                Next::new("drop those commits, and keep your own", rebase),
                Next::new(
                    format!("or, if they're your own work and were only on {target} by mistake"),
                    flags.command(),
                ),
            ]
        }
        LandError::RemoteBranchChanged { branch, remote } => {
            vec![Next::new("get those commits", to_pull_command(remote, branch))]
        }
        LandError::PullRequestClosed(_) => {
            flags.pr = true;
            vec![
                Next::new("open a new one", flags.command()),
                Next::new("or give the branch up", "agentcoord land --cancel"),
            ]
        }
        _ => Vec::new(),
    }
}

/// Covers the commits of a run's branch. Any step that changes them switches to that branch, and back again.
fn advise_on_run(error: &LandError, branch: &str, mut flags: LandFlags<'_>) -> Vec<Next> {
    let quoted = shell_quote(branch);
    let again = flags.command_for_run(branch);
    let on_branch = |purpose: &str, command: &str| {
        let command = format!("git switch {quoted} && {command} && git switch -");
        vec![Next::new(purpose, command), Next::new("and then", &again)]
    };

    match error {
        LandError::UndoneChangeReturns(_) => on_branch("undo the commits on the branch too", "git revert COMMIT"),
        LandError::RestoresRemoved(returning) => on_branch("drop those commits", &to_rebase_command(returning)),
        LandError::RemoteBranchChanged { remote, .. } => {
            on_branch("get those commits", &to_pull_command(remote, branch))
        }
        LandError::StackedOnUnlanded { .. } => vec![Next::new("once those have landed", again)],
        LandError::UndoesLanding { .. } => {
            flags.allow_revert = true;
            vec![Next::new("if that's intended, say so", flags.command_for_run(branch))]
        }
        LandError::PullRequestClosed(_) => {
            flags.pr = true;
            vec![Next::new("open a new one", flags.command_for_run(branch))]
        }
        LandError::PullRequestStillOpen { .. } => {
            let cancel = format!("agentcoord land --cancel {quoted} && {again}");
            vec![Next::new("or stop waiting for it", cancel)]
        }
        _ => Vec::new(),
    }
}

fn to_pull_command(remote: &str, branch: &str) -> String {
    format!(
        "git pull --rebase --autostash {} {}",
        shell_quote(remote),
        shell_quote(branch)
    )
}

/// Returns the command that drops the commits from a branch, or lets a person choose if they're among its own.
pub(super) fn to_rebase_command(returning: &Returning) -> String {
    let base = returning.base.short();
    let rebase = if returning.is_below_own_work {
        format!("git rebase --onto {base} {}", returning.last.short())
    } else {
        format!("git rebase --interactive {base}")
    };

    match &returning.squash {
        Some(Squash { commit, original }) => {
            format!("git rebase --onto {} {} && {rebase}", original.short(), commit.short())
        }
        None => rebase,
    }
}

#[cfg(test)]
mod tests {
    use agentcoord_git::CommitId;

    use super::*;

    #[test]
    fn advice_keeps_the_options_and_leaves_other_branches_alone() {
        let flags = LandFlags {
            squash: true,
            pr: true,
            ..LandFlags::default()
        };
        let branch = "team/plan";
        let own = Attempt::CheckedOut(flags.completing(Some("#7")));
        let run = Attempt::Run { branch, flags };
        let revert = Attempt::Drop { task: "T1" };

        let moving = LandError::TargetKeepsMoving("main".to_owned());
        let cancelled = LandError::TaskCancelled("T1".to_owned());
        let closed = LandError::PullRequestClosed(1);
        let returns = LandError::UndoneChangeReturns(Vec::new());
        let undoes = LandError::UndoesLanding {
            commit: String::new(),
            before: CommitId::parse("a".repeat(40)).expect("a commit ID"),
            paths: Vec::new(),
        };

        for (attempt, error, first_step) in [
            (own, &moving, "agentcoord land --squash --pr --task '#7'"),
            (own, &cancelled, "agentcoord land --squash --pr --no-task"),
            (own, &returns, "git revert COMMIT"),
            (run, &closed, "agentcoord land --squash --pr team/plan"),
            (run, &undoes, "agentcoord land --squash --pr --allow-revert team/plan"),
            (
                run,
                &returns,
                "git switch team/plan && git revert COMMIT && git switch -",
            ),
            (run, &LandError::ConflictWasReset, ""),
            (revert, &moving, "agentcoord tasks cancel T1 --revert"),
            (revert, &returns, ""),
        ] {
            let steps = list_next_steps(error, attempt);
            assert_eq!(steps.first().map_or("", |step| &step.command), first_step, "{error}");
        }
    }
}
