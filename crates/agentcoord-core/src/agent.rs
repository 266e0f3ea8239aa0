//! Requests, replies and queries for agents and their sessions.

mod handlers;
mod record;
mod runs;
mod workers;

use async_trait::async_trait;
pub use handlers::{
    HandlerPulse, HandlerReport, Heartbeat, HungTask, PulseRecord, WorkerActivity, WorkerPulse, WorkerReport,
};
pub use record::{AgentRecord, SessionRecord};
pub use runs::{EndedRun, RunEnding, TagRuns};
use serde::{Deserialize, Serialize};
pub(crate) use workers::WorkerRecord;
pub use workers::{ANY_TAG, LastWorker, LiveWorker, UnservedTasks, Vacancy, Workforce, can_claim};

use crate::error::{Error, Result};
use crate::ids::{Id, IdPrefix};
use crate::lock::LockPath;
use crate::op::Verb;
use crate::owner::Owner;
use crate::time::WallMs;
use crate::{check, limits};

/// The reason that every backend records for an expired process. `session_ends_without_heartbeat` holds them to it.
#[doc(hidden)]
pub const EXPIRY_REASON: &str = "no heartbeat";

/// What keeps a session alive.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum SessionKind {
    /// A process that sends heartbeats.
    Process,
    /// A shell agent, whose session lasts for a while after its last call.
    Shell,
}

/// Identifies a process within one boot of a machine. Equal values refer to the same process.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct ProcessIdentity {
    /// The process ID.
    pub pid: u32,
    /// The process's start time, in clock ticks since boot.
    pub started: u64,
    /// The machine's boot ID.
    pub boot_id: String,
    /// The inode of the PID namespace.
    pub pid_namespace: u64,
}

impl ProcessIdentity {
    /// Names the boot and the PID namespace. A process can only watch those that have the same scope.
    #[must_use]
    pub fn scope(&self) -> String {
        format!("{}/{}", self.boot_id, self.pid_namespace)
    }
}

/// Registers a new agent, or a new session for an existing one.
///
/// # Behavior
/// - `same_name_is_two_agents`: two processes with the same name get separate sessions and never share ownership.
/// - `shell_agent_resumes_its_session`: with `resume`, the same name and key map to the same session.
/// - `generated_name_stays_with_its_conversation`; `generated_name_is_reused_only_without_its_mail`.
/// - `reply_skips_a_later_holder_of_a_generated_name`.
/// - `numbered_name_finds_the_same_agent`.
/// - `returning_process_keeps_its_name`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Register {
    /// The ID to give the agent if it's new.
    pub agent: Id,
    /// The ID to give the session.
    pub session: Id,
    /// The configured name.
    pub name: String,
    /// Distinguishes shell agents with the same name. Empty for processes. See [`Register::resume`].
    pub key: String,
    /// The agent's role, such as "Engineer".
    pub role: String,
    /// What the agent is currently working on.
    pub working_on: Option<String>,
    /// The agent's capabilities, which are matched against each task's `requires`.
    pub capabilities: Vec<String>,
    /// The machine's name.
    pub host: String,
    /// The process that the session is bound to.
    pub process: Option<ProcessIdentity>,
    /// What keeps the session alive.
    pub kind: SessionKind,
    /// How long the session lasts after its last heartbeat, in milliseconds.
    pub ttl: u64,
    /// The session's parent owner, whose locks don't block it. If the session is registered under the name of the
    /// parent's agent, it acts for that agent. Otherwise, it gets an agent of its own.
    pub parent: Option<Owner>,
    /// What to do if an agent with this name and key already has a live session. Shell agents pass `true` to resume
    /// that session. Processes pass `false` to become a separate agent, named `name-2`, `name-3` and so on.
    pub resume: bool,
    /// Arbitrary metadata, as a JSON object.
    pub metadata: Option<String>,
    /// Whether the name was generated. Unrelated conversations can get the same name by chance, so a generated name
    /// never takes over an agent or inbox that belongs to a different [key](Register::key).
    #[serde(default)]
    pub is_generated: bool,
    /// The name that the caller went by in a session that has expired. It gets that name back if it's still free.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub former_name: Option<String>,
}

impl Verb for Register {
    const NAME: &'static str = "agent/register";
    type Reply = Registered;

