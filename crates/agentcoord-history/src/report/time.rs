//! Splits each agent's time into working and waiting.
//!
//! A lane's spans overlap, so their lengths can't just be added up. Instead, the lane is cut wherever a span starts or
//! ends, and each piece is counted once, according to what was in progress during it.

use std::collections::{BTreeMap, HashMap};

use agentcoord::core::principal::Principal;
use agentcoord::core::time::WallMs;

use crate::timeline::{Lane, Span, SpanKind, Timeline, Wait};

/// How an agent spent its time. Working and waiting never overlap, and the rest of the range is neither.
///
/// A worker only counts as waiting when all of its tasks are. A subagent has its own entry, and while it works, its
/// parent's turn doesn't count as interrupted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AgentTime {
    /// The agent, such as `agent:finch`.
    pub who: String,
    /// How long it worked, in milliseconds.
    pub working: u64,
    /// How long it waited for each cause, in milliseconds.
    pub waits: BTreeMap<WaitCause, u64>,
}

impl AgentTime {
    /// Returns how long it waited in all, in milliseconds.
    #[must_use]
    pub fn waiting(&self) -> u64 {
        self.waits.values().sum()
    }
}

/// What an agent waited for. If it waited for several things at once, the first of these gets the time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum WaitCause {
    /// A person's answer to a prompt in its terminal.
    Prompt,
    /// Its branch to land.
    Landing,
    /// A build slot.
    BuildSlot,
    /// A lock, either in its queue or after a refusal.
    Lock,
    /// A decision on an approval.
    Approval,
    /// A task to claim.
    Task,
}

/// When each task was in the merge queue, by its ID. A task's times are sorted, and can overlap.
type QueuedTimes<'a> = HashMap<&'a str, Vec<(WallMs, WallMs)>>;

fn find_queued_times(timeline: &Timeline) -> QueuedTimes<'_> {
    let landings = timeline.spans().filter_map(|(_, span)| match &span.kind {
        SpanKind::Landing { landing, .. } => Some((landing.task.as_deref()?, span.start, span.end)),
        _ => None,
    });
    let delegations = timeline
        .delegations
        .iter()
        .map(|held| (held.task.as_str(), held.start, held.end));

    let mut queued = QueuedTimes::new();
    for (task, start, end) in landings.chain(delegations) {
        queued.entry(task).or_default().push((start, end));
    }
    for times in queued.values_mut() {
        times.sort_unstable();
    }
    queued
}

pub(super) fn measure_agents(timeline: &Timeline) -> Vec<AgentTime> {
    let queued = find_queued_times(timeline);

    timeline
        .lanes
        .iter()
        .filter(|lane| Principal::parse_agent(&lane.who).is_some())
        .map(|lane| measure(lane, &queued))
        .filter(|time| time.working > 0 || !time.waits.is_empty())
        .collect()
}

fn measure(lane: &Lane, queued: &QueuedTimes<'_>) -> AgentTime {
    let mut time = AgentTime {
        who: lane.who.clone(),
        working: 0,
        waits: BTreeMap::new(),
    };
    let mut moment = Moment::default();

    let edges = list_edges(lane, queued);
    for (edge, next) in edges.iter().zip(edges.iter().skip(1)) {
        moment.cross(edge);

        // Nothing changes until the next edge.
        let millis = next.at - edge.at;
        if millis == 0 {
            continue;
        }

        if let Some(cause) = moment.wait_cause() {
            *time.waits.entry(cause).or_default() += millis;
        } else if moment.is_working() {
            time.working += millis;
        }
    }
    time
}

/// The start or the end of a state.
struct Edge {
    at: WallMs,
    state: State,
    /// 1 at the start, and -1 at the end.
    change: i64,
}

impl Edge {
    fn pair(state: State, start: WallMs, end: WallMs) -> [Self; 2] {
        [(start, 1), (end, -1)].map(|(at, change)| Self { at, state, change })
    }
}

/// Lists the points at which a lane is cut, in order of time.
fn list_edges(lane: &Lane, queued: &QueuedTimes<'_>) -> Vec<Edge> {
    let mut edges = Vec::new();

    for span in &lane.spans {
        let Some(state) = State::from_span(&span.kind) else {
            continue;
        };
        edges.extend(Edge::pair(state, span.start, span.end));

        if let SpanKind::Task { id, .. } = &span.kind
            && let Some(times) = queued.get(id.as_str())
        {
            add_queued_edges(&mut edges, span, times);
        }
    }

    edges.sort_unstable_by_key(|edge| edge.at);
    edges
}

