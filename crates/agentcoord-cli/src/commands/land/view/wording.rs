//! What `land` prints. Coding agents read it, so every result that isn't final ends with the next step.

use agentcoord_land::{CheckRun, ConflictKind, Position, ReviewFailure};
use agentcoord_system::quote::shell_quote;
use agentcoord_util::duration;
use agentcoord_util::escape::{escape_block, escape_line};
use agentcoord_views::merge_queue::listing::format_estimate;
use agentcoord_views::output::Page;
use agentcoord_views::output::text::{count, task_label};

use super::{ConflictStage, ConflictedFile, FailedCheck, MergedFile, QueuedTask, Status, View};
use crate::commands::tasks::view::print_done_and_next;

impl View {
    pub(super) fn show_status(&self, page: &mut Page) {
        let Self { branch, onto, .. } = self;
        match &self.status {
            Status::Landed {
                commit,
                commits,
                seconds,
                check,
                done,
                next,
            } => {
                let commits = count(*commits, "commit");
                page.line(format!(
                    "landed {branch} on {onto}: {commits} in {}; {onto} now has {commit}",
                    in_words(*seconds)
                ));
                if let Some(check) = check {
                    show_passed_check(check, page);
                }
                self.show_auto_merged(page);
                print_done_and_next(done.as_ref(), next.as_ref(), page);
            }
            Status::Queued {
                task,
                next,
                position,
                is_bound,
                ..
            } => {
                self.show_queued(task.as_ref(), position, page);
                if !is_bound {
                    page.line("Start your next task on a branch of its own: agentcoord switch TASK");
                }
                print_done_and_next(None, next.as_ref(), page);
            }
            Status::Nothing => {
                page.line(format!("nothing to land: everything on {branch} is already in {onto}"));
            }
            Status::UnderWay { position, .. } => {
                page.line(format!("still in progress: {}", describe_position(position, onto)));
                page.line("To keep waiting: agentcoord land");
            }
            Status::Conflict { files, stage } => self.show_conflict(files, *stage, page),
            Status::CheckFailed(failure) => self.show_failed_check(failure, page),
            Status::Cancelled { .. } => page.line(format!("cancelled: {branch} didn't land, and is unchanged")),
        }
    }

    pub(super) fn show_steps(&self, page: &mut Page) {
        if !self.steps.is_empty() {
            page.line(format!("To land {}:", self.branch));
        }
        for step in &self.steps {
            page.line(escape_line(step));
        }
    }

    fn show_queued(&self, task: Option<&QueuedTask>, position: &Position, page: &mut Page) {
        let Self { branch, onto, .. } = self;
        page.line(format!("queued {branch}: {}", describe_position(position, onto)));
        match task {
            Some(QueuedTask { id, title }) => {
                page.line(format!("  It will complete {}.", task_label(id, title)));
            }
            None => page.line("  It won't complete a task."),
        }
        self.show_auto_merged(page);
        page.line("A later command reports the outcome. Before you finish, wait for your landings: agentcoord land");
    }

    fn show_failed_check(&self, failure: &FailedCheck, page: &mut Page) {
        let Self { branch, onto, .. } = self;
        let FailedCheck {
            why,
            check,
            onto_commit,
            output,
            target_fails,
            review,
            tail,
            retry,
        } = failure;

        let what = match review {
            None => format!("check failed ({why}) with {branch} on top of {onto} ({onto_commit})"),
            Some(ReviewFailure::Rejected) => format!("the review rejected {branch}"),
            Some(ReviewFailure::NoVerdict) => format!("the review of {branch} came to no verdict ({why})"),
        };
        page.line(format!("{what}. Nothing has landed."));
        if *target_fails {
            page.line(format!(
                "The check fails on {onto} itself too, without your branch, so it may not be yours to fix."
            ));
        }
        if !check.command.is_empty() {
            page.line(format!(
                "  `{}` ran for {}",
                escape_line(&check.command),
                in_words(check.seconds)
            ));
        }
        for text in tail {
            page.line(format!("  | {}", escape_block(text)));
        }
        self.show_auto_merged(page);
        page.line(format!("Full output: {}", output.display()));
        if self.steps.is_empty() {
            let first = match review {
                _ if *target_fails => "Once that's repaired, here or on another branch,",
                Some(ReviewFailure::NoVerdict) => "Once the reviewer is working,",
                _ => "Fix it, commit, and",
            };
            page.line(format!("{first} run `{retry}` again."));
        }
    }

