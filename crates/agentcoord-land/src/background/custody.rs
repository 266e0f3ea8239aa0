//! Holds a task's claim while its branch lands, and tells people if the branch doesn't.
//!
//! The claim is delegated to a session of its own. That session isn't below the agent's, so the agent may leave. It
//! isn't tied to the worker's process either, so a killed worker doesn't let another agent redo the work. Instead, the
//! session stops making progress, which puts it in the inbox, and expires a day later.

use std::convert::Infallible;
use std::time::Duration;

use agentcoord::attention::report_failed_landing;
use agentcoord::core::agent::{Deregister, Heartbeat, Register, SessionKind};
use agentcoord::core::board::{ThreadStatus, UpdateThread};
use agentcoord::core::ids::{Id, IdPrefix};
use agentcoord::core::limits;
use agentcoord::core::op::Actor;
use agentcoord::core::store::Backend;
use agentcoord::core::task::{CompleteTask, DelegateTask, FailTask, Task, TaskStatus};
use agentcoord::escape::excerpt;
use agentcoord::{Connection, CoordinationClient, Error, SessionBuilder, audit};
use agentcoord_git::CommitId;
use serde_json::json;

use super::report::describe_failure;
use crate::error::Result;
use crate::queue::{Entry, Handoff, HeldTask, Outcome, Queue};

const AGENT_NAME: &str = "merge-queue";
/// The role of the sessions that commands open for themselves.
const ROLE: &str = "command";
/// How long a task stays claimed after its worker was killed, in milliseconds.
const HOLDER_TTL: u64 = 24 * 3_600_000;
const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(20);

/// Looks after the task of one landing.
#[derive(Clone, Copy, Debug)]
pub struct Custody<'a> {
    /// The workspace.
    pub connection: &'a Connection,
    /// The merge queue.
    pub queue: &'a Queue,
    /// The landing.
    pub entry: &'a Entry,
}

