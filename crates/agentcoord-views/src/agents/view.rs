//! How agents appear in command output.

use std::collections::BTreeMap;
use std::time::Duration;

use agentcoord::core::agent::{ANY_TAG, Agent, AgentState};
use agentcoord::internal::process::Liveness;
use agentcoord::monitoring::activity::{Activity, WaitingFor};
use agentcoord::monitoring::location::AgentLocation;
use agentcoord::session::expired::ExpiredProcess;
use agentcoord_history::is_internal_lock;
use agentcoord_util::duration;
use serde::Serialize;

use crate::operations::blocked::Block;
use crate::output::grid::RowKind;
use crate::output::text::{brief, brief_list, join_nonempty};
use crate::output::{Grid, Label, Page, Stamp, Tone, ago};

#[derive(Clone, Debug, Serialize)]
pub struct AgentView {
    /// The short ID.
    pub id: String,
    pub name: String,
    pub role: String,
    /// The status that the agent reports.
    pub status: Option<String>,
    /// The same status, worded for people.
    #[serde(skip)]
    shown_status: Option<String>,
    /// The state that AgentCoord derives.
    pub state: AgentState,
    pub working_on: Option<String>,
    /// The title of the agent's task, falling back to `working_on` and then to its lock's intent.
    pub doing: Option<String>,
    /// The agent's most recent session.
    pub session: String,
    pub last_heartbeat: Stamp,
    pub last_progress: Stamp,
    /// When the session began.
    pub started_at: Stamp,
    pub host: String,
    pub pid: Option<u32>,
    /// The root of the agent's checkout.
    pub directory: Option<String>,
    /// The checkout's branch, if the checkout is on this machine.
    pub branch: Option<String>,
    pub terminal: Option<String>,
    #[serde(skip)]
    pub place: Option<String>,
    pub locks: Vec<String>,
    pub tasks: usize,
    pub waiting_for: Option<String>,
    /// The lock that it was refused, for as long as that's still in its way.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub blocked: Option<Block>,
    pub capabilities: Vec<String>,
    /// The seconds left in a long-running job that the agent announced.
    pub(crate) busy_for_s: Option<u64>,
    pub(crate) ended_at: Option<Stamp>,
    pub(crate) ended_because: Option<String>,
}

impl AgentView {
    /// Builds the view of an agent, which counts as stuck after `stuck_after` without progress.
    pub fn new(agent: Agent, stuck_after: Duration) -> Self {
        let agent = agent.stuck_after(duration::millis(stuck_after));

        // An agent that's waiting for a person can't make progress until they respond.
        let prompt = WaitingFor::from_agent(&agent).map(|waiting| match waiting {
            WaitingFor::Answer(subject) => format!("you: {subject}"),
            WaitingFor::NextPrompt => "you".to_owned(),
        });
        let waits_for = prompt.or_else(|| describe_slot_wait(&agent));
        let state = if waits_for.is_some() {
            AgentState::Waiting
        } else {
            agent.state
        };

        let place = AgentLocation::from_agent(&agent);
        let shown_status = Activity::from_agent(&agent)
            .map(Activity::describe)
            .or_else(|| agent.status.clone());
        let (ended_at, ended_because) = agent.ended.map(|(at, why)| (Stamp(at), why)).unzip();

        Self {
            id: agent.key,
            name: agent.name,
            role: agent.role,
            status: agent.status,
            shown_status,
            state,
            working_on: agent.working_on,
            doing: agent.doing,
            session: agent.session.to_string(),
            last_heartbeat: Stamp(agent.last_heartbeat),
            last_progress: Stamp(agent.last_progress),
            started_at: Stamp(agent.started_at),
            host: agent.host,
            pid: agent.process.map(|p| p.pid),
            branch: place.as_ref().and_then(|place| place.branch.clone()),
            terminal: place.as_ref().and_then(AgentLocation::terminal),
            place: place.as_ref().map(AgentLocation::to_string),
            directory: place.map(|place| place.directory.display().to_string()),
            locks: agent.locks.iter().map(ToString::to_string).collect(),
            tasks: agent.tasks,
            waiting_for: agent.waiting_for.or(waits_for),
            blocked: None,
            capabilities: agent.capabilities,
            busy_for_s: agent.busy_for.map(|ms| ms / 1_000),
            ended_at,
            ended_because,
        }
    }

    pub(crate) fn with_block(self, block: Option<Block>) -> Self {
        let blocked = if self.state == AgentState::Gone { None } else { block };
        Self { blocked, ..self }
    }

