//! One agent's place in a team. It takes a task, runs the agent on it, submits the result, and takes the next.

use std::thread::Scope;
use std::time::Duration;

use agentcoord::CoordinationClient;
use agentcoord::core::op::Actor;
use agentcoord::core::task::{DelegateTask, TaskDetail};
use tokio::sync::SemaphorePermit;

use crate::crew::Crew;
use crate::error::Result;
use crate::event::Stop;
use crate::job::Next;
use crate::job::Turn;
use crate::job::{Job, State};
use crate::marks::Mark;
use crate::questions::{list_questions, until_answered};
use crate::run::{RETRY_DELAY, Release, Run, pause_after};
use crate::waits::{is_open, until_others_are_done};
use crate::workload::Workload;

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

impl<'scope, 'run> Seat<'scope, 'run> {
    async fn serve(&self, scope: &'scope Scope<'scope, '_>) {
        let mut tag = self.run.tag.subscribe();
        loop {
            let job = tokio::select! {
                biased;
                () = self.run.stopped() => return,
                () = self.client.lost() => return,
                job = self.workload.next_fix() => job,
                _ = tag.changed() => None,
                claimed = self.claim() => self.start(claimed).await,
            };

            if let Some(mut job) = job {
                let next = self.work(&mut job).await;
                self.workload.advance(scope, job, next).await;
            }
        }
    }

    async fn claim(&self) -> (TaskDetail, Option<SemaphorePermit<'run>>) {
        loop {
            self.crew.wait_until_available().await;
            self.run.outages.wait_until_over().await;
            let room = self.run.pool.reserve().await;

            let tag = self.run.tag.borrow().clone();
            match self.client.claim_task(tag.as_str()).wait(Duration::MAX).await {
                Ok(Some(task)) => return (task.detail().clone(), room),
                Ok(None) => {}
                Err(error) => pause_after(&error.into()).await,
            }
        }
    }

    async fn start(&self, (detail, room): (TaskDetail, Option<SemaphorePermit<'run>>)) -> Option<Job<'run>> {
        let release = match self.try_start(&detail, room).await {
            Ok(Ok(job)) => return Some(job),
            Ok(Err(release)) => release,
            // Every other task would run into the same problem.
            Err(error) if error.is_tampering() => {
                self.run.stop(Some(Stop::Outage(error.to_string())));
                Release::Requeue
            }
            Err(error) => self.run.recover_from(&(&detail.task).into(), &error),
        };
        self.run.release(&(&detail.task).into(), release).await;
        None
    }

    /// Returns how to end the claim instead, if there's nothing for an agent to do.
    async fn try_start(
        &self,
        detail: &TaskDetail,
        room: Option<SemaphorePermit<'run>>,
    ) -> Result<Result<Job<'run>, Release>> {
        let run = self.run;
        let task = &detail.task;
        let mark = Mark::of_task(task);
        // The claim has ended behind the back of the job that had it, which still has to park its work.
        if run.has_job(&mark) {
            return Ok(Err(Release::Snooze(RETRY_DELAY, "its work is being saved".to_owned())));
        }
        // Tasks land before they're done, so only a target that's read after this is sure to have their work.
        let is_waiting = run.list_awaited(task).await?.iter().any(is_open);
        let target = run.fetch_target()?;

        // Another machine may have landed it, or the backend may have lost its completion. If our own push may have
        // gone through, the job finds that out itself, because it still has the summary and the files to deal with.
        let record = run.team.read_job(&mark)?;
        let is_submitted = record.progress.state == State::Ready && record.is_for(detail);
        if !is_submitted && run.complete_if_landed(&task.into(), &mark, &target).await? {
            return Ok(Err(Release::Requeue));
        }

        let questions = list_questions(run, &mark).await?;
        if questions.iter().any(|question| question.answer.is_none()) {
            return Ok(Err(until_answered()));
        }
        if is_waiting {
            return Ok(Err(until_others_are_done()));
        }
        if !self.crew.is_available() {
            return Ok(Err(Release::Requeue));
        }
        Job::start(run, detail, &target, room).await.map(Ok)
    }

    async fn work(&self, job: &mut Job<'run>) -> Result<Next> {
        loop {
            match self.take_step(job).await? {
                Next::Work => {}
                next => return Ok(next),
            }
        }
    }

    async fn take_step(&self, job: &mut Job<'run>) -> Result<Next> {
        let Some((holder, token, task)) = self.run.find_claim(&job.task.id).await? else {
            return Ok(Next::Release(Release::Requeue));
        };
        if !self.run.is_stopping() {
            job.check_for_messages(&self.client).await?;
        }
        let needs_agent = job.state() != State::Ready;
        if self.run.is_stopping() || needs_agent && !self.crew.is_available() {
            return Ok(Next::Release(Release::Requeue));
        }

        // The merge queue returns a task to the seat that submitted it, which has moved on.
        let to = self.client.session_id().clone();
        if holder != Actor::Session(to.clone()) {
            let key = task.key;
            let lease = None;
            let note = None;
            let request = DelegateTask {
                key,
                token,
                to,
                lease,
                note,
            };
            self.run.connection.run(&holder, request).await?;
        }

        if needs_agent {
            let run = self.run;
            let crew = self.crew;
            let client = &self.client;
            Turn { run, crew, client }.take(job).await
        } else {
            job.submit(&self.client).await
        }
    }
}
