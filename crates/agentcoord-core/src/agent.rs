//! Agents and their sessions: requests, outcomes, and reads.

mod record;

use async_trait::async_trait;
pub use record::{AgentRecord, PulseRecord, SessionRecord};
use serde::{Deserialize, Serialize};

use crate::error::{Error, Result};
use crate::ids::{Id, IdPrefix};
use crate::lock::LockPath;
use crate::op::Verb;
use crate::owner::Owner;
use crate::time::WallMs;
use crate::{check, limits};

/// What a session's life is bound to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum SessionKind {
    /// A process that sends heartbeats.
    Process,
    /// A shell agent. It lives for a time after its last call.
    Shell,
}

/// A process, as the kernel of one boot knows it. Two values that are equal in all parts are the same process.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProcessIdentity {
    /// Process id.
    pub pid: u32,
    /// Start time of the process in clock ticks since boot.
    pub started: u64,
    /// Boot id of the machine.
    pub boot_id: String,
    /// Inode of the pid namespace.
    pub pid_namespace: u64,
}

/// Registers an agent, or a new session of a known one.
///
/// # Behavior
/// - `same_name_is_two_agents`: two processes of one name are two sessions and never share ownership.
/// - `shell_agent_continues_its_session`: with `resume` the same name and key are the same session.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Register {
    /// Id for the agent if it is new.
    pub agent: Id,
    /// Id for the session.
    pub session: Id,
    /// The configured name.
    pub name: String,
    /// Distinguishes shell agents of the same name; empty for processes. See [`Register::resume`].
    pub key: String,
    /// What it does, as in "Engineer".
    pub role: String,
    /// What it works on now.
    pub working_on: Option<String>,
    /// What it can do; matched against `requires` of tasks.
    pub capabilities: Vec<String>,
    /// The machine's name.
    pub host: String,
    /// The process that the session is bound to.
    pub process: Option<ProcessIdentity>,
    /// What the session's life is bound to.
    pub kind: SessionKind,
    /// Time to live after the last sign of life, in milliseconds.
    pub ttl: u64,
    /// The owner below which the session begins. The locks of this owner do not block the session. Under the name of
    /// the owner's agent the session acts for that agent, else for an agent of its own.
    pub parent: Option<Owner>,
    /// True: if an agent of this name and key has a live session, continue it (shell agents).
    /// False: it becomes an agent of its own under `name-2`, `name-3` ... (processes).
    pub resume: bool,
    /// Free-form facts, as a JSON object.
    pub metadata: Option<String>,
}

impl Verb for Register {
    const NAME: &'static str = "agent/register";
    type Reply = Registered;

    fn validate(&self) -> Result<()> {
        check::name("name", &self.name)?;
        check::name("role", &self.role)?;
        check::note("key", &self.key, limits::KEY_BYTES)?;
        check::note_opt("working_on", self.working_on.as_deref(), limits::NOTE_BYTES)?;
        check::names("capabilities", &self.capabilities, limits::CLAIM_TAGS)?;
        check::note("host", &self.host, limits::TITLE_BYTES)?;
        check::duration("ttl", Some(self.ttl))?;
        check::note_opt("metadata", self.metadata.as_deref(), limits::NOTE_BYTES)
    }
}

/// Registers an agent, or a new session of a known one, under a chosen or a generated name.
///
/// A plain [`Register`] is the same request for a chosen name.
///
/// # Behavior
/// - `generated_name_stays_with_its_conversation`
/// - `generated_name_is_reused_only_without_its_mail`
/// - `reply_skips_a_later_holder_of_a_generated_name`
/// - `numbered_name_finds_the_same_agent`
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct RegisterAgent {
    /// The agent and its session.
    #[serde(flatten)]
    pub register: Register,
    /// Whether the name was generated. Unrelated conversations get the same one by chance, so it never continues an
    /// agent or an inbox that belongs to another [key](Register::key).
    #[serde(default)]
    pub is_generated: bool,
}

impl RegisterAgent {
    /// A registration under a name that nobody chose.
    #[must_use]
    pub fn generated(register: Register) -> Self {
        Self {
            register,
            is_generated: true,
        }
    }
}

impl From<Register> for RegisterAgent {
    fn from(register: Register) -> Self {
        Self {
            register,
            is_generated: false,
        }
    }
}

impl Verb for RegisterAgent {
    const NAME: &'static str = Register::NAME;
    type Reply = Registered;

    fn validate(&self) -> Result<()> {
        self.register.validate()
    }
}

/// The outcome of a registration.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Registered {
    /// The agent's key (short id).
    pub agent: String,
    /// The session.
    pub session: Id,
    /// The agent's name: the configured one, with a number when that was taken.
    pub name: String,
    /// True when a live session was continued.
    pub resumed: bool,
}

/// Records a sign of life. It keeps the session and everything it holds alive. The only mutation without an event.
///
/// # Behavior
/// - `session_ends_without_heartbeat`: after the time to live its holdings pass on.
/// - `heartbeat_is_not_progress`: a beat alone never moves the progress clock.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Heartbeat {
    /// True when the caller also made progress; a background thread sends false.
    pub progress: bool,
}