    fn show_auto_merged(&self, page: &mut Page) {
        for MergedFile {
            path,
            lines,
            omitted_lines,
        } in &self.auto_merged
        {
            page.line(format!("  Auto-merged {}, keeping both additions:", escape_line(path)));
            for text in lines {
                page.line(format!("    {}", escape_block(text)));
            }
            if *omitted_lines > 0 {
                page.line(format!("    ... and {}", count(*omitted_lines as u64, "more line")));
            }
        }
    }

    fn show_conflict(&self, files: &[ConflictedFile], stage: ConflictStage, page: &mut Page) {
        let Self { branch, onto, .. } = self;
        page.line(format!(
            "conflict: your branch and {onto} changed the same files. Nothing has landed."
        ));

        let width = files
            .iter()
            .map(|file| file.path.chars().count())
            .max()
            .unwrap_or_default();
        for ConflictedFile { path, change, .. } in files {
            page.line(format!("  {:width$}   {}", escape_line(path), escape_line(change)).trim_end());
        }

        let (own_side, sides, abort) = match stage {
            ConflictStage::Rebase => (
                "--theirs",
                format!("HEAD is {onto}, and the other side is yours"),
                "git rebase --abort",
            ),
            ConflictStage::Merge => (
                "--ours",
                format!("HEAD is yours, and the other side is {onto}"),
                "git merge --abort",
            ),
            ConflictStage::NotStarted if !self.steps.is_empty() => return,
            ConflictStage::NotStarted => {
                return page.line(format!(
                    "To resolve it: agentcoord switch {} && agentcoord land",
                    shell_quote(branch)
                ));
            }
        };
        for ConflictedFile { path, kind, .. } in files {
            let name = escape_line(path);
            let quoted = shell_quote(path);
            match kind {
                Some(ConflictKind::Deleted) => {
                    page.line(format!(
                        "{name} is deleted on one side: decide with `git add {quoted}` or `git rm {quoted}`."
                    ));
                }
                Some(ConflictKind::WholeFile) => page.line(format!(
                    "{name} has no conflict markers. Write the version you want (yours: `git checkout {own_side} -- \
                     {quoted}`), then `git add {quoted}`."
                )),
                Some(ConflictKind::Submodule) => page.line(format!(
                    "{name} is a submodule. Check out a commit there that has both changes, then `git add {quoted}`."
                )),
                Some(ConflictKind::Markers) | None => {}
            }
        }

        self.show_auto_merged(page);
        if files.iter().any(|file| file.kind == Some(ConflictKind::Markers)) {
            page.line(format!(
                "Resolve the conflicts, keeping the intent of both changes, and remove the markers (<<<<<<<). {sides}."
            ));
        }
        page.line("Then run `agentcoord land` again. If you change or add any other file, `git add` it first.");
        page.line(format!("To give up: {abort}"));
    }
}

fn show_passed_check(check: &CheckRun, page: &mut Page) {
    let command = escape_line(&check.command);
    if check.is_cached {
        return page.line(format!("  `{command}` had already passed on this tree"));
    }

    let setup = if check.ran_setup { ", including setup" } else { "" };
    page.line(format!("  `{command}` passed in {}{setup}", in_words(check.seconds)));
    if let Some(text) = &check.last_line {
        page.line(format!("  | {}", escape_block(text)));
    }
}

pub(crate) fn describe_position(position: &Position, onto: &str) -> String {
    let place = match position.ahead.as_slice() {
        [] => format!("first in the merge queue for {onto}."),
        ahead => format!(
            "number {} in the merge queue for {onto}, behind {}.",
            ahead.len() + 1,
            ahead.join(", ")
        ),
    };
    let progress = match &position.checking {
        Some((branches, elapsed)) => {
            format!(
                "{place} Checking {} ({}).",
                branches.join(", "),
                in_words(elapsed.as_secs())
            )
        }
        None if position.is_waiting_for_slot => format!("{place} The check is waiting for a build slot."),
        None => place,
    };
    if let Some(obstacle) = &position.obstacle {
        return format!("{progress} It has to wait: {obstacle}.");
    }
    match position.estimated_wait {
        Some(wait) => format!("{progress} About {} left.", format_estimate(wait.as_secs())),
        None => progress,
    }
}

fn in_words(seconds: u64) -> String {
    duration::format_short(seconds * 1_000)
}