    fn validate(&self) -> Result<()> {
        if let Some(former) = &self.former_name
            && *former != self.name
        {
            let prefix = format!("{}-", self.name);
            let invalid = || Error::invalid("former_name", former, "the configured name, with or without a suffix");
            check::name("former_name", former.strip_prefix(&prefix).ok_or_else(invalid)?)?;
        }

        check::name("name", &self.name)?;
        check::name("role", &self.role)?;
        check::text("key", &self.key, limits::KEY_BYTES)?;
        check::text_opt("working_on", self.working_on.as_deref(), limits::NOTE_BYTES)?;
        check::names("capabilities", &self.capabilities, limits::CAPABILITIES)?;
        check::text("host", &self.host, limits::TITLE_BYTES)?;
        if let Some(process) = &self.process {
            check::text("boot_id", &process.boot_id, limits::NAME_BYTES)?;
        }
        check::duration("ttl", Some(self.ttl))?;
        check::text_opt("metadata", self.metadata.as_deref(), limits::NOTE_BYTES)
    }
}

/// The outcome of a registration.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Registered {
    /// The agent's key (short ID).
    pub agent: String,
    /// The session.
    pub session: Id,
    /// The agent's name. This is the configured name, with a numeric suffix if that was taken.
    pub name: String,
    /// Whether an existing session was resumed.
    pub resumed: bool,
}

/// The outcome of a heartbeat.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Beat {
    /// Milliseconds until the session expires, unless another heartbeat arrives.
    pub ttl: u64,
}

/// Reports what the agent is currently doing. This counts as progress.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct UpdateAgent {
    /// The new free-form status.
    pub status: Option<String>,
    /// The new description of what it's working on.
    pub working_on: Option<String>,
    /// Declares a long-running job, so that the agent won't count as stuck for this many milliseconds. 0 clears it.
    pub busy_for: Option<u64>,
    /// How many of the agent's [news items](Identity::news) have been delivered.
    pub heard: Option<u64>,
}

impl Verb for UpdateAgent {
    const NAME: &'static str = "agent/update";
    type Reply = Beat;

    fn validate(&self) -> Result<()> {
        check::text_opt("status", self.status.as_deref(), limits::NOTE_BYTES)?;
        check::text_opt("working_on", self.working_on.as_deref(), limits::NOTE_BYTES)?;
        check::range("busy_for", self.busy_for.unwrap_or(0), 0, limits::DURATION)
    }
}

/// Ends the caller's session, releasing its locks, requeuing its tasks and cancelling its waits.
///
/// # Behavior
/// - `deregister_frees_locks_and_tasks`: locks go to their waiters, and tasks return to the front of their queue.
/// - `late_writes_of_an_ended_session_are_stale`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Deregister {
    /// The reason to record in the log. A worker only gives one if it has crashed, and then leaves a [`Vacancy`].
    pub reason: Option<String>,
}

impl Verb for Deregister {
    const NAME: &'static str = "agent/deregister";
    type Reply = Deregistered;

    fn validate(&self) -> Result<()> {
        check::text_opt("reason", self.reason.as_deref(), limits::NOTE_BYTES)
    }
}

/// The outcome of a deregistration.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Deregistered {
    /// The number of holdings released in this transaction. Later ones release the rest.
    pub settled: u64,
}

/// Forcibly ends sessions, releasing their locks and requeuing their tasks. Any further writes from those sessions are
/// rejected.
///
/// This has the same effect as an expired TTL. People use it on hung agents, and AgentCoord uses it on sessions whose
/// process has exited. The same transaction writes an audit entry with the actor and the reason.
///
/// # Behavior
/// - `eviction_ends_every_session_of_an_agent`; `evicting_a_session_spares_the_others`.
/// - `a_task_survives_evictions_of_its_workers`, because an eviction by a person doesn't count as a crash.
/// - `agents_never_evict`: only people can, and AgentCoord itself when a process has exited.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct EvictAgent {
    /// A single session to evict. The agent's other sessions aren't affected.
    pub session: Option<Id>,
    /// An agent to evict, as the user typed it. This ends all of its live sessions and their descendants.
    pub agent: Option<String>,
    /// The reason, which is logged and shown to the evicted agent.
    pub reason: String,
    /// The audit entry, as the client encoded it.
    pub audit: String,
}

impl Verb for EvictAgent {
    const NAME: &'static str = "agent/evict";
    type Reply = Evicted;

