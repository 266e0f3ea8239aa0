//! What the seats and the landings of one run share.

pub(crate) mod crew;
pub(crate) mod outages;
pub(crate) mod questions;
mod retries;
mod setup;
pub(crate) mod waits;
pub(crate) mod worktrees;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use agentcoord::backend::Connection;
use agentcoord::core::ids::{Id, IdPrefix, Token};
use agentcoord::core::op::Actor;
use agentcoord::core::task::{
    CompleteTask, FailTask, ReleaseTask, SnoozeTask, Task, TaskDetail, TaskReason, TaskStatus,
};
use agentcoord::internal::redact_error;
use agentcoord::settings::keys::LAND_TIMEOUT;
use agentcoord::{CoordinationClient, audit};
use agentcoord_caller::Invocation;
use agentcoord_git::{CommitId, Interrupt};
use agentcoord_land::LandContext;
use agentcoord_system::supervisor::Supervisor;
use agentcoord_util::duration::millis;
use parking_lot::Mutex;
use serde_json::{Value, json};
use tokio::sync::{Notify, mpsc, watch};

use crate::error::{Result, TeamError};
use crate::event::{Event, RetiredAgent, Stop, TaskName};
use crate::git::trailers::Trailers;
use crate::marks::Mark;
use crate::record::{Effort, RunRecord};
use crate::run::outages::Outages;
use crate::run::worktrees::Pool;
use crate::start::started::{Baseline, RunLocks, StartedRun};
use crate::tasks::{list_tasks, to_note};
use crate::team::Team;

/// The role of the seats' sessions.
pub const SEAT_ROLE: &str = "team";
/// How long to wait after the backend has failed.
pub(crate) const RETRY_DELAY: Duration = Duration::from_secs(1);
/// A seat can have three tasks in the merge queue, each with about 25 open files. The rest is a margin.
const FILES_PER_SEAT: u64 = 256;

/// How a claim ends without the task being done.
#[derive(Clone, Debug)]
pub(crate) enum Release {
    /// The task keeps all its attempts.
    Requeue,
    /// The same, but nobody gets it for this long. The text becomes its note, which stands for the reason.
    Snooze(Duration, String, TaskReason),
    /// It's tried again if it has attempts left.
    Retry(String),
    /// It isn't tried again.
    Fail(String),
}

#[derive(Debug)]
pub(crate) struct Run {
    pub(crate) team: Team,
    pub(crate) baseline: Baseline,
    pub(crate) locks: RunLocks,
    pub(crate) invocation: Invocation,
    pub(crate) connection: Connection,
    pub(crate) pool: Pool,
    pub(crate) supervisor: Supervisor,
    pub(crate) events: mpsc::UnboundedSender<Event>,
    /// `None` until the run stops, at which point every task has to be put back. After that it's `Some(reason)`, where
    /// the reason is `None` if the work is simply finished.
    pub(crate) stop: watch::Sender<Option<Option<Stop>>>,
    /// Notified when a seat opens, and when the last job ends.
    pub(crate) changed: Notify,
    /// The tag that seats claim tasks by. While the base has to be merged, it's that one task's.
    pub(crate) tag: watch::Sender<String>,
    /// The version of the record that was read last.
    pub(crate) latest: Mutex<Arc<RunRecord>>,
    /// Held while the record is being updated.
    pub(crate) recording: tokio::sync::Mutex<()>,
    /// What each task has taken since the record was last updated, by mark.
    pub(crate) efforts: Mutex<BTreeMap<Mark, Effort>>,
    /// How much of what this start has cost is in the record.
    pub(crate) recorded_dollars: Mutex<f64>,
    landed: Mutex<Trailers>,
    pub(crate) outages: Outages,
    /// The kinds of agent that get no more tasks.
    pub(crate) retired_agents: Mutex<Vec<RetiredAgent>>,
    /// These stay open to the end, because a task can come back to a seat that has left.
    sessions: Mutex<Vec<CoordinationClient>>,
    /// The marks of the tasks that have a job.
    jobs: Mutex<BTreeSet<Mark>>,
}

