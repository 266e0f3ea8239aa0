//! Takes a task's work through the merge queue, and decides what follows from the outcome.

use std::path::PathBuf;
use std::time::Duration;

use agentcoord::CoordinationClient;
use agentcoord::core::ids::Id;
use agentcoord::core::op::Actor;
use agentcoord_caller::Caller;
use agentcoord_check::last_lines;
use agentcoord_git::CommitId;
use agentcoord_land::{
    AutoMergeScope, ConflictKind, ConflictedFile, Conflicts, FailedCheck, LandError, LandingFailure, Options, Plan,
    Request, State, Submission, TaskChoice, Withdrawal, describe_outcome, follow, summarize_log,
};
use agentcoord_util::escape::excerpt;
use agentcoord_util::text::summarize_paths;
use serde_json::json;

use super::state::Change;
use super::{Job, Next};
use crate::agent::Keyword;
use crate::error::{Result, TeamError};
use crate::event::{Event, Stop};
use crate::handover::{explain_plainly, work_on};
use crate::record::Effort;
use crate::run::Release;
use crate::run::outages::Cause;
use crate::tasks::quote;

const CONFLICT_ADVICE: &str = "Your finished work conflicts with what others have landed, and the worktree is in the \
    middle of merging the two. Edit these files so that they keep what both sides intended, and remove the conflict \
    markers. Don't run git; the rest is done for you. The commit keeps its message, so `DONE:` and any new caveats \
    are all you need to say.";

