//! Holds a task's claim while its submission is open, and then completes the task or gives it back.
//!
//! The claim is delegated to a session of its own. That session isn't below the agent's, so the agent may leave. It
//! isn't tied to the worker's process either, so a killed worker doesn't let another agent redo the work. Instead, the
//! session stops making progress, which puts it in the inbox, and expires a day later. A team's tasks are the exception:
//! other machines are waiting for those, and a trailer keeps them from landing twice.

use std::time::Duration;

use agentcoord::backend::Connection;
use agentcoord::core::agent::{Deregister, Heartbeat, Register, SessionKind};
use agentcoord::core::ids::Id;
use agentcoord::core::limits;
use agentcoord::core::op::Actor;
use agentcoord::core::task::facts::landing::write_landing_note;
use agentcoord::core::task::{CompleteTask, DelegateTask, FailTask, SnoozeTask, Task, TaskReason, TaskStatus};
use agentcoord::internal::redact_error;
use agentcoord::monitoring::task_state::MERGE_QUEUE_AGENT;
use agentcoord::task::OutcomeKind;
use agentcoord::{CoordinationClient, Error, audit};
use agentcoord_git::CommitId;
use agentcoord_util::escape::excerpt;
use serde_json::json;
use tokio::task::JoinSet;

use crate::context::LandContext;
use crate::error::{LandError, Result};
use crate::report::describe_outcome;
use crate::submission::{Claim, State, Submission};

/// The role of the sessions that commands open for themselves.
const ROLE: &str = "command";
/// How long a task stays claimed after its worker was killed, in milliseconds.
const HOLDER_TTL: u64 = 24 * 3_600_000;
const TEAM_HOLDER_TTL: u64 = 45_000;
const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(10);
/// How long a task waits for its next try if the target or the reviewer was broken and nobody is there to repair it, in
/// milliseconds.
const BROKEN_TARGET_DELAY: u64 = 5 * 60_000;

/// Looks after the task of one submission.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Custody<'a> {
    pub(crate) context: LandContext<'a>,
    pub(crate) submission: &'a Submission,
}

