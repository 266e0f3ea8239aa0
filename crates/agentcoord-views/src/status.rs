//! A one-screen overview of the agents, their locks and tasks, and anything that needs a person.

use agentcoord::backend::EngineKind;
use agentcoord::backend::outage::name_server;
use agentcoord::core::agent::Agent;
use agentcoord::core::task::TaskStatus;
use agentcoord::internal::Serving;
use agentcoord::monitoring::attention::{BacklogReader, MissingWorker, Omitted, list_missing_workers};
use agentcoord::monitoring::backlog::ReadyBacklog;
use agentcoord::settings::keys::STUCK_AFTER;
use agentcoord::settings::{GENERIC_REDIS_VARIABLE, Settings};
use agentcoord_build_queue::{BUILD, BuildQueue, SlotUsage, describe_busy_slots};
use agentcoord_caller::is_agent;
use agentcoord_history::is_internal_lock;
use agentcoord_hooks::install::{Gap, find_gaps};
use agentcoord_plan::{GraphProgress, NodeState};
use agentcoord_team::RunStanding;
use agentcoord_util::text::truncate;
use indexmap::IndexMap;
use serde::Serialize;

use crate::agents::view::{self, AgentView, ExpiredView};
use crate::context::Context;
use crate::error::CliError;
use crate::merge_queue::listing::{Landing, list_landings};
use crate::operations::agents::is_merge_queue;
use crate::operations::blocked::Blocks;
use crate::operations::inbox::{Survey, survey_up_to};
use crate::operations::losses::list_recent_losses;
use crate::operations::runs::list_unfinished_runs;
use crate::output::backlog::BacklogView;
use crate::output::inbox::{self, Inbox, IncidentView};
use crate::output::losses::{LossView, add_loss_line};
use crate::output::needs::NeedView;
use crate::output::pause::{PauseView, describe_pauses};
use crate::output::tags::{TagView, describe_missing_workers, name_tag};
use crate::output::text::{brief_list, count, join_nonempty};
use crate::output::{Format, Page, Render, Tone};
use crate::tasks::view::describe_waits;

/// The rows to reserve for the totals and the spacing around them.
const RESERVED_ROWS: usize = 6;
/// A list of agents has at least this many rows, even if that overflows a small screen.
const MIN_AGENT_ROWS: usize = 3;
/// No screen has room for more. The rest are only counted, except in JSON.
const MAX_READ_APPROVALS: usize = 100;
const MAX_UNWELL_TAGS: usize = 4;
const MAX_REASON_CHARS: usize = 140;
const MAX_LISTED_BRANCHES: usize = 6;
const MAX_LISTED_FILES: usize = 3;

#[derive(Debug, Serialize)]
pub struct View {
    needs: Vec<NeedView>,
    #[serde(skip_serializing_if = "inbox::is_complete")]
    omitted: Omitted,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    incidents: Vec<IncidentView>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    unwell_tags: Vec<TagView>,
    /// The tags of the ready tasks that no live worker takes.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    missing_workers: Vec<MissingWorker>,
    #[serde(skip)]
    inbox: Inbox,
    agents: Vec<AgentView>,
    /// The processes that have recently lost their sessions.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    expired: Vec<ExpiredView>,
    #[serde(skip)]
    expired_summary: Option<String>,
    locks: Locks,
    /// The number of tasks in each state, in lifecycle order.
    tasks: IndexMap<&'static str, i64>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pauses: Vec<PauseView>,
    /// The branches in the merge queue, in queue order.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    landing: Vec<Landing>,
    /// The team's runs that have work left.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    runs: Vec<RunStanding>,
    /// Which commands hold or are waiting for this machine's build slots.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    machine: Vec<SlotUsage>,
    audit: Audit,
    /// The uncommitted work that has recently vanished during an agent's tool call.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    erased: Vec<LossView>,
    /// The protections that aren't active.
    unprotected: Vec<Gap>,
    /// Only for a service.
    #[serde(skip_serializing_if = "Option::is_none")]
    backlog: Option<BacklogView>,
    /// The active backend, for people. The JSON has it in `meta`.
    #[serde(skip)]
    backend: String,
    #[serde(skip)]
    has_redis: bool,
    /// A line for each branch that's in the merge queue or waiting for a fix.
    #[serde(skip)]
    branches: Vec<String>,
    /// What the first few waiting tasks are waiting for.
    #[serde(skip)]
    waits: Vec<String>,
    #[serde(skip)]
    progress: GraphProgress,
    #[serde(skip)]
    is_for_agent: bool,
}