impl Job<'_> {
    /// Commits the agent's work and submits it under the seat's claim.
    pub(crate) async fn submit(&mut self, seat: &CoordinationClient) -> Result<Next> {
        let target = self.run.fetch_target()?;
        if self.run.find_landing(&self.mark, &target)?.is_some() {
            return self.finish_without_landing().await;
        }
        let is_midway = self.is_midway();
        self.undo_setup_edits()?;

        // The merge queue commits the resolution of a conflict itself.
        if is_midway {
            let has_said_done = self.record.keyword == Some(Keyword::Done);
            self.branch(&target).stage_resolution(has_said_done)?;
        } else {
            if let Some(refusal) = self.commit(&target)? {
                let advice = "If it's about the commit message, give a better one with your `DONE:` line.";
                return self.reject("a git hook rejected the commit", &refusal, advice, None);
            }
            self.record.before_conflict = None;
        }
        let submitted = self.worktree.git.find_head()?;

        let request = self.build_request(seat, target.clone());
        let plan = match self.land_context().plan(request.clone()).await {
            Err(LandError::Unstaged(paths)) => {
                self.worktree.git.add(&paths)?;
                self.land_context().plan(request).await
            }
            // A hook that formats files fails when it has changed some.
            Err(LandError::ResolutionRefused(_)) => {
                self.branch(&target).stage_resolution(false)?;
                self.land_context().plan(request).await
            }
            plan => plan,
        };

        match plan {
            Ok(Plan::Submit(draft)) => {
                let id = draft.submit(self.land_context()).await?.id;
                self.run.report(Event::Queued {
                    task: self.task.clone(),
                });
                Ok(Next::Land(id))
            }
            Ok(Plan::Existing(submission)) => Ok(Next::Land(submission.id)),
            Ok(Plan::NothingToLand(_)) => self.finish_without_landing().await,
            Ok(Plan::Conflict(_, conflicts)) => {
                // If HEAD hasn't moved, this is the conflict that the agent was meant to resolve.
                if is_midway && self.worktree.git.find_head()? == submitted {
                    let files = list_conflicts(&conflicts);
                    return self.reject("the conflicts are still there", &files, CONFLICT_ADVICE, None);
                }
                self.hand_over_conflicts(&conflicts, submitted)
            }
            Ok(Plan::OnlyWait(error)) => self.reject_branch(&error),
            Err(error) => self.handle_refusal(error, &target),
        }
    }

    /// Has the agent resolve new conflicts. `submitted` is where HEAD was before they came up.
    fn hand_over_conflicts(&mut self, conflicts: &Conflicts, submitted: Option<CommitId>) -> Result<Next> {
        // A rebase can stop several times, and only the commit from before the first stop has all of the task's work.
        if self.record.before_conflict.is_none() {
            self.record.before_conflict = submitted;
        }
        let feedback = format!("{CONFLICT_ADVICE}\n\n{}", quote(&list_conflicts(conflicts)));
        self.set_feedback(Some(feedback), None);

        let paths: Vec<_> = conflicts.files.iter().map(|file| &file.path).collect();
        self.set_back(Change::Conflict, &format!("conflicts in {}", summarize_paths(&paths)))
    }

    /// Decides what to do when the merge queue won't take the branch.
    fn handle_refusal(&mut self, error: LandError, target: &CommitId) -> Result<Next> {
        match &error {
            // These say nothing about the work, so they don't go to the agent.
            LandError::Coordination(_) | LandError::Caller(_) | LandError::Git(_) | LandError::StateFile(_) => {
                return Err(error.into());
            }
            // A reviewer has dropped work that this task started from. If it can be rebased without that, it's
            // submitted again.
            LandError::RestoresRemoved(removed) if removed.is_below_own_work => {
                let is_rebased = self.branch(target).catch_up_from(Some(&removed.last))?;
                if is_rebased {
                    return Ok(Next::Work);
                }
            }
            _ => {}
        }
        self.reject_branch(&error)
    }

    fn reject_branch(&mut self, error: &LandError) -> Result<Next> {
        self.reject("the branch can't land", &error.to_string(), "", None)
    }

    fn build_request(&self, seat: &CoordinationClient, target: CommitId) -> Request {
        Request {
            caller: Some(Caller {
                actor: Actor::Session(seat.session_id().clone()),
                session: seat.session_id().clone(),
                agent: seat.agent().to_owned(),
                name: seat.name().to_owned(),
            }),
            task: TaskChoice::Assigned(self.task.id.clone()),
            options: Options {
                auto_merge: AutoMergeScope::of(&self.run.team.settings),
                summary: self.record.summary.clone(),
                unique_trailer: Some((self.mark.to_trailer(), target)),
                leaves_untracked: true,
                // What the base has is wanted, even if the target has had it before.
                keeps_removed: self.is_merging_base(),
                ..Options::default()
            },
            may_revert: false,
            may_only_wait: false,
            max_fetch_time: Duration::from_secs(10),
        }
    }

    /// Lands a submission, or withdraws it if the run stops first.
    pub(crate) async fn land(&mut self, id: &Id) -> Result<Next> {
        let context = self.land_context();
        let submission = work_on(context, id, explain_plainly, self.run.stopped()).await?;

        // Submitting it again shows the conflict, which would otherwise be recorded twice.
        if !matches!(submission.state, State::Failed(LandingFailure::Conflict(_))) {
            context.queue.mark_seen(&submission.id)?;
        }
        self.judge(&submission).await
    }

    /// Decides what the job needs next, now that the merge queue is done with its submission.
    async fn judge(&mut self, submission: &Submission) -> Result<Next> {
        let run = self.run;
        let task = self.task.clone();
        let outcome = describe_outcome(submission);
        if self.excuse_setup_failure(submission).await? {
            return Ok(Next::Work);
        }

        if let State::Failed(LandingFailure::CheckFailed(failure)) = &submission.state {
            for text in failure.notes.iter().cloned() {
                run.report(Event::Note { text });
            }
        }

        match &submission.state {
            State::Landed { commit, .. } => {
                self.finish_landed(commit, submission.landed_on.as_ref()).await?;
                for text in submission.notes.iter().cloned() {
                    run.report(Event::Note { text });
                }
                Ok(Next::Finish)
            }
            State::Withdrawn(Withdrawal::NothingToLand) => self.finish_without_landing().await,
            // Submitting it again starts the rebase.
            State::Failed(LandingFailure::Conflict(_) | LandingFailure::Rewritten) => Ok(Next::Work),
            State::Failed(LandingFailure::CheckFailed(failure)) if failure.is_target_broken => {
                run.stop(Some(Stop::Outage(outcome)));
                Ok(Next::Release(Release::Requeue))
            }
            State::Failed(LandingFailure::CheckFailed(failure)) if !submission.is_blameless() => {
                self.reject_failed_check(submission, failure)
            }
            // Only a person can add a setup command, and until then the next task would run into the same.
            State::Failed(_) if submission.needs_setup() => {
                run.stop(Some(Stop::Outage(outcome)));
                Ok(Next::Release(Release::Requeue))
            }
            State::Failed(_) => {
                // The merge queue only keeps an error's words, so ask the remote whether it's to blame.
                let cause = match run.fetch_target() {
                    Err(TeamError::RemoteUnavailable(_)) => Cause::Remote,
                    _ => Cause::Other,
                };
                Ok(Next::Release(run.postpone(&task, cause, &outcome)))
            }
            _ => Ok(Next::Release(Release::Requeue)),
        }
    }

    /// Excuses a submission whose setup has failed, unless the one before it was excused too. Returns whether it did, in
    /// which case the work is submitted again.
    ///
    /// Installing dependencies can fail for a moment. So a task is only blamed if the setup fails twice in a row with
    /// its changes, and passes on the target after each time. If it fails on the target too, this returns an error.
    async fn excuse_setup_failure(&mut self, submission: &Submission) -> Result<bool> {
        let has_failed_before = self.record.is_setup_suspect;
        self.record.is_setup_suspect = false;

        let State::Failed(LandingFailure::CheckFailed(failure)) = &submission.state else {
            return Ok(false);
        };
        if !failure.involves_setup {
            return Ok(false);
        }

        let log = self.log_path().with_extension("setup.log");
        self.run.try_setup_on(&failure.onto, &log).await?;
        if has_failed_before {
            return Ok(false);
        }
        self.record.is_setup_suspect = true;
        Ok(true)
    }

    async fn finish_landed(&self, commit: &CommitId, onto: Option<&CommitId>) -> Result<()> {
        let run = self.run;
        run.outages.record_success(Cause::Setup);
        run.outages.record_success(Cause::Other);

        // The backend may have been away when the merge queue tried this.
        let result = json!({"commit": commit, "onto": onto, "summary": self.record.summary});
        run.complete(&self.task.id, result).await?;
        run.report(Event::Landed {
            task: self.task.clone(),
            commit: commit.to_string(),
            seconds: self.started.elapsed().as_secs(),
        });
        self.keep_uncommitted_work().await
    }

    /// Deals with a branch that adds nothing. Another machine may have landed the task in the meantime.
    async fn finish_without_landing(&mut self) -> Result<Next> {
        let target = self.run.find_target()?;
        let git = &self.worktree.git;
        // Our own push has gone through, although we never heard back.
        if let Some(commit) = self.run.find_landing(&self.mark, &target)?
            && git.messages([&commit])? == git.messages([&git.resolve_head()?])?
        {
            self.finish_landed(&commit, None).await?;
            return Ok(Next::Finish);
        }
        if self.run.complete_if_landed(&self.task, &self.mark, &target).await? {
            self.keep_uncommitted_work().await?;
            return Ok(Next::Finish);
        }
        let Some(dropped) = self.record.before_conflict.take() else {
            return self.finish_unchanged("the target already has the same changes").await;
        };

        // The branch had changes before its conflict, so the resolution has lost them.
        let branch = self.branch(&target);
        branch.keep(&dropped)?;
        let advice = "Those were your changes. Make them again on top of what has landed, or say `NOTHING NEEDED:` if \
            that already does the task.";
        self.reject(
            "resolving the conflict has dropped all of it",
            &branch.show(&dropped)?,
            advice,
            None,
        )
    }

    pub(crate) async fn finish_unchanged(&self, reason: &str) -> Result<Next> {
        let result = json!({"unchanged": true, "summary": reason});
        self.run.complete(&self.task.id, result).await?;
        self.run.save_outcomes().await;

        let task = self.task.clone();
        let reason = reason.to_owned();
        self.run.report(Event::Unchanged { task, reason });
        self.keep_uncommitted_work().await?;
        Ok(Next::Finish)
    }

    /// Sends the work back to its agent after the check or the review has failed.
    fn reject_failed_check(&mut self, submission: &Submission, failure: &FailedCheck) -> Result<Next> {
        let output = last_lines(&failure.log).join("\n");
        let log = Some(failure.log.clone());
        if failure.review.is_some() {
            return self.reject("the review rejected it", &output, "", log);
        }

        // The merge queue can combine what a plain rebase can't, and the agent needs the code that has failed.
        if let Some(checked) = &failure.commit
            && let Some(obstacle) = follow(&self.worktree, &self.branch, [&submission.tip, checked])?
        {
            let text = format!("its worktree lacks some of the code that failed the check, because {obstacle}");
            let task = self.task.clone();
            self.run.report(Event::Remark { task, text });
        }

        let mut advice = format!(
            "That's from `{}`, on your work merged with what others have landed.",
            failure.command
        );
        let ignored = self.list_uncommitted_work()?;
        if !ignored.is_empty() {
            let paths = quote(&summarize_paths(&ignored));
            advice +=
                &format!(" It didn't have these, because git ignores them or they were untracked before:\n\n{paths}");
        }
        self.reject(&format!("the check failed ({})", failure.why), &output, &advice, log)
    }

    /// Sends the work back to its agent, with the output of whatever has refused it.
    fn reject(&mut self, why: &str, output: &str, advice: &str, log: Option<PathBuf>) -> Result<Next> {
        let feedback = format!(
            "Your work hasn't landed, because {why}. Fix that.\n\n{}\n\n{advice}",
            quote(output)
        );
        let gist = match &log {
            Some(log) => summarize_log(log),
            None => output.trim().lines().next_back().map(str::to_owned),
        };
        self.set_feedback(Some(feedback), log);
        self.run.add_effort(
            &self.mark,
            Effort {
                dollars: None,
                fixes: 1,
            },
        );

        Ok(match self.set_back(Change::Reject, why)? {
            Next::Release(Release::Fail(why)) => {
                let reason = format!("{why} on the last of {} tries", self.max_tries);
                Next::Release(Release::Fail(match gist {
                    Some(gist) => format!("{reason}: {}", excerpt(&gist)),
                    None => reason,
                }))
            }
            next => next,
        })
    }
}

fn list_conflicts(conflicts: &Conflicts) -> String {
    let describe = |file: &ConflictedFile| {
        let kind = match file.kind {
            ConflictKind::Deleted => " (one side has deleted it; delete it, or leave it to keep it)",
            ConflictKind::WholeFile => " (it has no markers, and shows one side; replace it, or leave it to keep that)",
            ConflictKind::Markers | ConflictKind::Submodule => "",
        };
        format!("{}{kind}, last changed by {}\n", file.path, file.last_change)
    };
    conflicts.files.iter().map(describe).collect()
}