impl Verb for Heartbeat {
    const NAME: &'static str = "agent/heartbeat";
    type Reply = Beat;

    fn validate(&self) -> Result<()> {
        Ok(())
    }
}

/// The outcome of a heartbeat.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Beat {
    /// Milliseconds until the session ends without another one.
    pub ttl: u64,
}

/// Reports what the agent does now. Counts as progress.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct UpdateAgent {
    /// New free-form status.
    pub status: Option<String>,
    /// New work description.
    pub working_on: Option<String>,
    /// Declares a long job: not stuck for this many milliseconds from now. 0 ends the declaration.
    pub busy_for: Option<u64>,
    /// How many of its [news](Identity::news) have been delivered.
    pub heard: Option<u64>,
}

impl Verb for UpdateAgent {
    const NAME: &'static str = "agent/update";
    type Reply = Beat;

    fn validate(&self) -> Result<()> {
        check::note_opt("status", self.status.as_deref(), limits::NOTE_BYTES)?;
        check::note_opt("working_on", self.working_on.as_deref(), limits::NOTE_BYTES)?;
        check::range("busy_for", self.busy_for.unwrap_or(0), 0, limits::DURATION)
    }
}

/// Ends the acting session: its locks pass on, its tasks return to the queue, its waits are cancelled.
///
/// # Behavior
/// - `deregister_passes_holdings_on`: locks go to waiters, tasks back to the front of their queue.
/// - `late_writes_of_an_ended_session_are_stale`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Deregister {
    /// Why, for the log.
    pub reason: Option<String>,
}

impl Verb for Deregister {
    const NAME: &'static str = "agent/deregister";
    type Reply = Deregistered;

    fn validate(&self) -> Result<()> {
        check::note_opt("reason", self.reason.as_deref(), limits::NOTE_BYTES)
    }
}

/// The outcome of a deregistration.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Deregistered {
    /// Holdings that were settled in this step; the rest follows in further steps.
    pub settled: u64,
}

/// Ends sessions from outside: locks pass on, tasks return to the queue, late writes are stale.
/// The effect is that of an expired time to live. People evict agents that hang. AgentCoord itself evicts sessions
/// after the end of their process. An audit entry in the same step names the actor and the reason.
///
/// # Behavior
/// - `eviction_ends_every_session_of_an_agent`; `evicting_a_session_leaves_its_agents_others`.
/// - `a_task_survives_evictions_of_its_workers`, because an eviction by a person is no crash.
/// - `agents_never_evict`: people do, and AgentCoord itself when a process has ended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct EvictAgent {
    /// One session; its agent's other sessions go on.
    pub session: Option<Id>,
    /// All live sessions of an agent, as typed, with the sessions below them.
    pub agent: Option<String>,
    /// The reason, for the log and for the evicted agent.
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
            _ => return Err(Error::invalid("agent", "both or none", "either a session or an agent")),
        }
        if self.reason.trim().is_empty() {
            return Err(Error::invalid("reason", "nothing", "the reason for the eviction"));
        }
        check::note("reason", &self.reason, limits::NOTE_BYTES)?;
        check::note("audit", &self.audit, limits::BLOB_BYTES)
    }
}

/// The outcome of an eviction.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Evicted {
    /// The agent's key (short id).
    pub agent: String,
    /// Sessions that were ended.
    pub sessions: u64,
    /// Holdings that were settled in this step; the rest follows in further steps.
    pub settled: u64,
}

/// A person expects no progress of an agent for a time, so that it does not count as stuck.
///
/// # Behavior
/// - `an_agent_that_a_person_leaves_alone_is_not_stuck`.
/// - `a_leave_lasts_whatever_the_agent_does`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LeaveAgent {
    /// The agent, as typed.
    pub agent: String,
    /// How long, in milliseconds from now.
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

/// Settles due items without any other work: expired sessions, deadlines, offers, waits.
///
/// # Behavior
/// - `session_ends_without_heartbeat`
/// - `a_store_that_was_away_ends_no_session`: after a time without any step, a session ends half of its time to live later.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Tick {
    /// At most this many, 1 to 64.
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
    /// Items settled.
    pub settled: u64,
    /// Milliseconds until the next item is due; none when nothing is.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next_in: Option<u64>,
}

/// The derived state of an agent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum AgentState {
    /// It makes progress and holds or works on something.
    Active,
    /// It is alive and holds nothing.
    Idle,
    /// It waits for a lock, an approval or work.
    Waiting,
    /// It declared a long job.
    Busy,
    /// It is alive and holds something, but has made no progress for longer than the hung threshold.
    Stuck,
    /// Its heartbeats have stopped.
    Silent,
    /// Its session has ended.
    Gone,
}

