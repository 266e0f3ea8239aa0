//! Takes a task's work through the merge queue, and decides what follows from the outcome.

use std::sync::atomic::Ordering;
use std::time::Duration;

use agentcoord::CoordinationClient;
use agentcoord::core::ids::Id;
use agentcoord::core::op::Actor;
use agentcoord_caller::Caller;
use agentcoord_check::last_lines;
use agentcoord_git::CommitId;
use agentcoord_land::{
    AutoMergeScope, Conflicts, Failure, LandError, Options, Plan, Request, State, Submission, TaskChoice, Withdrawal,
    Worker, WorkerError, describe_outcome,
};
use agentcoord_plan::shorten_title;
use agentcoord_util::text::summarize_paths;
use serde_json::json;

use super::Job;
use crate::error::Result;
use crate::event::{Event, Stop};
use crate::marks::mark_trailer;
use crate::run::Release;

/// How many times an agent may work on a task whose result is faulty, including the first.
const MAX_ROUNDS: u32 = 3;
/// A conflict is nobody's fault, and a branch can run into one with each of its commits.
const MAX_CONFLICTS: u32 = 12;
/// After this many landings in a row without a verdict, something needs a person.
const MAX_LANDING_ERRORS: u32 = 3;
const LANDING_RETRY_DELAY: Duration = Duration::from_secs(10);

/// What a job needs next.
#[derive(Debug)]
pub(crate) enum Next {
    /// A seat, to run its agent or to submit its work.
    Work,
    /// A worker for this submission.
    Land(Id),
    /// Nothing, because it's done.
    Finish,
    PutBack(Release),
}