impl Run {
    pub(crate) async fn open(
        started: StartedRun,
        invocation: Invocation,
        events: mpsc::UnboundedSender<Event>,
    ) -> Result<Self> {
        let StartedRun { team, baseline, locks } = started;
        let seats: u64 = team.options.agents.iter().map(|agent| u64::from(agent.seats)).sum();
        let catch_up = baseline.record.find_catch_up().map(|entry| entry.mark.to_tag());

        Ok(Self {
            connection: invocation.long_lived_connection().await?.clone(),
            pool: Pool::new(&team)?,
            supervisor: Supervisor::with_open_files(FILES_PER_SEAT * (seats + 1)),
            stop: watch::Sender::new(None),
            changed: Notify::new(),
            efforts: Mutex::default(),
            recorded_dollars: Mutex::default(),
            landed: Mutex::default(),
            tag: watch::Sender::new(catch_up.unwrap_or_else(|| baseline.record.claim_tag())),
            latest: Mutex::new(Arc::new(baseline.record.clone())),
            recording: tokio::sync::Mutex::default(),
            outages: Outages::new(),
            retired_agents: Mutex::default(),
            sessions: Mutex::default(),
            jobs: Mutex::default(),
            team,
            baseline,
            locks,
            invocation,
            events,
        })
    }

