//! Starts the seats, picks up after an earlier runner, and decides when a run is over.

mod finish;
pub(crate) mod listener;
mod plan_edits;
mod seat;
mod workload;

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;
use std::thread::Scope;
use std::time::{Duration, Instant};

use agentcoord::CoordinationClient;
use agentcoord::core::ids::Id;
use agentcoord::core::limits;
use agentcoord::core::task::{Hold, Task, TaskStatus, WakeTask};
use agentcoord_caller::{Invocation, NoticeLog};
use agentcoord_land::{Seen, Submission, Withdrawal};
use tokio::runtime::Handle;
use tokio::sync::mpsc;

use crate::error::Result;
use crate::event::{Event, Stop, TaskName};
use crate::handover::review::close_review;
use crate::job::{Job, Next};
use crate::marks::Mark;
use crate::run::crew::Crew;
use crate::run::questions::wake_answered;
use crate::run::{Release, Run, pause_after};
use crate::runner::listener::Listener;
use crate::runner::seat::occupy_seat;
use crate::runner::workload::Workload;
use crate::start::started::StartedRun;
use crate::state::RunState;
use crate::tasks::{can_make_progress, is_completed};

/// How often to look for answers, and for what other machines have done.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// How many looks in a row must find nothing to do before the run ends. One isn't enough, because a list of tasks isn't
/// a snapshot, and a task is only unblocked a moment after its dependency ends.
const MIN_IDLE_LOOKS: u32 = 2;

/// Works on the tasks of a run, and any others that get its tag, until nothing more can be done or
/// `interrupted` resolves. Also returns a listener if the team will wait for feedback.
///
/// This blocks, so `runtime` needs threads of its own.
pub fn run(
    started: StartedRun,
    runtime: &Handle,
    events: mpsc::UnboundedSender<Event>,
    interrupted: impl Future<Output = ()>,
) -> Result<(RunState, Option<Listener>)> {
    let since = Instant::now();
    let invocation = Invocation::new(started.team.settings.clone(), Arc::new(NoticeLog::default()));
    let run = runtime.block_on(Run::open(started, invocation, events))?;
    let state = work(&run, runtime, interrupted)?;

    if run.will_listen() {
        return Ok((state, Some(Listener::after(run, since))));
    }
    run.team.announce_dismissal();
    Ok((state, None))
}

fn work(run: &Run, runtime: &Handle, interrupted: impl Future<Output = ()>) -> Result<RunState> {
    run.reserve_used_worktrees();
    run.pool.remove_free();
    if run.baseline.is_over {
        return runtime.block_on(run.finish());
    }

    let agents = run.team.options.agents.iter().cloned();
    let workloads: &Vec<_> = &agents.map(|agent| Workload::new(Crew::new(run, agent))).collect();

    let outcome = std::thread::scope(|scope| {
        let stop = runtime.block_on(lead(run, workloads, scope, interrupted));
        run.stop(match &stop {
            Ok(reason) => reason.clone(),
            Err(error) => Some(Stop::Outage(error.to_string())),
        });
        stop
    });

    runtime.block_on(async {
        for workload in workloads {
            workload.release_fixes().await;
            if matches!(outcome, Ok(Some(_))) {
                workload.crew.report_setback();
            }
        }
        run.close_sessions().await;

        run.pool.remove_free();
        let state = run.finish().await;
        outcome.and(state)
    })
}

/// Starts the seats, and waits for the run to end. Returns the reason to stop, or `None` if there's nothing left to do
/// or the run has been stopped already.
async fn lead<'scope, 'run>(
    run: &'run Run,
    workloads: &'scope [Workload<'run>],
    scope: &'scope Scope<'scope, '_>,
    interrupted: impl Future<Output = ()>,
) -> Result<Option<Stop>> {
    close_review(&run.connection, &run.team.target).await?;
    let client = run.open_own_session().await?;
    let landings = recover(run, &client).await?;
    client.close().await?;

    spawn_seats(workloads, scope);
    for (job, id) in landings {
        // If the landing fails, the kind of agent that did the work fixes it, or else the first kind.
        let agent = job.record.session.as_ref().map(|session| session.agent.as_str());
        let workload = workloads.iter().find(|one| Some(one.crew.agent.name()) == agent);
        let workload = workload.unwrap_or(&workloads[0]);
        workload.advance(scope, job, Ok(Next::Land(id))).await;
    }

    let watch = Watch {
        run,
        workloads,
        task_count: run.list_tasks(&[]).await?.len(),
        revived: BTreeSet::new(),
        idle_looks: 0,
        was_paused: false,
    };
    Ok(tokio::select! {
        () = interrupted => Some(Stop::Interrupted),
        () = tokio::time::sleep(run.team.options.limits.run.unwrap_or(Duration::MAX)) => Some(Stop::Deadline),
        () = run.stopped() => None,
        stop = watch.until_over() => stop,
        never = run.keep_watching_plan() => match never {},
        never = run.keep_fetching_feedback() => match never {},
    })
}