impl Job<'_> {
    /// Commits the agent's work and submits it under the seat's claim.
    pub(crate) async fn submit(&mut self, seat: &CoordinationClient) -> Result<Next> {
        let target = self.run.land_context().fetch_target()?;
        if self.run.find_landing(&self.mark, &target)?.is_some() {
            return self.finish_without_landing().await;
        }
        let head = self.worktree.git.find_head()?;
        let is_midway = self.worktree.operation_in_progress().is_some();

        // The merge queue commits the resolution of a conflict itself.
        if !is_midway {
            let branch = self.branch(&target);
            let subject = shorten_title(&self.task.title);
            let refusal = branch.commit(&self.worktree.git, subject, &self.mark, &self.run.time_limit())?;
            if let Some(output) = refusal {
                return self.send_back("a git hook rejected the commit", &output);
            }
        }

        let request = self.build_request(seat, target);
        let plan = match self.land_context().plan(request.clone()).await {
            Err(LandError::Unstaged(paths)) => {
                self.worktree.git.add(&paths)?;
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
            Ok(Plan::Conflict(_, conflicts)) if is_midway && self.worktree.git.find_head()? == head => {
                self.send_back("the conflicts are still there", &describe_conflicts(&conflicts))
            }
            Ok(Plan::Conflict(_, conflicts)) => {
                self.record.is_conflict_untouched = !is_midway;
                self.send_back_conflicts(&conflicts)
            }
            Err(
                error @ (LandError::Coordination(_)
                | LandError::Caller(_)
                | LandError::Git(_)
                | LandError::StateFile(_)),
            ) => Err(error.into()),
            Ok(Plan::OnlyWait(error)) | Err(error) => self.send_back("the branch can't land", &error.to_string()),
        }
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
                unique_trailer: Some((mark_trailer(&self.mark), target)),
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
        let explain = |error: LandError| WorkerError {
            exit: 1,
            message: error.to_string(),
            next: Vec::new(),
        };
        let withdraw_on_stop = async {
            self.run.stopped().await;
            context.withdraw(id, Withdrawal::Cancelled).await?;
            std::future::pending().await
        };

        let worker = Worker::start(context, id.clone())?;
        tokio::select! {
            biased;
            result = withdraw_on_stop => result,
            result = worker.run(explain) => result,
        }?;
        drop(worker);

        let submission = context.queue.get(id)?;
        context.acknowledge(&submission)?;
        self.judge(&submission).await
    }

    async fn judge(&mut self, submission: &Submission) -> Result<Next> {
        let (run, task) = (self.run, self.task.clone());
        let outcome = describe_outcome(submission);
        let errors = run.landing_errors.swap(0, Ordering::SeqCst);

        match &submission.state {
            State::Landed { commit, .. } => {
                let (commit, seconds) = (commit.to_string(), self.started.elapsed().as_secs());
                // The backend may have been away when the merge queue tried this.
                let result = json!({"commit": commit, "summary": self.record.summary});
                run.complete(&task.id, result).await?;
                run.report(Event::Landed { task, commit, seconds });
                for text in submission.notes.iter().cloned() {
                    run.report(Event::Note { text });
                }
                Ok(Next::Finish)
            }
            State::Withdrawn(Withdrawal::NothingToLand) => self.finish_without_landing().await,
            // Submitting it again starts the rebase.
            State::Failed(Failure::Conflict(_) | Failure::Rewritten) => Ok(Next::Work),
            State::Failed(_) if submission.has_broken_target() => {
                run.stop(Some(Stop::Outage(outcome)));
                Ok(Next::PutBack(Release::PutBack))
            }
            State::Failed(Failure::CheckFailed(failure)) if !submission.is_blameless() => {
                let (command, output) = (&failure.command, last_lines(&failure.log).join("\n"));
                let (what, context) = if failure.review.is_some() {
                    ("the review rejected it", String::new())
                } else {
                    (
                        "the check failed",
                        format!("It ran `{command}` on your work, merged with what others have landed.\n"),
                    )
                };
                // What broke it may be missing from the worktree.
                self.branch(&run.find_target()?).catch_up()?;
                self.send_back(what, &format!("{context}{output}"))
            }
            State::Failed(_) => {
                run.landing_errors.store(errors, Ordering::SeqCst);
                Ok(Next::PutBack(self.put_off(outcome)))
            }
            _ => Ok(Next::PutBack(Release::PutBack)),
        }
    }

    /// Deals with an error that says nothing about the work, so the task keeps its attempt.
    pub(crate) fn put_off(&self, reason: String) -> Release {
        if self.run.landing_errors.fetch_add(1, Ordering::SeqCst) + 1 >= MAX_LANDING_ERRORS {
            self.run.stop(Some(Stop::Outage(reason.clone())));
        }

        let release = Release::Snooze(LANDING_RETRY_DELAY, reason.clone());
        let task = self.task.clone();
        self.run.report(Event::PutBack { task, reason });
        release
    }

    /// Completes a task whose branch adds nothing. Another machine may have landed it in the meantime.
    async fn finish_without_landing(&self) -> Result<Next> {
        match self
            .run
            .complete_if_landed(&self.task, &self.mark, &self.run.find_target()?)
            .await?
        {
            true => Ok(Next::Finish),
            false => self.finish_unchanged("the target already has the same changes").await,
        }
    }

    pub(crate) async fn finish_unchanged(&self, reason: &str) -> Result<Next> {
        let result = json!({"unchanged": true, "summary": reason});
        self.run.complete(&self.task.id, result).await?;
        self.run.save_outcomes().await;

        let (task, reason) = (self.task.clone(), reason.to_owned());
        self.run.report(Event::Unchanged { task, reason });
        Ok(Next::Finish)
    }

    fn send_back(&mut self, what: &str, details: &str) -> Result<Next> {
        self.record.faults += 1;
        let round = self.record.faults + 1;
        let feedback = format!("Your work hasn't landed, because {what}. Fix that.\n\n{details}");

        if round > MAX_ROUNDS {
            let last_line = details.trim().lines().next_back().unwrap_or_default();
            return self.give_up(feedback, format!("{what} after {MAX_ROUNDS} rounds: {last_line}"));
        }
        self.continue_with(feedback, format!("{what}; fixing it (round {round} of {MAX_ROUNDS})"))
    }

    fn send_back_conflicts(&mut self, conflicts: &Conflicts) -> Result<Next> {
        self.record.conflicts += 1;
        let paths = Vec::from_iter(conflicts.files.iter().map(|file| file.path.clone()));
        let what = format!("conflicts in {}", summarize_paths(&paths));

        if self.record.conflicts > MAX_CONFLICTS {
            return self.give_up(String::new(), format!("it keeps running into {what}"));
        }
        self.continue_with(describe_conflicts(conflicts), format!("{what}; resolving them"))
    }

    fn continue_with(&mut self, feedback: String, reason: String) -> Result<Next> {
        self.record.feedback = Some(feedback);
        self.save()?;

        let task = self.task.clone();
        self.run.report(Event::SentBack { task, reason });
        Ok(Next::Work)
    }

    /// A person may retry the task, which then gets all its rounds again.
    fn give_up(&mut self, feedback: String, reason: String) -> Result<Next> {
        (self.record.feedback, self.record.summary) = (Some(feedback), None);
        (self.record.faults, self.record.conflicts) = (0, 0);
        self.save()?;
        Ok(Next::PutBack(Release::GiveUp(reason)))
    }
}

fn describe_conflicts(conflicts: &Conflicts) -> String {
    let files = conflicts.files.iter();
    let files = files.map(|file| format!("- {}, last changed by {}", file.path, file.last_change));

    format!(
        "Your work conflicts with what others have landed, and the worktree is in the middle of merging the two. Edit \
         these files so that they keep what both sides intended, and remove the conflict markers. Don't run git; the \
         rest is done for you.\n\n{}",
        Vec::from_iter(files).join("\n")
    )
}