    pub(crate) fn land_context(&self) -> LandContext<'_> {
        let context = LandContext::new(&self.invocation, &self.team.refs.checkout, &self.team.queue);
        LandContext {
            team: Some(self.team.runner()),
            ..context.landing_on(&self.team.target)
        }
    }

    /// Returns where the target is, as of the last fetch.
    pub(crate) fn find_target(&self) -> Result<CommitId> {
        Ok(self.land_context().resolve_target()?)
    }

    /// Finds the commit with which a task has landed, given where the target is.
    pub(crate) fn find_landing(&self, mark: &Mark, target: &CommitId) -> Result<Option<CommitId>> {
        Ok(self
            .landed
            .lock()
            .advance(self.team.refs.git(), target)?
            .find(mark)
            .cloned())
    }

    pub(crate) fn report(&self, event: Event) {
        // The run doesn't depend on anyone listening.
        drop(self.events.send(event));
    }

    /// Makes everyone put their tasks back. The first reason counts.
    pub(crate) fn stop(&self, reason: Option<Stop>) {
        self.stop.send_modify(|stop| {
            if stop.is_none() {
                *stop = Some(reason);
            }
        });
    }

    pub(crate) async fn stopped(&self) {
        drop(self.stop.subscribe().wait_for(Option::is_some).await);
    }

    pub(crate) fn is_stopping(&self) -> bool {
        self.stop.borrow().is_some()
    }

    /// Returns what ends a slow command early: the time limit, or the end of the run.
    pub(crate) fn time_limit(&self) -> Interrupt {
        let stop = self.stop.subscribe();
        Interrupt::new(self.team.settings.duration(LAND_TIMEOUT), move || {
            stop.borrow().is_some()
        })
    }

    pub(crate) fn add_job(&self, mark: &Mark) {
        self.jobs.lock().insert(mark.clone());
    }

    pub(crate) fn remove_job(&self, mark: &Mark) {
        self.jobs.lock().remove(mark);
        if !self.has_jobs() {
            self.changed.notify_one();
        }
    }

    pub(crate) fn has_job(&self, mark: &Mark) -> bool {
        self.jobs.lock().contains(mark)
    }

    pub(crate) fn has_jobs(&self) -> bool {
        !self.jobs.lock().is_empty()
    }

    pub(crate) fn add_effort(&self, mark: &Mark, effort: Effort) {
        self.efforts.lock().entry(mark.clone()).or_default().add(effort);
    }

    pub(crate) fn is_over_budget(&self) -> bool {
        let spent = self.team.cost.lock().dollars.unwrap_or_default();
        self.team.options.limits.cost.is_some_and(|budget| spent >= budget)
    }

    pub(crate) async fn open_seat_session(&self, name: &str) -> Result<CoordinationClient> {
        let builder = CoordinationClient::session(name)
            .role(SEAT_ROLE)
            .dir(&self.team.settings.cwd);
        let client = builder.on(self.connection.clone()).await?;
        self.sessions.lock().push(client.clone());
        self.changed.notify_one();
        Ok(client)
    }

    /// Opens a session for the runner itself. The caller closes it soon, because it's listed as an agent.
    pub(crate) async fn open_own_session(&self) -> Result<CoordinationClient> {
        let builder = CoordinationClient::session("team")
            .role("command")
            .dir(&self.team.settings.cwd);
        Ok(builder.on(self.connection.clone()).await?)
    }

    /// Returns a seat's session, for a request that isn't about any seat.
    pub(crate) fn borrow_session(&self) -> Option<CoordinationClient> {
        self.sessions.lock().iter().rfind(|client| !client.is_lost()).cloned()
    }

    pub(crate) async fn close_sessions(&self) {
        let sessions = std::mem::take(&mut *self.sessions.lock());
        for client in sessions {
            // It ends with this process in any case.
            drop(client.close().await);
        }
    }

    pub(crate) async fn find_task(&self, key: &str) -> Result<Task> {
        let store = self.connection.store().await?;
        Ok(store.tasks().find(&IdPrefix::parse("task", key)?).await?)
    }

    pub(crate) async fn show_task(&self, key: &str) -> Result<TaskDetail> {
        let store = self.connection.store().await?;
        Ok(store.tasks().show(&IdPrefix::parse("task", key)?).await?)
    }

    /// Lists the run's tasks that have one of these statuses, or else all of them.
    pub(crate) async fn list_tasks(&self, statuses: &[TaskStatus]) -> Result<Vec<Task>> {
        let store = self.connection.store().await?;
        list_tasks(&store, &[self.baseline.record.claim_tag()], statuses).await
    }

    /// Reads a task, if one of our seats has it. It can be cancelled, reassigned or deleted at any time.
    pub(crate) async fn find_claim(&self, key: &str) -> Result<Option<(Actor, Token, Task)>> {
        let task = match self.find_task(key).await {
            Err(error) if error.is_not_found() => return Ok(None),
            task => task?,
        };
        let is_ours = |id: &Id| self.sessions.lock().iter().any(|client| client.session_id() == id);

        Ok(match (task.session.clone(), task.token) {
            (Some(session), Some(token)) if is_ours(&session) => Some((Actor::Session(session), token, task)),
            _ => None,
        })
    }

    /// Completes a task that doesn't go through the merge queue.
    pub(crate) async fn complete(&self, key: &str, result: Value) -> Result<()> {
        if let Some((actor, token, task)) = self.find_claim(key).await? {
            let request = CompleteTask::new(task.key, task.record.id, token, Some(result.to_string()));
            self.connection.run(&actor, request).await?;
        }
        Ok(())
    }

    /// Completes a task if its trailer is on the target, and returns whether it is.
    pub(crate) async fn complete_if_landed(&self, task: &TaskName, mark: &Mark, target: &CommitId) -> Result<bool> {
        let Some(commit) = self.find_landing(mark, target)? else {
            return Ok(false);
        };
        self.complete(&task.id, json!({"commit": commit})).await?;

        let reason = format!("it has already landed, as {}", commit.short());
        let task = task.clone();
        self.report(Event::Unchanged { task, reason });
        Ok(true)
    }

    /// Gives up a claim. Otherwise the task would be stuck with its seat, so this outlasts an outage of the backend.
    pub(crate) async fn release(&self, task: &TaskName, release: Release) {
        while let Err(error) = self.try_release(task, &release).await {
            tracing::info!("could not give up task {}: {error}", task.id);
            tokio::select! {
                () = self.stopped() => return,
                () = tokio::time::sleep(RETRY_DELAY) => {}
            }
        }
    }

    async fn try_release(&self, name: &TaskName, release: &Release) -> Result<()> {
        let Some((actor, token, task)) = self.find_claim(&name.id).await? else {
            return Ok(());
        };
        let key = task.key.clone();

        match release {
            Release::Requeue => drop(self.connection.run(&actor, ReleaseTask { key, token }).await?),
            Release::Snooze(delay, reason, task_reason) => {
                let delay = millis(*delay);
                let reason = Some(to_note(&redact_error(reason)));
                let request = SnoozeTask {
                    key,
                    token,
                    delay,
                    reason,
                    task_reason: task_reason.clone(),
                };
                self.connection.run(&actor, request).await?;
            }
            Release::Retry(reason) | Release::Fail(reason) => {
                let reason = to_note(&redact_error(reason));
                let agent = task.name.as_deref().unwrap_or_default();
                let audit = audit::Entry::dead_letter(agent, &key, &task.title).encode()?;
                // A task that has used all its attempts isn't retried anyway. Allowing it makes the queue mark it
                // as dead rather than failed.
                let may_retry = matches!(release, Release::Retry(_)) || task.attempt >= task.max_attempts;
                let request = FailTask::new(key, token, reason.clone(), may_retry, audit);

                let is_final = self.connection.run(&actor, request).await?.status.is_final();
                let task = name.clone();
                self.report(Event::Failed { task, reason, is_final });
                if is_final {
                    self.save_outcomes().await;
                }
            }
        }
        Ok(())
    }
}

pub(crate) async fn pause_after(error: &TeamError) {
    tracing::info!("trying again in a moment: {error}");
    tokio::time::sleep(RETRY_DELAY).await;
}
