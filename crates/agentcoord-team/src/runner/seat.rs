//! One agent's place in a team. It takes a task, runs the agent on it, submits the result, and takes the next.

use std::thread::Scope;
use std::time::Duration;

use agentcoord::CoordinationClient;
use agentcoord::core::op::Actor;
use agentcoord::core::task::{DelegateTask, TaskDetail, TaskReason};
use agentcoord_git::CommitId;
use tokio::sync::SemaphorePermit;

use crate::error::{Result, TeamError};
use crate::event::Stop;
use crate::job::{Job, Next, State, Turn};
use crate::marks::Mark;
use crate::run::crew::Crew;
use crate::run::questions::{MAX_WAIT, list_questions, until_answered};
use crate::run::waits::until_others_are_done;
use crate::run::{RETRY_DELAY, Release, Run, pause_after};
use crate::runner::workload::Workload;
use crate::tasks::is_open;

/// Works until the run stops. A session that's lost, as in a failover, is replaced.
pub(crate) async fn occupy_seat<'scope>(workload: &'scope Workload<'_>, name: &str, scope: &'scope Scope<'scope, '_>) {
    let crew = &workload.crew;
    let run = crew.run;

    while !run.is_stopping() {
        match run.open_seat_session(name).await {
            Ok(client) => {
                Seat {
                    run,
                    crew,
                    workload,
                    client,
                }
                .serve(scope)
                .await;
            }
            Err(error) => pause_after(&error).await,
        }
    }
}

struct Seat<'scope, 'run> {
    run: &'run Run,
    crew: &'scope Crew<'run>,
    workload: &'scope Workload<'run>,
    client: CoordinationClient,
}

/// A task that a seat has claimed, but hasn't started yet.
struct Claimed<'run> {
    detail: TaskDetail,
    /// The reservation of a worktree for it.
    room: Option<SemaphorePermit<'run>>,
}

/// Whether an agent can start on a task that has just been claimed.
enum Readiness {
    /// It can, from this commit of the target.
    Ready(CommitId),
    /// There's nothing for an agent to do, so the claim is released like this.
    NotReady(Release),
}

impl<'scope, 'run> Seat<'scope, 'run> {
    /// Takes one job after another, until the run stops or the session is lost. Fixes come before new tasks.
    async fn serve(&self, scope: &'scope Scope<'scope, '_>) {
        let mut tag = self.run.tag.subscribe();
        loop {
            let job = tokio::select! {
                biased;
                () = self.run.stopped() => return,
                () = self.client.lost() => return,
                job = self.workload.next_fix() => job,
                // The pending claim is for the old tag, so it has to start again.
                _ = tag.changed() => None,
                claimed = self.claim() => self.start(claimed).await,
            };

            if let Some(mut job) = job {
                let next = self.work(&mut job).await;
                self.workload.advance(scope, job, next).await;
            }
        }
    }