#[derive(Debug, Serialize)]
struct Audit {
    entries: u64,
    sealed: u64,
}

#[derive(Debug, Serialize)]
pub struct Locks {
    held: usize,
    /// How many of those AgentCoord has taken for itself.
    #[serde(skip)]
    internal: usize,
    /// How many of the waiters are the merge queue's.
    #[serde(skip)]
    queued_landings: u64,
    waiting: u64,
    /// The agents that were refused a lock, and aren't in the queue for one.
    blocked: u64,
}

impl Locks {
    /// Counts the agents' locks. `waiting` is the backend's count of the requests that are queued for one.
    pub fn count(agents: &[Agent], blocks: &Blocks, waiting: u64) -> Self {
        let held_paths = || agents.iter().flat_map(|agent| &agent.locks);
        let queued_landings = agents
            .iter()
            .filter(|agent| is_merge_queue(agent) && agent.waiting_for.is_some());

        Self {
            held: held_paths().count(),
            internal: held_paths().filter(|path| is_internal_lock(path.as_str())).count(),
            queued_landings: queued_landings.count() as u64,
            waiting,
            blocked: blocks.values().filter(|block| !block.is_queued).count() as u64,
        }
    }

    /// Sums up the locks for a person, leaving out those that AgentCoord holds or waits for itself.
    fn summarize(&self) -> String {
        let held = self.held - self.internal;
        let waiting = self.waiting.saturating_sub(self.queued_landings) + self.blocked;
        format!("{held} held, {waiting} waiting")
    }
}

impl Render for View {
    fn table(&self, page: &mut Page) {
        // Items that need a person get at most half of the rows that the totals leave, and agents get the rest.
        let mut rows = page.screen().saturating_sub(self.count_reserved_rows());
        if self.inbox.len() > 0 {
            let max_rows = (rows / 2).max(1);
            let before = page.len();
            self.inbox.print(page, max_rows, self.is_for_agent);
            page.gap();
            rows = rows.saturating_sub(page.len() - before);
        }

        page.line(format!("agents  {}", view::summarize_states(&self.agents)));
        // The agents mustn't push an incident off the screen.
        if self.inbox.rows.is_empty() || rows >= MIN_AGENT_ROWS {
            page.grid(
                view::build_grid(&self.agents),
                rows.max(MIN_AGENT_ROWS),
                "agentcoord agents",
            );
            page.gap();
        }

        self.render_totals(page);
    }

    fn ids(&self) -> Vec<String> {
        self.agents.iter().map(|agent| agent.id.clone()).collect()
    }
}

impl View {
    /// Returns how many rows of the screen to keep free for [`Self::render_totals`].
    fn count_reserved_rows(&self) -> usize {
        let guard_rows = usize::from(!self.unprotected.is_empty());
        // A run that has stopped takes a second row, for the command that continues it.
        let run_rows = 2 * self.runs.len();
        let expired_rows = usize::from(self.expired_summary.is_some());
        RESERVED_ROWS
            + expired_rows
            + usize::from(self.backlog.is_some())
            + usize::from(!self.missing_workers.is_empty())
            + self.describe_unwell_tags().len()
            + run_rows
            + describe_pauses(&self.pauses).len()
            + self.waits.len()
            + self.branches.len()
            + self.machine.len()
            + guard_rows
            + usize::from(!self.erased.is_empty())
    }

    /// Returns a line for each tag that looks unwell, and another for its latest reason.
    fn describe_unwell_tags(&self) -> Vec<String> {
        let tags = Vec::from_iter(self.inbox.unwell_tags());
        let (shown, others) = tags.split_at(tags.len().min(MAX_UNWELL_TAGS));

        let mut lines = Vec::new();
        for tag in shown {
            lines.extend(
                tag.concern
                    .iter()
                    .map(|concern| format!("{}: {concern}", name_tag(&tag.tag))),
            );
            let task = tag.latest_task.as_ref().map(|id| format!("{id}: ")).unwrap_or_default();
            lines.extend(
                tag.latest_reason
                    .iter()
                    .map(|reason| format!("  {task}{}", truncate(reason, MAX_REASON_CHARS))),
            );
        }
        if !others.is_empty() {
            let names = Vec::from_iter(others.iter().map(|tag| name_tag(&tag.tag)));
            lines.push(format!("also {}", brief_list(&names, MAX_UNWELL_TAGS)));
        }
        lines
    }