impl Custody<'_> {
    /// Opens the session that will hold a task. Returns `None` if the task isn't claimed.
    pub(crate) async fn open_holder(self, task: &Task, is_from_worker: bool) -> Result<Option<Claim>> {
        let Some((agent_session, token)) = task.session.clone().zip(task.token) else {
            return Ok(None);
        };

        let register = Register {
            agent: Id::random(),
            session: Id::random(),
            name: MERGE_QUEUE_AGENT.to_owned(),
            key: String::new(),
            role: ROLE.to_owned(),
            working_on: None,
            capabilities: Vec::new(),
            host: agentcoord::internal::machine_name(),
            process: None,
            kind: SessionKind::Shell,
            ttl: if self.context.team.is_some() {
                TEAM_HOLDER_TTL
            } else {
                HOLDER_TTL
            },
            parent: None,
            resume: false,
            metadata: None,
            is_generated: false,
            former_name: None,
        };
        let holder = self.context.connection().await?.run(&Actor::System, register).await?;

        Ok(Some(Claim {
            key: task.key.clone(),
            title: task.title.clone(),
            token,
            agent_session,
            is_from_worker,
            holder: holder.session,
            holder_name: holder.name,
        }))
    }

    /// Moves the claim from the agent to the holder, where it has no deadline.
    pub(crate) async fn take(self, claim: &Claim) -> Result<()> {
        let Submission { branch, target, .. } = self.submission;
        let request = DelegateTask {
            key: claim.key.clone(),
            token: claim.token,
            to: claim.holder.clone(),
            lease: None,
            note: Some(write_landing_note(branch, &target.branch)),
            task_reason: TaskReason::Landing,
        };

        let agent = Actor::Session(claim.agent_session.clone());
        self.context.connection().await?.run(&agent, request).await?;
        Ok(())
    }

    /// Opens the worker's session, which doesn't depend on the agent's.
    pub(crate) async fn open_session(self) -> Result<CoordinationClient> {
        let connection = self.context.invocation.long_lived_connection().await?;
        let builder = match &self.submission.claim {
            // Being below the holder only makes the two appear as one agent.
            Some(claim) if self.find_held(claim).await?.is_some() => {
                CoordinationClient::session(&claim.holder_name).parent(claim.holder.clone().into())
            }
            _ => CoordinationClient::session(MERGE_QUEUE_AGENT),
        };

        let builder = builder.role(ROLE).dir(&self.context.settings().cwd);
        Ok(builder.on(connection.clone()).await?)
    }

    /// Shows that the landing is making progress, and resolves if its task is cancelled.
    pub(crate) async fn wait_for_cancellation(self, client: &CoordinationClient) {
        let Some(claim) = &self.submission.claim else {
            return std::future::pending().await;
        };

        // In a task of its own, this continues while git blocks the worker's thread.
        let mut heartbeat = JoinSet::new();
        heartbeat.spawn(keep_alive(client.connection().clone(), claim.clone()));

        match client.wait_task(&claim.key).await {
            Ok(outcome) if matches!(outcome.kind, OutcomeKind::Cancelled { .. }) => return,
            Ok(_) => {}
            // Watching only serves to stop the check early. A cancelled task still can't land, because `is_cancelled`
            // is asked again just before the target moves.
            Err(error) => tracing::info!("no longer watching whether {} is cancelled: {error}", claim.key),
        }

        // The heartbeat has to continue for as long as the landing does.
        std::future::pending::<()>().await;
    }

    /// Returns whether the task has been cancelled.
    pub(crate) async fn is_cancelled(self) -> Result<bool> {
        let Some(claim) = &self.submission.claim else {
            return Ok(false);
        };
        let task = self.context.find_task(&claim.key).await?;
        Ok(task.is_some_and(|task| task.status == TaskStatus::Cancelled))
    }

    /// Completes the task, unless someone else has it by now, and returns its short ID.
    pub(crate) async fn complete(self, key: &str, commit: &CommitId) -> Result<String> {
        let task = self.context.find_task(key).await?;
        let task = task.ok_or_else(|| LandError::UnknownTask(key.to_owned()))?;
        // An earlier worker may have been killed right after completing it.
        if task.status == TaskStatus::Completed {
            return Ok(task.key);
        }

        // The claim is usually the holder's, but the agent has it after a failure or an interrupted `land`.
        let is_same_claim = match &self.submission.claim {
            Some(claim) => task.token == Some(claim.token),
            None => task.name == self.submission.agent,
        };
        let (session, token) = match (task.session.clone(), task.token) {
            (Some(session), Some(token)) if is_same_claim => (session, token),
            _ => return Err(LandError::NotClaimed(Box::new(task))),
        };

        // Only a team's submissions have a summary. The team also reads `onto`, the commit that the work landed on top
        // of, which tells it where the task's own commits begin.
        let mut result = json!({"commit": commit});
        if let Some(summary) = &self.submission.options.summary {
            result["summary"] = summary.as_str().into();
            result["onto"] = json!(self.submission.landed_on);
        }
        let request = CompleteTask::new(task.key.clone(), task.record.id, token, Some(result.to_string()));
        let connection = self.context.connection().await?;
        connection.run(&Actor::Session(session), request).await?;
        Ok(task.key)
    }

    /// Passes the claim back if the holder has it, and returns a sentence that says where the task is.
    pub(crate) async fn give_back(self, claim: &Claim) -> Result<Option<String>> {
        let Some(task) = self.find_held(claim).await? else {
            return Ok(None);
        };
        let label = claim.label();
        let reason = excerpt(&describe_outcome(self.submission));

        // A task worker counts any task that comes back as a failed attempt, even if the branch wasn't to blame.
        // A team's runner decides for itself when to try again.
        let is_blameless = self.submission.is_blameless();
        let would_lose_attempt = is_blameless && claim.is_from_worker && self.context.team.is_none();
        if would_lose_attempt {
            self.snooze(claim, reason).await?;
        } else if self.return_to_agent(claim, &task, &reason).await? {
            return Ok(Some(format!("task {label} is yours again")));
        } else if is_blameless || matches!(self.submission.state, State::Replaced { .. }) {
            // The agent has left, but nothing says that its work was bad.
            self.snooze(claim, reason).await?;
        } else {
            self.fail_attempt(claim, &reason).await?;
        }

        Ok(Some(format!(
            "task {label} was given up; claim it before you fix the branch: `agentcoord tasks claim {}`",
            claim.key
        )))
    }

    /// Puts the task back in its queue for later, without using up an attempt.
    async fn snooze(self, claim: &Claim, reason: String) -> Result<()> {
        let request = SnoozeTask {
            key: claim.key.clone(),
            token: claim.token,
            delay: BROKEN_TARGET_DELAY,
            reason: Some(reason),
            task_reason: TaskReason::Plain,
        };

        let holder = Actor::Session(claim.holder.clone());
        self.context.connection().await?.run(&holder, request).await?;
        Ok(())
    }

    /// Fails the task's current attempt. The reason tells whoever gets the task next about the branch.
    async fn fail_attempt(self, claim: &Claim, reason: &str) -> Result<()> {
        let agent = self.submission.agent.as_deref().unwrap_or_default();
        let audit = audit::Entry::dead_letter(agent, &claim.key, &claim.title).encode()?;
        let should_retry = true;
        let request = FailTask::new(
            claim.key.clone(),
            claim.token,
            redact_error(reason),
            should_retry,
            audit,
        );

        let holder = Actor::Session(claim.holder.clone());
        self.context.connection().await?.run(&holder, request).await?;
        Ok(())
    }

    /// Ends the holder's session, unless it still has the task. Another agent would then redo it.
    pub(crate) async fn close_holder(self, claim: &Claim) -> Result<()> {
        if self.find_held(claim).await?.is_some() {
            return Ok(());
        }

        let holder = Actor::Session(claim.holder.clone());
        let connection = self.context.connection().await?;
        match connection.run(&holder, Deregister { reason: None }).await {
            // A stale session has already ended.
            Ok(_) | Err(Error::Stale { .. }) => Ok(()),
            Err(error) => Err(error.into()),
        }
    }

    /// Delegates the claim back to the agent. Returns false if the agent has left.
    async fn return_to_agent(self, claim: &Claim, task: &Task, reason: &str) -> Result<bool> {
        let connection = self.context.connection().await?;
        let agent = self.submission.agent.as_deref().unwrap_or_default();
        let default_lease = (!claim.is_from_worker).then_some(limits::SHELL_TASK_LEASE);

        // The agent may have come back with a new session.
        let newest_session = match connection.store().await?.agent(agent).await {
            Ok(identity) => Some(identity.session),
            Err(Error::NotFound { .. }) => None,
            Err(error) => return Err(error.into()),
        };
        for session in std::iter::once(claim.agent_session.clone()).chain(newest_session) {
            let request = DelegateTask {
                key: claim.key.clone(),
                token: claim.token,
                to: session,
                lease: task.lease.or(default_lease),
                note: Some(reason.to_owned()),
                task_reason: TaskReason::Plain,
            };
            match connection.run(&Actor::Session(claim.holder.clone()), request).await {
                Ok(_) => return Ok(true),
                Err(Error::Stale { .. }) => {}
                Err(error) => return Err(error.into()),
            }
        }
        Ok(false)
    }

    /// Reads the task if the holder still has it.
    async fn find_held(self, claim: &Claim) -> Result<Option<Task>> {
        let task = self.context.find_task(&claim.key).await?;
        Ok(task.filter(|task| claim.holds(task)))
    }
}

async fn keep_alive(connection: Connection, claim: Claim) -> ! {
    let holder = Actor::Session(claim.holder.clone());

    loop {
        tokio::time::sleep(HEARTBEAT_INTERVAL).await;
        if let Err(error) = connection.run(&holder, Heartbeat::with_progress()).await {
            tracing::info!("could not renew the claim on {}: {error}", claim.key);
        }
    }
}