    /// Waits until the seat may start another task, and then until it has claimed one.
    async fn claim(&self) -> Claimed<'run> {
        loop {
            self.crew.wait_until_available().await;
            self.run.outages.wait_until_over().await;
            let room = self.run.pool.reserve().await;

            let tag = self.run.tag.borrow().clone();
            let claim = self.client.claim_task(tag.as_str()).wait(Duration::MAX);
            match claim.default_attempts(agentcoord::core::limits::MAX_ATTEMPTS).await {
                Ok(Some(task)) => {
                    // The job ends the claim, possibly through the merge queue or the agent's own commands.
                    task.detach();
                    let detail = task.detail().clone();
                    return Claimed { detail, room };
                }
                Ok(None) => {}
                Err(error) => pause_after(&error.into()).await,
            }
        }
    }

    /// Turns a claimed task into a job. If that isn't possible, this frees its room, ends the claim and returns `None`.
    async fn start(&self, Claimed { detail, room }: Claimed<'run>) -> Option<Job<'run>> {
        // This comes first, so that the task starts from a target that has whatever lands in the meantime.
        self.run.pool.wait_for_reuse().await;

        let release = match self.check_readiness(&detail).await {
            Ok(Readiness::Ready(target)) => match Job::start(self.run, &detail, &target, room).await {
                Ok(job) => return Some(job),
                Err(error) => self.recover_from(&detail, &error),
            },
            Ok(Readiness::NotReady(release)) => {
                drop(room);
                release
            }
            Err(error) => {
                drop(room);
                self.recover_from(&detail, &error)
            }
        };
        self.run.release(&(&detail.task).into(), release).await;
        None
    }

    /// Decides how to end the claim on a task that couldn't be started.
    fn recover_from(&self, detail: &TaskDetail, error: &TeamError) -> Release {
        // Every other task would run into the same problem.
        if error.is_tampering() {
            self.run.stop(Some(Stop::Outage(error.to_string())));
            return Release::Requeue;
        }
        self.run.recover_from(&(&detail.task).into(), error)
    }

    /// Finds out whether a task needs an agent now. If its work turns out to have landed, this also completes it.
    async fn check_readiness(&self, detail: &TaskDetail) -> Result<Readiness> {
        let run = self.run;
        let task = &detail.task;
        let mark = Mark::of_task(task);

        // An earlier job has lost its claim on this task, and still has to park its work.
        if run.has_job(&mark) {
            let note = "its work is being saved".to_owned();
            return Ok(Readiness::NotReady(Release::Snooze(
                RETRY_DELAY,
                note,
                TaskReason::Plain,
            )));
        }

        // The order matters here. A task lands before it's marked as done, so if the awaited tasks are done, a target
        // that's fetched afterwards is sure to have their work.
        let is_waiting = run.list_awaited(task).await?.iter().any(is_open);
        let target = run.fetch_target()?;

        // Another machine may have landed it, or the backend may have lost its completion. If our own push may have
        // gone through, the job finds that out itself, because it still has the summary and the files to deal with.
        let record = run.team.read_job(&mark)?;
        let is_submitted = record.progress.state == State::Ready && record.is_for(detail);
        if !is_submitted && run.complete_if_landed(&task.into(), &mark, &target).await? {
            return Ok(Readiness::NotReady(Release::Requeue));
        }

        if run.is_withdrawn(&mark) {
            let note = "its item has left the plan".to_owned();
            return Ok(Readiness::NotReady(Release::Snooze(
                MAX_WAIT,
                note,
                TaskReason::Withheld,
            )));
        }

        let questions = list_questions(run, &mark).await?;
        if questions.iter().any(|question| question.answer.is_none()) {
            return Ok(Readiness::NotReady(until_answered()));
        }
        if is_waiting {
            return Ok(Readiness::NotReady(until_others_are_done()));
        }
        if !self.crew.is_available() {
            return Ok(Readiness::NotReady(Release::Requeue));
        }
        Ok(Readiness::Ready(target))
    }

    /// Takes steps until the job no longer needs a seat, and returns what it needs instead.
    async fn work(&self, job: &mut Job<'run>) -> Result<Next> {
        loop {
            match self.take_step(job).await? {
                Next::Work => {}
                next => return Ok(next),
            }
        }
    }

    /// Gives the agent one turn, or submits the work if that's ready.
    async fn take_step(&self, job: &mut Job<'run>) -> Result<Next> {
        let Some((holder, token, task)) = self.run.find_claim(&job.task.id).await? else {
            return Ok(Next::Release(Release::Requeue));
        };
        if !self.run.is_stopping() {
            job.check_for_messages(&self.client).await?;
        }
        let needs_agent = job.state() != State::Ready;
        let lacks_agent = needs_agent && !self.crew.is_available();
        if self.run.is_stopping() || lacks_agent {
            return Ok(Next::Release(Release::Requeue));
        }

        // The merge queue returns a task to the seat that submitted it. If that was another seat, take over its claim.
        let own_session = self.client.session_id().clone();
        if holder != Actor::Session(own_session.clone()) {
            let request = DelegateTask {
                key: task.key,
                token,
                to: own_session,
                lease: None,
                note: None,
                task_reason: TaskReason::Plain,
            };
            self.run.connection.run(&holder, request).await?;
        }

        if needs_agent {
            let turn = Turn {
                run: self.run,
                crew: self.crew,
                client: &self.client,
            };
            turn.take(job).await
        } else {
            job.submit(&self.client).await
        }
    }
}