impl Custody<'_> {
    /// Whether `name` is one of the names under which the merge queue works: `merge-queue`, `merge-queue-2` and so on.
    #[must_use]
    pub fn is_holder_name(name: &str) -> bool {
        let is_number = |suffix: &str| suffix.strip_prefix('-').is_some_and(|rest| rest.parse::<u32>().is_ok());
        name.strip_prefix(AGENT_NAME)
            .is_some_and(|suffix| suffix.is_empty() || is_number(suffix))
    }

    /// Opens the session that will hold a task. Returns `None` if the task isn't claimed.
    pub async fn open_holder(self, task: &Task) -> Result<Option<HeldTask>> {
        let Some((agent_session, token)) = task.session.clone().zip(task.token) else {
            return Ok(None);
        };

        let register = Register {
            agent: Id::random(),
            session: Id::random(),
            name: AGENT_NAME.to_owned(),
            key: String::new(),
            role: ROLE.to_owned(),
            working_on: None,
            capabilities: Vec::new(),
            host: agentcoord::machine_name(),
            process: None,
            kind: SessionKind::Shell,
            ttl: HOLDER_TTL,
            parent: None,
            resume: false,
            metadata: None,
        };
        let holder = self.connection.run(&Actor::System, register).await?;

        Ok(Some(HeldTask {
            key: task.key.clone(),
            title: task.title.clone(),
            token,
            agent_session,
            holder: holder.session,
            holder_name: holder.name,
        }))
    }

    /// Moves the claim from the agent to the holder, where it has no deadline.
    pub async fn take(self, held: &HeldTask) -> Result<()> {
        let Entry { branch, target, .. } = self.entry;
        let request = DelegateTask {
            key: held.key.clone(),
            token: held.token,
            to: held.holder.clone(),
            lease: None,
            note: Some(format!("{branch} is in the merge queue for {}", target.branch)),
        };

        let agent = Actor::Session(held.agent_session.clone());
        self.connection.run(&agent, request).await?;
        Ok(())
    }

    /// Prepares the worker's session, which doesn't depend on the agent's.
    pub async fn prepare_session(self, handoff: &Handoff) -> Result<SessionBuilder> {
        let builder = match &handoff.task {
            // Being below the holder only makes the two appear as one agent.
            Some(held) if self.find_held(held).await?.is_some() => {
                CoordinationClient::session(&held.holder_name).parent(held.holder.clone().into())
            }
            _ => CoordinationClient::session(AGENT_NAME),
        };
        Ok(builder.role(ROLE))
    }

    /// Shows that the landing is making progress, until this future is dropped.
    pub async fn keep_alive(self, held: &HeldTask) -> Infallible {
        let holder = Actor::Session(held.holder.clone());

        loop {
            tokio::time::sleep(HEARTBEAT_INTERVAL).await;
            if let Err(error) = self.connection.run(&holder, Heartbeat { progress: true }).await {
                tracing::info!("could not renew the claim on {}: {error}", held.key);
            }
        }
    }

    /// Completes the task. Returns false if it's neither ours nor completed, as after a person has reassigned it.
    pub async fn complete(self, held: &HeldTask, commit: &CommitId) -> Result<bool> {
        let task = self.read_task(held).await?;
        if task.session.as_ref() != Some(&held.holder) {
            // An earlier worker may have been killed right after completing it.
            return Ok(task.status == TaskStatus::Completed);
        }

        let result = json!({"commit": commit}).to_string();
        let request = CompleteTask::new(task.key, task.record.id, held.token, Some(result));
        self.connection
            .run(&Actor::Session(held.holder.clone()), request)
            .await?;
        Ok(true)
    }

    /// Passes the claim back after a failure, and returns a sentence that says where the task is.
    ///
    /// If the agent has left, the attempt fails, so that whoever gets the task next learns of the branch.
    pub async fn give_back(self, held: &HeldTask, outcome: &Outcome) -> Result<String> {
        let label = format!("task {}", held.label());
        let Some(task) = self.find_held(held).await? else {
            return Ok(format!("the merge queue no longer held {label}"));
        };
        let holder = Actor::Session(held.holder.clone());
        let reason = describe_failure(self.entry, Some(outcome));
        let agent = self.entry.agent.as_deref().unwrap_or_default();

        // The agent may have come back with a new session.
        let newest_session = match self.connection.store().await?.agent(agent).await {
            Ok(identity) => Some(identity.session),
            Err(Error::NotFound { .. }) => None,
            Err(error) => return Err(error.into()),
        };
        for session in std::iter::once(held.agent_session.clone()).chain(newest_session) {
            let request = DelegateTask {
                key: held.key.clone(),
                token: held.token,
                to: session,
                lease: Some(task.lease.unwrap_or(limits::SHELL_TASK_LEASE)),
                note: Some(excerpt(&reason)),
            };
            match self.connection.run(&holder, request).await {
                Ok(_) => return Ok(format!("{label} is yours again")),
                Err(Error::Stale { .. }) => {}
                Err(error) => return Err(error.into()),
            }
        }

        let reason = excerpt(&reason);
        let audit = audit::Entry::dead_letter(agent, &held.key, &held.title, &reason).encode()?;
        let request = FailTask::new(held.key.clone(), held.token, reason, true, audit);
        self.connection.run(&holder, request).await?;
        Ok(format!(
            "you had left, so {label} was given up; claim it before you fix the branch: `agentcoord tasks claim {}`",
            held.key
        ))
    }

    /// Ends the holder's session, unless it still has the task. Another agent would then redo it.
    pub async fn close_holder(self, held: &HeldTask) -> Result<()> {
        if self.find_held(held).await?.is_some() {
            return Ok(());
        }
        let holder = Actor::Session(held.holder.clone());

        match self.connection.run(&holder, Deregister { reason: None }).await {
            // A stale session has already ended.
            Ok(_) | Err(Error::Stale { .. }) => Ok(()),
            Err(error) => Err(error.into()),
        }
    }

    /// Leaves a message about a failure, which people see in their inbox if the agent stops before fixing it.
    pub async fn report_failure(self, handoff: &Handoff, outcome: &Outcome) -> Result<()> {
        let Entry { branch, root, .. } = self.entry;
        let Some(agent) = &handoff.agent else {
            return Ok(());
        };

        let failure = describe_failure(self.entry, Some(outcome));
        let task = handoff.task.as_ref();
        let task = task.map(|task| format!(" It's for task {}.", task.label()));
        let text = format!(
            "{failure}. {agent} has stopped without fixing it.{} To land it, fix {branch} in {} and run \
             `agentcoord land`.",
            task.unwrap_or_default(),
            root.display()
        );
        let thread = report_failed_landing(agent, "Failed landing".to_owned(), text);
        let posted = self.connection.run(&Actor::System, thread).await?;

        self.queue.update_handoffs(|handoffs| {
            if let Some(stored) = handoffs.iter_mut().find(|stored| stored.id == handoff.id) {
                stored.thread = Some(posted.thread);
            }
        })
    }

    /// Resolves the messages about the earlier failures that this entry makes up for.
    pub async fn withdraw_reports(self) -> Result<()> {
        let task = self.entry.options.task.as_deref();
        let is_replaced = |handoff: &Handoff| {
            let is_same_task = handoff
                .task_key()
                .zip(task)
                .is_some_and(|(key, task)| key.starts_with(task));
            handoff.carrier == self.entry.id || is_same_task
        };

        let mut handoffs = self.queue.handoffs()?;
        handoffs.retain(is_replaced);
        for thread in handoffs.into_iter().filter_map(|handoff| handoff.thread) {
            let request = UpdateThread::to(thread, ThreadStatus::Resolved);
            match self.connection.run(&Actor::System, request).await {
                // A thread that has been pruned is out of the inbox too.
                Ok(_) | Err(Error::NotFound { .. }) => {}
                Err(error) => return Err(error.into()),
            }
        }
        Ok(())
    }

    /// Reads the task if the holder still has it.
    async fn find_held(self, held: &HeldTask) -> Result<Option<Task>> {
        let tasks = self.connection.store().await?.tasks().of_session(&held.holder).await?;
        Ok(tasks.into_iter().find(|task| task.key == held.key))
    }

    async fn read_task(self, held: &HeldTask) -> Result<Task> {
        let id = IdPrefix::parse("id", &held.key)?;
        Ok(self.connection.store().await?.tasks().find(&id).await?)
    }
}