    fn validate(&self) -> Result<()> {
        match (&self.session, &self.agent) {
            (Some(_), None) => {}
            (None, Some(agent)) => IdPrefix::parse("agent", agent).map(drop)?,
            _ => {
                return Err(Error::invalid(
                    "agent",
                    "both or neither",
                    "either a session or an agent",
                ));
            }
        }

        if self.reason.trim().is_empty() {
            return Err(Error::invalid("reason", "", "a reason for the eviction"));
        }
        check::text("reason", &self.reason, limits::NOTE_BYTES)?;
        check::text("audit", &self.audit, limits::BLOB_BYTES)
    }
}

/// The outcome of an eviction.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Evicted {
    /// The agent's key (short ID).
    pub agent: String,
    /// The number of sessions that were ended.
    pub sessions: u64,
    /// The number of holdings released in this transaction. Later ones release the rest.
    pub settled: u64,
}

/// Temporarily stops reporting an agent as stuck. Only people can do this.
///
/// # Behavior
/// - `snoozed_agent_is_not_stuck`.
/// - `agent_cannot_shorten_its_snooze`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LeaveAgent {
    /// The agent's ID, as the user typed it.
    pub agent: String,
    /// How long to snooze it, in milliseconds from now.
    pub time: u64,
}

impl Verb for LeaveAgent {
    const NAME: &'static str = "agent/leave";
    type Reply = Beat;

    fn validate(&self) -> Result<()> {
        IdPrefix::parse("agent", &self.agent)?;
        check::range("time", self.time, 1, limits::DURATION)
    }
}

/// Processes deadlines that have passed, such as session timeouts, lease expirations and wait timeouts.
///
/// # Behavior
/// - `session_ends_without_heartbeat`
/// - `sessions_survive_a_backend_outage`: after a period with no transactions, a session gets another half of its TTL
///   before it expires.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Tick {
    /// The maximum number of items to process, from 1 to 64.
    pub most: u64,
}

impl Verb for Tick {
    const NAME: &'static str = "agent/tick";
    type Reply = Ticked;

    fn validate(&self) -> Result<()> {
        check::range("most", self.most, 1, limits::WORK_PER_STEP as u64)
    }
}

/// The outcome of a tick.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ticked {
    /// The number of items processed.
    pub settled: u64,
    /// Milliseconds until the next item is due, or `None` if nothing is scheduled.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next_in: Option<u64>,
}

/// The derived state of an agent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum AgentState {
    /// The agent is making progress, and holds or is working on something.
    Active,
    /// The agent is alive but holds nothing.
    Idle,
    /// The agent is waiting for a lock, an approval or a task.
    Waiting,
    /// The agent has declared a long-running job.
    Busy,
    /// The agent is alive and holds something, but hasn't made progress within the stuck threshold.
    Stuck,
    /// The agent's heartbeats have stopped.
    Silent,
    /// The agent's session has ended.
    Gone,
}

/// An agent and its newest session.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Agent {
    /// The agent's ID.
    pub id: Id,
    /// Its short ID.
    pub key: String,
    /// Its name.
    pub name: String,
    /// Its role.
    pub role: String,
    /// Its free-form status.
    pub status: Option<String>,
    /// Its derived state.
    pub state: AgentState,
    /// What it says it's working on.
    pub working_on: Option<String>,
    /// Our best guess at what it's doing: the title of its newest task, falling back to `working_on` and then to the
    /// reason for its newest lock.
    pub doing: Option<String>,
    /// Its capabilities.
    pub capabilities: Vec<String>,
    /// Its newest session.
    pub session: Id,
    /// What keeps that session alive.
    pub kind: SessionKind,
    /// The machine's name.
    pub host: String,
    /// The process.
    pub process: Option<ProcessIdentity>,
    /// Arbitrary metadata. See [`Register::metadata`].
    pub metadata: Option<String>,
    /// Milliseconds since its last heartbeat.
    pub heartbeat_age: u64,
    /// Milliseconds since it last made progress. A worker is judged by its quietest handler.
    pub progress_age: u64,
    /// The time of its last heartbeat.
    pub last_heartbeat: WallMs,
    /// When it last made progress.
    pub last_progress: WallMs,
    /// Milliseconds remaining in its declared long-running job.
    pub busy_for: Option<u64>,
    /// When the session began.
    pub started_at: WallMs,
    /// When and why the session ended.
    pub ended: Option<(WallMs, String)>,
    /// The paths locked by the agent's sessions, newest lock first.
    pub locks: Vec<LockPath>,
    /// The number of tasks claimed by the agent's sessions.
    pub tasks: usize,
    /// A description of what it's waiting for.
    pub waiting_for: Option<String>,
}