    /// Adds the labelled lines at the bottom: locks, tasks, teams, landings, build slots, the backend and any warning.
    fn render_totals(&self, page: &mut Page) {
        if let Some(summary) = &self.expired_summary {
            page.toned(Tone::Warn, format!("expired {summary}"));
        }
        page.line(format!("locks   {}", self.locks.summarize()));
        let describe = |(word, number, state)| match state {
            // The backend counts them together.
            NodeState::Blocked if !self.pauses.is_empty() => format!("{number} {word} or paused"),
            _ => format!("{number} {word}"),
        };
        let tasks: Vec<String> = self.progress.parts().into_iter().map(describe).collect();
        page.line(format!(
            "tasks   {}",
            join_nonempty(&tasks).as_deref().unwrap_or("none")
        ));

        if let Some(backlog) = &self.backlog {
            let tone = if backlog.is_growing() { Tone::Warn } else { Tone::Plain };
            page.toned(tone, format!("backlog {}", backlog.describe()));
        }
        if let Some(missing) = describe_missing_workers(&self.missing_workers) {
            page.toned(Tone::Warn, format!("ready   {missing}"));
        }
        for (index, line) in self.describe_unwell_tags().iter().enumerate() {
            page.toned(
                Tone::Warn,
                format!("{:<8}{line}", if index == 0 { "unwell" } else { "" }),
            );
        }
        for (index, pause) in describe_pauses(&self.pauses).iter().enumerate() {
            page.toned(
                Tone::Warn,
                format!("{:<8}{pause}", if index == 0 { "paused" } else { "" }),
            );
        }
        for (index, wait) in self.waits.iter().enumerate() {
            page.line(format!("{:<8}{wait}", if index == 0 { "waiting" } else { "" }));
        }
        for run in &self.runs {
            render_run(run, page);
        }
        for (index, branch) in self.branches.iter().enumerate() {
            page.line(format!("{:<8}{branch}", if index == 0 { "landing" } else { "" }));
        }
        for usage in &self.machine {
            if page.is_terminal() && usage.name == BUILD {
                let running = describe_busy_slots(&usage.running);
                page.line(format!("builds  {} waiting, running: {running}", usage.waiting));
            } else {
                page.line(format!("machine {usage}"));
            }
        }
        if self.has_redis || !page.is_terminal() {
            page.line(format!("backend {}", self.backend));
        }
        add_loss_line(page, &self.erased);
        if !self.unprotected.is_empty() {
            let parts: Vec<&str> = self.unprotected.iter().map(|gap| gap.part.scope()).collect();
            page.toned(
                Tone::Warn,
                format!(
                    "guard   off for {}; run `agentcoord doctor` to see why",
                    parts.join(", ")
                ),
            );
        }
    }
}

fn render_run(run: &RunStanding, page: &mut Page) {
    let branch = &run.branch;
    let left = format!("{} of {} left", run.unfinished, count(run.tasks as u64, "task"));
    if run.is_running {
        page.line(format!("team    {branch} is running, with {left}"));
    } else if let Some(command) = &run.leave_command {
        page.toned(
            Tone::Warn,
            format!("team    {branch} is checked out, with {left}. To continue:"),
        );
        page.line(format!("        {command}"));
    } else if run.is_listening {
        page.line(format!("team    {branch} is waiting for your feedback, with {left}"));
    } else {
        page.toned(
            Tone::Warn,
            format!("team    {branch} has stopped, with {left}. To continue:"),
        );
        page.line(format!("        {}", run.command));
    }
}