/// Gives each seat a thread, and a name such as `claude-2` that no other seat has.
fn spawn_seats<'scope>(workloads: &'scope [Workload<'_>], scope: &'scope Scope<'scope, '_>) {
    let mut seats_so_far: HashMap<&str, usize> = HashMap::new();
    for workload in workloads {
        let agent = &workload.crew.agent;
        for _ in 0..agent.seats {
            let number = seats_so_far.entry(agent.name()).or_default();
            *number += 1;
            let name = format!("{}-{number}", agent.name());

            let runtime = Handle::current();
            scope.spawn(move || runtime.block_on(occupy_seat(workload, &name, scope)));
        }
    }
}

/// Parks the work that an earlier runner has left in worktrees. Returns the jobs that were in the merge queue instead.
async fn recover<'run>(run: &'run Run, client: &CoordinationClient) -> Result<Vec<(Job<'run>, Id)>> {
    let submissions = run.team.queue.submissions()?;
    let tasks = run.list_tasks(&[]).await?;
    let mut landings = Vec::new();

    for mark in run.list_jobs() {
        let task = tasks.iter().find(|task| Mark::of_task(task) == mark);
        if let Some(task) = task
            && task.status == TaskStatus::Scheduled
            && !task.facts().is_waiting_for_answer()
        {
            // Whatever it was snoozed for may be over. This fails harmlessly if it has just woken up by itself.
            drop(client.run(WakeTask { key: task.key.clone() }).await);
        }

        let name = match task {
            Some(task) => task.into(),
            // Its task has been deleted, but its work still has to be parked.
            None => name_deleted_task(run, &mark),
        };
        let Some(job) = Job::take_over(run, name, &mark)? else {
            continue;
        };
        let is_wanted = match task {
            Some(task) => job.record.is_for(&run.show_task(&task.key).await?),
            None => false,
        };

        let branch = run.team.branch_of(&mark);
        let last = submissions
            .iter()
            .rfind(|one| one.branch == branch && one.root == job.worktree.root);
        match last.filter(|submission| needs_attention(submission)) {
            Some(submission) if is_wanted || submission.state.is_landed() => {
                landings.push((job, submission.id.clone()));
            }
            Some(outdated) => {
                job.land_context().withdraw(&outdated.id, Withdrawal::Cancelled).await?;
                job.release(Release::Requeue).await;
            }
            None => job.release(Release::Requeue).await,
        }
    }
    Ok(landings)
}

/// Names a task that's gone from the queue, with the title that the record has for it, if any.
fn name_deleted_task(run: &Run, mark: &Mark) -> TaskName {
    let retired = run.baseline.record.retired.iter().find(|entry| entry.mark == *mark);
    TaskName {
        id: mark.to_string(),
        title: retired.map_or_else(String::new, |entry| entry.part.title.clone()),
    }
}

/// A failure that the earlier runner has dealt with needs no more attention, but a landing always has to be finished.
fn needs_attention(submission: &Submission) -> bool {
    let is_dealt_with = submission.is_settled && submission.seen == Seen::Shown;
    submission.state.is_landed() || !is_dealt_with
}

/// Whether a run continues.
enum Look {
    Continue,
    /// There's no reason if there's simply nothing left to do.
    Over(Option<Stop>),
}

/// Looks after the tasks that no seat has.
struct Watch<'a, 'run> {
    run: &'run Run,
    workloads: &'a [Workload<'run>],
    /// How many tasks the run began with.
    task_count: usize,
    /// The keys of the tasks that have been retried after crashes. Each one only gets that once.
    revived: BTreeSet<String>,
    /// How many times in a row there was nothing that could make progress.
    idle_looks: u32,
    /// Whether the last look found the run held up by a pause.
    was_paused: bool,
}

impl Watch<'_, '_> {
    /// Keeps looking until the run is over. An outage of the queue is reported once, and waited out.
    async fn until_over(mut self) -> Option<Stop> {
        let mut was_failing = false;
        loop {
            let look = self.look().await;
            if let Err(error) = &look
                && !was_failing
            {
                let text = format!("waiting until the task queue is available again: {error}");
                self.run.report(Event::Note { text });
            }
            was_failing = look.is_err();

            match look {
                Ok(Look::Over(stop)) => return stop,
                Ok(Look::Continue) if self.idle_looks > 0 => tokio::time::sleep(POLL_INTERVAL / 2).await,
                Ok(Look::Continue) => drop(tokio::time::timeout(POLL_INTERVAL, self.run.changed.notified()).await),
                Err(error) => pause_after(&error).await,
            }
        }
    }