/// An agent and its newest session.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Agent {
    /// The agent's id.
    pub id: Id,
    /// Its short id.
    pub key: String,
    /// Its name.
    pub name: String,
    /// Its role.
    pub role: String,
    /// Free-form status.
    pub status: Option<String>,
    /// Derived state.
    pub state: AgentState,
    /// What it says that it works on.
    pub working_on: Option<String>,
    /// What it does, as far as it is known: the title of its newest task, else what it works on, else the reason of its
    /// newest lock.
    pub doing: Option<String>,
    /// What it can do.
    pub capabilities: Vec<String>,
    /// Its newest session.
    pub session: Id,
    /// What that session is bound to.
    pub kind: SessionKind,
    /// The machine's name.
    pub host: String,
    /// The process.
    pub process: Option<ProcessIdentity>,
    /// Free-form facts, see [`Register::metadata`].
    pub metadata: Option<String>,
    /// Milliseconds since the last sign of life.
    pub heartbeat_age: u64,
    /// Milliseconds since the last progress.
    pub progress_age: u64,
    /// Last sign of life.
    pub last_heartbeat: WallMs,
    /// Last progress.
    pub last_progress: WallMs,
    /// Milliseconds that remain of a declared long job.
    pub busy_for: Option<u64>,
    /// When the session began.
    pub started_at: WallMs,
    /// When and why the session ended.
    pub ended: Option<(WallMs, String)>,
    /// Paths that the agent's sessions hold, the newest lock first.
    pub locks: Vec<LockPath>,
    /// Number of tasks that the agent's sessions have claimed.
    pub tasks: usize,
    /// What it waits for, in words.
    pub waiting_for: Option<String>,
}

/// The identity of an agent, without its holdings and its activity.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Identity {
    /// Its short id.
    pub key: String,
    /// Its name.
    pub name: String,
    /// The conversation or process group that it belongs to, see [`Register::key`]; empty when that is unknown.
    pub host_key: String,
    /// Its newest session.
    pub session: Id,
    /// Its role.
    pub role: String,
    /// What it can do.
    pub capabilities: Vec<String>,
    /// Whether that session lives.
    pub is_live: bool,
    /// Its last sign of life, or its end.
    pub last_seen: WallMs,
    /// Why that session has ended.
    pub ended_because: Option<String>,
    /// What a shell agent has lost since its last call, oldest first.
    pub news: Vec<String>,
}

/// Why an agent is suspected.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Suspicion {
    /// No heartbeat.
    Silent,
    /// It holds something, and makes no progress.
    Stuck,
}

/// A suspect with its evidence.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Suspect {
    /// The agent.
    pub agent: Agent,
    /// Silent or stuck.
    pub verdict: Suspicion,
    /// The evidence in a sentence.
    pub evidence: String,
}

impl Suspect {
    /// Suspects an agent that had no heartbeat or made no progress for `threshold` milliseconds.
    #[must_use]
    pub fn of(agent: &Agent, threshold: u64) -> Option<Self> {
        let suspect = |verdict, evidence| {
            Some(Self {
                agent: agent.clone(),
                verdict,
                evidence,
            })
        };
        let seconds = |ms: u64| format!("{} s", ms / 1_000);
        let process = agent.kind == SessionKind::Process;
        let quiet = matches!(agent.state, AgentState::Silent | AgentState::Gone) || agent.heartbeat_age >= threshold;
        if process && quiet {
            return suspect(
                Suspicion::Silent,
                format!("no heartbeat for {}", seconds(agent.heartbeat_age)),
            );
        }
        // Without locks and tasks, an agent has nothing to hang on, and no other waits for it.
        let nowhere = agent.locks.len() + agent.tasks == 0;
        let excused = nowhere || agent.waiting_for.is_some() || agent.busy_for.is_some();
        if excused || agent.progress_age < threshold {
            return None;
        }
        suspect(
            Suspicion::Stuck,
            format!("no progress for {}", seconds(agent.progress_age)),
        )
    }
}

impl Agent {
    /// Judges whether it is stuck by a time of the caller's choice, in milliseconds. [`Agent::state`] uses
    /// [`limits::HUNG_THRESHOLD`] until then.
    #[must_use]
    pub fn stuck_after(mut self, threshold: u64) -> Self {
        // Both hold something, and wait for nothing.
        if matches!(self.state, AgentState::Active | AgentState::Stuck) {
            self.state = if self.progress_age >= threshold {
                AgentState::Stuck
            } else {
                AgentState::Active
            };
        }
        self
    }
}

/// Reads of the agent registry.
#[async_trait]
pub trait AgentRegistry: Send + Sync {
    /// Returns the live agents by name, and with `all` also those without a live session.
    async fn list(&self, all: bool) -> Result<Vec<Agent>>;

    /// Returns an agent by exact name, id, or unique id prefix.
    async fn find(&self, who: &str) -> Result<Agent>;

    /// Returns the agents without heartbeat or without progress for `threshold` milliseconds, with evidence.
    ///
    /// # Behavior
    /// - `hung_tells_silent_from_stuck`; `waiting_and_busy_are_never_stuck`.
    async fn hung(&self, threshold: u64) -> Result<Vec<Suspect>>;
}