pub async fn read_status(context: &Context, reader: &BacklogReader) -> Result<View, CliError> {
    // This runs git, so do it in parallel with the backend queries.
    let settings = context.settings().clone();
    let unprotected = tokio::task::spawn_blocking(move || find_gaps(&settings));

    let store = context.store().await?;
    let connection = context.connection().await?;
    let read_tasks = async || {
        let missing_workers = list_missing_workers(&store);
        Ok::<_, CliError>(
            tokio::try_join!(biased; store.state(), GraphProgress::read_briefly(&store), missing_workers)?,
        )
    };
    let max_approvals = (context.options().format == Format::Table).then_some(MAX_READ_APPROVALS);
    let read_pauses = async { Ok(store.pauses().await?) };
    let read_backlog = async { Ok(ReadyBacklog::read(&store).await?) };
    let (survey, tasks, pauses, backlog) = tokio::try_join!(biased; survey_up_to(context, reader, max_approvals), read_tasks(), read_pauses, read_backlog)?;
    let (mut state, (progress, scheduled), missing_workers) =
        if survey.has_evicted { read_tasks().await? } else { tasks };
    let Survey {
        inbox,
        agents,
        blocks,
        expired,
        ..
    } = survey;

    let serving = &connection.opened().await?.serving;
    context.invocation().report_redis_risks(connection).await?;
    let is_empty = agents.is_empty() && progress.parts().is_empty();
    if is_empty
        && serving.engine == EngineKind::Redis
        && let Some(advisory) = connection.explain_empty_workspace().await
    {
        context.note(&advisory.to_string());
    }

    // The text also lists the failures that their agents have already seen, but the JSON doesn't.
    let mut landing = list_landings(context).await?;
    let branches = describe_branches(context, &landing);
    landing.retain(|landing| !landing.is_reported);

    let stuck_after = context.settings().duration(STUCK_AFTER);
    let lock_waiters = u64::try_from(state.counts.lock_waiters).unwrap_or(0);
    let locks = Locks::count(&agents, &blocks, lock_waiters);

    // The merge queue has a line of its own.
    let agents = agents
        .into_iter()
        .filter(|agent| !is_merge_queue(agent))
        .map(|agent| {
            let block = blocks.get(&agent.name).cloned();
            AgentView::new(agent, stuck_after).with_block(block)
        })
        .collect();

    Ok(View {
        runs: list_unfinished_runs(context).await,
        landing,
        branches,
        pauses: pauses.into_iter().map(PauseView::from).collect(),
        waits: describe_waits(&store, scheduled).await?,
        backlog: backlog.map(BacklogView::from),
        progress,
        machine: BuildQueue::new(context.settings()).usage().await,
        needs: inbox.needs.clone(),
        omitted: inbox.omitted,
        incidents: inbox.incidents.clone(),
        unwell_tags: inbox.tags.iter().filter(|tag| tag.concern.is_some()).cloned().collect(),
        missing_workers,
        inbox,
        locks,
        expired_summary: view::summarize_expired(&expired),
        expired: expired.into_iter().map(ExpiredView::from).collect(),
        agents: view::sort_by_urgency(agents),
        tasks: TaskStatus::ALL
            .map(|status| (status.word(), *status.counter(&mut state.counts)))
            .into(),
        audit: Audit {
            entries: state.audit,
            sealed: state.sealed,
        },
        erased: list_recent_losses(context),
        unprotected: unprotected.await.unwrap_or_default(),
        backend: describe_backend(serving, connection.namespace(), context.settings()),
        has_redis: serving.redis.is_some(),
        is_for_agent: is_agent(context.settings()),
    })
}

fn describe_branches(context: &Context, landings: &[Landing]) -> Vec<String> {
    let describe = |landing: &Landing| match &landing.list_files(context)[..] {
        [] => landing.summarize(),
        files => format!("{}: {}", landing.summarize(), brief_list(files, MAX_LISTED_FILES)),
    };
    if context.options().format != Format::Table {
        return Vec::new();
    }

    let mut lines: Vec<String> = landings.iter().take(MAX_LISTED_BRANCHES).map(describe).collect();
    if landings.len() > lines.len() {
        lines.push(format!("{} more   agentcoord queue", landings.len() - lines.len()));
    }
    lines
}

fn describe_backend(serving: &Serving, namespace: &str, settings: &Settings) -> String {
    let name = serving.engine.word();
    let Some(url) = &serving.redis else {
        return format!("{name} (no Redis configured)");
    };

    let description = if serving.degraded {
        let reason = match (&serving.by_hand, &serving.reason) {
            (Some(_), _) => "moved manually",
            (None, Some(reason)) => reason,
            (None, None) => "the workspace hasn't moved there yet",
        };
        format!("{name} instead of redis ({})", name_server(url, reason))
    } else if serving.protected {
        format!("{name} at {url}")
    } else {
        format!("{name} at {url}, without fallback, namespace {namespace}")
    };

    match settings.adopted_redis() {
        Some(_) => format!("{description}, from {GENERIC_REDIS_VARIABLE}"),
        None => description,
    }
}