    /// Wakes the tasks that can continue, and decides whether the run is over.
    async fn look(&mut self) -> Result<Look> {
        let run = self.run;
        let Some(client) = run.borrow_session() else {
            return Ok(Look::Continue);
        };
        wake_answered(run, &client).await?;
        run.wake_waiting(&client).await?;
        self.revive_crashed(&client).await?;
        run.queue_follow_ups().await?;

        // The count starts again, unless this look also finds nothing to do and stores it below.
        let idle_looks = std::mem::take(&mut self.idle_looks) + 1;
        if run.has_jobs() {
            self.was_paused = false;
            return Ok(Look::Continue);
        }
        let mut tasks = run.list_tasks(&[]).await?;

        // The other tasks can only make progress once the base has been merged.
        if let Some(mark) = self.find_awaited_catch_up() {
            if tasks
                .iter()
                .any(|task| Mark::of_task(task) == mark && is_completed(task))
            {
                // From now on, seats claim by the run's first tag, which all of its tasks have.
                run.tag.send_replace(run.baseline.record.tags().swap_remove(0));
            } else {
                tasks.retain(|task| Mark::of_task(task) == mark);
            }
        }

        self.report_pause(&tasks);
        if tasks.iter().any(|task| can_make_progress(task, &tasks)) {
            return Ok(self.decide_with_work_left());
        }
        self.idle_looks = idle_looks;
        self.decide_while_idle(&tasks).await
    }

    /// Says why nothing is happening, once each time that a pause holds up the run.
    fn report_pause(&mut self, tasks: &[Task]) {
        let is_paused = tasks.iter().any(|task| task.facts().hold() == Some(Hold::Pause));
        if is_paused && !self.was_paused {
            let text = "waiting for paused tasks to be resumed; `agentcoord status` lists the pauses".to_owned();
            self.run.report(Event::Note { text });
        }
        self.was_paused = is_paused;
    }

    /// Continues for as long as there's an agent to do the work, and money to pay for it.
    fn decide_with_work_left(&self) -> Look {
        if self.workloads.iter().all(|workload| workload.crew.is_retired()) {
            Look::Over(Some(Stop::NoAgents))
        } else if self.run.is_over_budget() {
            Look::Over(Some(Stop::CostCap))
        } else {
            Look::Continue
        }
    }

    /// Decides whether the run is over, given that none of `tasks` can make progress at the moment.
    async fn decide_while_idle(&self, tasks: &[Task]) -> Result<Look> {
        let awaits_answers =
            self.run.team.options.waits_for_answers && tasks.iter().any(|task| task.facts().is_waiting_for_answer());
        if awaits_answers && self.idle_looks == MIN_IDLE_LOOKS {
            self.run.report(Event::WaitingForAnswers);
        }

        let is_complete = tasks.iter().all(is_completed) && tasks.len() >= self.task_count;
        let is_stuck = self.idle_looks >= MIN_IDLE_LOOKS && !awaits_answers;
        if !is_complete && !is_stuck {
            return Ok(Look::Continue);
        }
        if self.queue_late_feedback().await? {
            return Ok(Look::Continue);
        }
        Ok(Look::Over(None))
    }

    /// Returns the mark of the task that merges the base, for as long as that's the only one that seats may claim.
    fn find_awaited_catch_up(&self) -> Option<Mark> {
        let catch_up = self.run.baseline.record.find_catch_up()?;
        let is_awaited = *self.run.tag.borrow() == catch_up.mark.to_tag();
        is_awaited.then(|| catch_up.mark.clone())
    }

    /// Looks for messages once more, now that the last task is over, and returns whether they make for more work.
    async fn queue_late_feedback(&self) -> Result<bool> {
        self.run.fetch_feedback().await;
        self.run.queue_follow_ups().await
    }

    /// Retries the tasks that only died because their runners did.
    async fn revive_crashed(&mut self, client: &CoordinationClient) -> Result<()> {
        for task in self.run.list_tasks(&[TaskStatus::Dead]).await? {
            if task.crashes >= limits::MAX_CRASHES && self.revived.insert(task.key.clone()) {
                client.retry_task(&task.key).await?;
            }
        }
        Ok(())
    }
}