/// Marks the parts of a claim during which its task was in the merge queue. Where `times` overlap, they're trimmed so
/// that the claim only counts as queued once.
fn add_queued_edges(edges: &mut Vec<Edge>, claim: &Span, times: &[(WallMs, WallMs)]) {
    let mut counted_until = claim.start;

    for &(queued_at, left_at) in times {
        let start = queued_at.clamp(counted_until, claim.end);
        let end = left_at.clamp(start, claim.end);
        edges.extend(Edge::pair(State::Queued, start, end));
        counted_until = end;
    }
}

/// What a span says about its agent.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum State {
    /// It holds the claim on a task.
    Claim,
    /// The branch for one of its claims is in the merge queue.
    Queued,
    /// It holds a lock that it asked for.
    Lock,
    /// It's running a build or a check.
    Build,
    /// It's a coding agent in the middle of a turn.
    Turn,
    Idle,
    Wait(WaitCause),
}

impl State {
    fn from_span(kind: &SpanKind) -> Option<Self> {
        Some(match kind {
            SpanKind::Task { .. } => Self::Claim,
            SpanKind::Lock(_) => Self::Lock,
            SpanKind::Build(_) | SpanKind::Check { .. } => Self::Build,
            SpanKind::Active => Self::Turn,
            SpanKind::Idle => Self::Idle,
            SpanKind::Wait(Wait::Prompt(_)) => Self::Wait(WaitCause::Prompt),
            SpanKind::Wait(Wait::Landing(_)) => Self::Wait(WaitCause::Landing),
            SpanKind::Wait(Wait::BuildSlot(_)) => Self::Wait(WaitCause::BuildSlot),
            SpanKind::Wait(Wait::Lock(..)) | SpanKind::Blocked { .. } => Self::Wait(WaitCause::Lock),
            SpanKind::Wait(Wait::Approval(_)) => Self::Wait(WaitCause::Approval),
            SpanKind::Wait(Wait::Task(_)) => Self::Wait(WaitCause::Task),
            SpanKind::Fix(_) | SpanKind::Landing { .. } => return None,
        })
    }
}

/// How many spans of each kind are in progress.
#[derive(Default)]
struct Moment(BTreeMap<State, i64>);

impl Moment {
    fn cross(&mut self, edge: &Edge) {
        *self.0.entry(edge.state).or_default() += edge.change;
    }

    fn count(&self, state: State) -> i64 {
        self.0.get(&state).copied().unwrap_or_default()
    }

    fn has(&self, state: State) -> bool {
        self.count(state) > 0
    }

    /// Counts the tasks that need the agent, which those in the merge queue don't.
    fn tasks_in_hand(&self) -> i64 {
        self.count(State::Claim) - self.count(State::Queued)
    }

    /// Lists what the agent is waiting for and how many times over, in the order of [`WaitCause`].
    fn waits(&self) -> impl Iterator<Item = (WaitCause, i64)> {
        self.0.iter().filter_map(|(&state, &count)| match state {
            State::Wait(cause) if count > 0 => Some((cause, count)),
            _ => None,
        })
    }

    /// Returns the cause that gets this time, or `None` if the agent doesn't count as waiting.
    fn wait_cause(&self) -> Option<WaitCause> {
        let (cause, _) = self.waits().next()?;

        // A coding agent does one thing at a time, but a worker only waits once all of its tasks are held up.
        let is_coding_agent = self.has(State::Turn) || self.has(State::Idle) || cause == WaitCause::Prompt;
        let held_up: i64 = self
            .waits()
            .filter(|&(cause, _)| cause != WaitCause::Task)
            .map(|(_, count)| count)
            .sum();

        (is_coding_agent || held_up >= self.tasks_in_hand()).then_some(cause)
    }

    fn is_working(&self) -> bool {
        if self.has(State::Idle) {
            return false;
        }
        if self.has(State::Turn) || self.tasks_in_hand() > 0 {
            return true;
        }

        // Locks and builds are signs of work too, unless a task is queued: it keeps its locks, and the merge queue runs
        // builds for it.
        let has_lock_or_build = self.has(State::Lock) || self.has(State::Build);
        has_lock_or_build && !self.has(State::Queued)
    }
}