    fn activity(&self) -> Option<Activity<'_>> {
        Activity::from_status(self.status.as_deref()?)
    }

    /// Returns the block, unless the agent has a more pressing problem: it's silent, or it's asking a person something.
    fn shown_block(&self) -> Option<&Block> {
        let is_asking = matches!(self.activity(), Some(Activity::Asking(_)));
        if self.state == AgentState::Silent || is_asking {
            return None;
        }
        self.blocked.as_ref()
    }

    /// Returns the state that people see. In JSON, being blocked is a field rather than a state.
    fn state_style(&self) -> StateStyle {
        match self.shown_block() {
            Some(_) => StateStyle {
                label: "blocked",
                ..StateStyle::new(AgentState::Waiting)
            },
            None => StateStyle::new(self.state),
        }
    }

    fn describe_wait(&self) -> Option<String> {
        match self.shown_block() {
            Some(block) => Some(format!("{}: {}", block.by, brief(&block.paths))),
            None => self.waiting_for.clone(),
        }
    }

    /// Describes what the agent is doing: the command it's running and for how long, and what it's working on.
    fn describe_work(&self) -> String {
        match (self.describe_running_command(), &self.doing) {
            (Some(running), Some(doing)) => format!("{running}: {doing}"),
            (Some(running), None) => running,
            (None, Some(doing)) => doing.clone(),
            (None, None) => self.shown_status.clone().unwrap_or_default(),
        }
    }

    /// Describes the command that the agent is running, if any. After a minute, this includes how long it has taken.
    fn describe_running_command(&self) -> Option<String> {
        let is_running = self.state == AgentState::Busy && matches!(self.activity(), Some(Activity::Running(_)));
        if !is_running {
            return None;
        }

        let command = self.shown_status.as_ref()?;
        let elapsed_ms = Stamp::now().0.saturating_sub(self.last_progress.0);
        if elapsed_ms < 60_000 {
            return Some(command.clone());
        }
        Some(format!("{command} for {}", duration::format_short(elapsed_ms)))
    }
}