/// An agent's identity, without its locks, tasks or activity.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Identity {
    /// Its short ID.
    pub key: String,
    /// Its name.
    pub name: String,
    /// The conversation or process group it belongs to, or empty if that's unknown. See [`Register::key`].
    pub host_key: String,
    /// Its newest session.
    pub session: Id,
    /// Its role.
    pub role: String,
    /// Its capabilities.
    pub capabilities: Vec<String>,
    /// Whether that session is alive.
    pub is_live: bool,
    /// The time of its last heartbeat, or when the session ended.
    pub last_seen: WallMs,
    /// Why that session ended.
    pub ended_because: Option<String>,
    /// Notices of what a shell agent has lost since its last call, oldest first.
    pub news: Vec<String>,
}

/// Why an agent appears to be hung.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Suspicion {
    /// It has stopped sending heartbeats.
    Silent,
    /// It holds something but isn't making progress.
    Stuck,
}

/// An agent that appears to be hung, and the evidence.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Suspect {
    /// The agent.
    pub agent: Agent,
    /// Whether it's silent or stuck.
    pub verdict: Suspicion,
    /// A short, human-readable summary of the evidence.
    pub evidence: String,
}

/// A process whose session expired because its heartbeats stopped.
#[doc(hidden)]
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ExpiredSession {
    /// The agent as it was in that session, and the evidence.
    pub suspect: Suspect,
    /// Whether its name has passed to another session since.
    pub is_replaced: bool,
    /// Whether its name still stands for this session. A command that acts for another agent only borrows the name.
    pub has_name: bool,
}

impl Suspect {
    /// Returns a suspect if the agent has gone `threshold` milliseconds without a heartbeat or without progress.
    #[must_use]
    #[doc(hidden)]
    pub fn detect(agent: &Agent, threshold: u64) -> Option<Self> {
        let suspect = |verdict, evidence| Self {
            agent: agent.clone(),
            verdict,
            evidence,
        };

        // Whatever it held has been released. It may also just have closed while the agents were being listed.
        if agent.ended.is_some() {
            return None;
        }

        let is_silent =
            matches!(agent.state, AgentState::Silent | AgentState::Gone) || agent.heartbeat_age >= threshold;
        if agent.kind == SessionKind::Process && is_silent {
            let evidence = format!("no heartbeat for {} s", agent.heartbeat_age / 1_000);
            return Some(suspect(Suspicion::Silent, evidence));
        }

        if !agent.is_expected_to_progress() || agent.progress_age < threshold {
            return None;
        }

        let evidence = format!("no progress for {} s", agent.progress_age / 1_000);
        Some(suspect(Suspicion::Stuck, evidence))
    }
}

impl Agent {
    /// Returns whether the agent holds something, and is neither waiting nor busy.
    fn is_expected_to_progress(&self) -> bool {
        matches!(self.state, AgentState::Active | AgentState::Stuck)
    }

    /// Reevaluates whether the agent is stuck, using a custom threshold in milliseconds. By default, [`Agent::state`]
    /// is based on [`limits::HUNG_THRESHOLD`].
    #[must_use]
    pub fn stuck_after(mut self, threshold: u64) -> Self {
        if self.is_expected_to_progress() {
            self.state = if self.progress_age >= threshold {
                AgentState::Stuck
            } else {
                AgentState::Active
            };
        }
        self
    }
}

/// Read access to the agent registry.
#[async_trait]
pub trait AgentRegistry: Send + Sync {
    /// Returns the live agents, sorted by name. If `all` is set, also returns those without a live session.
    async fn list(&self, all: bool) -> Result<Vec<Agent>>;

    /// Looks up an agent by its exact name, its ID or a unique ID prefix.
    async fn find(&self, who: &str) -> Result<Agent>;

    /// Returns the agents that have gone `threshold` milliseconds without a heartbeat or without progress.
    ///
    /// # Behavior
    /// - `hung_agents_are_silent_or_stuck`; `waiting_and_busy_are_never_stuck`.
    /// - `waiting_for_another_task_is_no_excuse`.
    async fn hung(&self, threshold: u64) -> Result<Vec<Suspect>>;
}