/// A process whose heartbeats stopped for so long that it lost its session.
#[derive(Clone, Debug, Serialize)]
pub struct ExpiredView {
    pub agent: AgentView,
    pub process: ProcessState,
    pub evidence: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum ProcessState {
    Running,
    Exited,
    /// It's on another machine or in another container.
    Unknown,
}

impl From<ExpiredProcess> for ExpiredView {
    fn from(ExpiredProcess { suspect, liveness, .. }: ExpiredProcess) -> Self {
        Self {
            // An agent without a session can't be stuck.
            agent: AgentView::new(suspect.agent, Duration::MAX),
            process: match liveness {
                Liveness::Alive => ProcessState::Running,
                Liveness::Dead => ProcessState::Exited,
                Liveness::Unknown => ProcessState::Unknown,
            },
            evidence: suspect.evidence,
        }
    }
}

const MAX_NAMED_EXPIRED: usize = 3;

/// Names the expired processes that may still be running, apart from those that the inbox has.
pub fn summarize_expired(expired: &[ExpiredProcess]) -> Option<String> {
    let names: Vec<&str> = expired
        .iter()
        .filter(|process| match process.liveness {
            Liveness::Alive => !process.has_name,
            Liveness::Dead => false,
            Liveness::Unknown => true,
        })
        .map(|process| process.suspect.agent.name.as_str())
        .collect();
    (!names.is_empty()).then(|| {
        format!(
            "{} stopped sending heartbeats; see `agentcoord hung`",
            brief_list(&names, MAX_NAMED_EXPIRED)
        )
    })
}

/// Describes the command that's waiting for a build slot. If its hook was killed, the agent soon stops counting as
/// busy.
fn describe_slot_wait(agent: &Agent) -> Option<String> {
    match Activity::from_agent(agent)? {
        Activity::WaitingForSlot(command) if agent.state == AgentState::Busy => {
            Some(format!("a build slot: {command}"))
        }
        _ => None,
    }
}

/// How an agent's state is shown to people.
struct StateStyle {
    /// The position in a list, with the most urgent state first.
    rank: u8,
    label: &'static str,
    tone: Tone,
}

impl StateStyle {
    fn new(state: AgentState) -> Self {
        let (rank, label, tone) = match state {
            AgentState::Silent => (0, "silent", Tone::Bad),
            AgentState::Stuck => (1, "stuck", Tone::Bad),
            AgentState::Waiting => (2, "waiting", Tone::Warn),
            AgentState::Active => (3, "active", Tone::Plain),
            AgentState::Busy => (4, "busy", Tone::Plain),
            AgentState::Idle => (5, "idle", Tone::Plain),
            AgentState::Gone => (6, "gone", Tone::Faint),
        };
        Self { rank, label, tone }
    }
}

/// Sorts agents so that the ones that need attention come first: hung, then waiting, then working.
pub(crate) fn sort_by_urgency(mut agents: Vec<AgentView>) -> Vec<AgentView> {
    agents.sort_by_key(|agent| agent.state_style().rank);
    agents
}

/// The role of an agent that didn't specify one.
const DEFAULT_ROLE: &str = "agent";

/// Returns the number of agents in each state, as in `3: 1 waiting, 2 active`.
pub(crate) fn summarize_states(agents: &[AgentView]) -> String {
    if agents.is_empty() {
        return "none".to_owned();
    }

    let mut counts = BTreeMap::new();
    for style in agents.iter().map(AgentView::state_style) {
        *counts.entry((style.rank, style.label)).or_insert(0) += 1;
    }

    let states: Vec<String> = counts
        .iter()
        .map(|((_, label), count)| format!("{count} {label}"))
        .collect();
    format!("{}: {}", agents.len(), states.join(", "))
}

pub fn build_grid(agents: &[AgentView]) -> Grid {
    let header = [
        Label::Agent("NAME"),
        Label::Plain("ROLE"),
        Label::Plain("STATE"),
        Label::Prose("DOING"),
        Label::Plain("WAITS FOR"),
        Label::Plain("FILES"),
        Label::Plain("WHERE"),
        Label::Plain("SEEN"),
    ];
    let mut grid = Grid::new(header)
        .prose(["DOING", "WAITS FOR", "FILES", "WHERE"])
        .path("FILES");

    // If all agents share one checkout, the location adds nothing.
    let mut directories = agents.iter().filter_map(|agent| agent.directory.as_ref());
    let first = directories.next();
    let is_one_place = directories.all(|other| Some(other) == first);

    for agent in agents {
        let style = agent.state_style();
        let role = if agent.role == DEFAULT_ROLE { "" } else { &agent.role };
        let files: Vec<_> = agent.locks.iter().filter(|path| !is_internal_lock(path)).collect();
        let place = if is_one_place { None } else { agent.place.clone() };
        let cells = [
            agent.name.clone(),
            role.to_owned(),
            style.label.to_owned(),
            agent.describe_work(),
            agent.describe_wait().unwrap_or_default(),
            brief(&files),
            place.unwrap_or_default(),
            ago(agent.last_heartbeat),
        ];

        let row = grid.row(style.tone, cells);
        row.group.state = style.label;
        // Being blocked doesn't change what a person can do with an agent.
        row.about(RowKind::Agent, &agent.name, StateStyle::new(agent.state).label);
    }
    grid
}

pub(super) fn print_details(agent: &AgentView, worker_tags: &[String], page: &mut Page) {
    let takes = if worker_tags.iter().any(|tag| tag == ANY_TAG) {
        Some("any task".to_owned())
    } else {
        join_nonempty(worker_tags).map(|tags| format!("tasks tagged {tags}"))
    };
    // These two are often the same, because `doing` falls back to `working_on`.
    let working_on = if agent.working_on == agent.doing {
        None
    } else {
        agent.working_on.clone()
    };
    // The seconds were rounded down, but a job in its last second is still running.
    let busy_for = agent
        .busy_for_s
        .map(|seconds| duration::format_short(seconds.saturating_add(1) * 1_000));
    let blocked_by = agent
        .blocked
        .as_ref()
        .map(|block| format!("{}, on {}", block.by, block.paths.join(", ")));
    let ended = agent
        .ended_at
        .map(|at| format!("{}: {}", ago(at), agent.ended_because.as_deref().unwrap_or_default()));

    page.set_state(StateStyle::new(agent.state).label);
    page.fields([
        (Label::Subject("name"), Some(agent.name.clone())),
        (Label::Id("id"), Some(agent.id.clone())),
        (Label::Plain("role"), Some(agent.role.clone())),
        (Label::Plain("state"), Some(agent.state_style().label.to_owned())),
        (Label::Status("status"), agent.shown_status.clone()),
        (Label::Plain("doing"), agent.doing.clone()),
        (Label::Plain("working on"), working_on),
        (Label::Plain("busy for"), busy_for),
        (Label::Plain("waits for"), agent.waiting_for.clone()),
        (Label::Plain("blocked by"), blocked_by),
        (Label::Plain("takes"), takes),
        (Label::Plain("can"), join_nonempty(&agent.capabilities)),
        (Label::Plain("locks"), join_nonempty(&agent.locks)),
        (Label::Plain("tasks"), Some(agent.tasks.to_string())),
        (Label::Plain("heartbeat"), Some(ago(agent.last_heartbeat))),
        (Label::Plain("progress"), Some(ago(agent.last_progress))),
        (Label::Plain("started"), Some(ago(agent.started_at))),
        (Label::Plain("host"), Some(agent.host.clone())),
        (Label::Plain("directory"), agent.directory.clone()),
        (Label::Plain("branch"), agent.branch.clone()),
        (Label::Plain("terminal"), agent.terminal.clone()),
        (Label::Plain("pid"), agent.pid.map(|pid| pid.to_string())),
        (Label::Argument("session"), Some(agent.session.clone())),
        (Label::Plain("ended"), ended),
    ]);
}

/// Warns that an idle agent won't read a message until its next prompt.
pub(crate) fn idle_hint(agent: &Agent) -> Option<String> {
    let is_idle = Activity::from_agent(agent) == Some(Activity::Idle);
    is_idle.then(|| {
        format!(
            "{} has ended its turn and won't see this until its next prompt",
            agent.name
        )
    })
}
