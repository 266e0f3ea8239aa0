//! `hung`: lists agents that are silent or stuck, with the evidence.

use std::time::Duration;

use agentcoord::core::agent::{HungTask, Suspect, Suspicion};
use agentcoord::monitoring::activity::WaitingFor;
use agentcoord::session::expired::list_expired;
use agentcoord::settings::keys::STUCK_AFTER;
use agentcoord_util::duration;
use agentcoord_views::agents::view::{AgentView, ExpiredView, ProcessState};
use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;
use agentcoord_views::exit::Exit;
use agentcoord_views::output::grid::RowKind;
use agentcoord_views::output::{Grid, Page, Render, Stamp, Tone, items};
use serde::Serialize;

/// When an agent counts as hung.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// How long an agent may go without a heartbeat or progress [default: the `stuck_after` setting, or 5m]
    #[arg(long, value_name = "DURATION", value_parser = duration::parse_positive)]
    #[arg(allow_hyphen_values = true)]
    threshold: Option<Duration>,
    /// Exit with code 8 if an agent is silent or stuck, or if its session has expired but its process is known to be
    /// still running
    #[arg(long)]
    check: bool,
}

#[derive(Debug, Serialize)]
pub(crate) struct View {
    items: Vec<SuspectView>,
    /// The processes that have recently lost their sessions.
    expired: Vec<ExpiredView>,
    threshold_s: u64,
    #[serde(skip)]
    check: bool,
}

#[derive(Clone, Debug, Serialize)]
pub(crate) struct SuspectView {
    pub(crate) agent: AgentView,
    pub(crate) verdict: Suspicion,
    pub(crate) last_heartbeat: Stamp,
    pub(crate) last_progress: Stamp,
    pub(crate) evidence: String,
    /// The tasks whose handlers are hung, quietest first.
    tasks: Vec<HungTaskView>,
}

#[derive(Clone, Debug, Serialize)]
struct HungTaskView {
    id: String,
    title: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    step: Option<String>,
    last_progress: Stamp,
}

impl From<HungTask> for HungTaskView {
    fn from(task: HungTask) -> Self {
        Self {
            id: task.key,
            title: task.title,
            step: task.step,
            last_progress: Stamp(task.last_progress),
        }
    }
}

impl SuspectView {
    fn new(suspect: Suspect, tasks: Vec<HungTask>, threshold: Duration) -> Self {
        let agent = AgentView::new(suspect.agent, threshold);
        Self {
            last_heartbeat: agent.last_heartbeat,
            last_progress: agent.last_progress,
            agent,
            verdict: suspect.verdict,
            evidence: suspect.evidence,
            tasks: tasks.into_iter().map(HungTaskView::from).collect(),
        }
    }
}

fn build_grid(items: &[SuspectView], expired: &[ExpiredView]) -> Grid {
    let header = ["NAME", "VERDICT", "LOCKS", "TASKS", "EVIDENCE", "DOING"];
    let mut grid = Grid::new(header).prose(["EVIDENCE", "DOING"]);

    for item in items {
        let verdict = match item.verdict {
            Suspicion::Silent => "silent",
            Suspicion::Stuck => "stuck",
        };
        add_row(&mut grid, Tone::Bad, &item.agent, verdict, &item.evidence);
    }
    for item in expired {
        let tone = match item.process {
            ProcessState::Running => Tone::Bad,
            ProcessState::Exited | ProcessState::Unknown => Tone::Warn,
        };
        add_row(&mut grid, tone, &item.agent, "expired", &item.evidence);
    }
    grid
}

fn add_row(grid: &mut Grid, tone: Tone, agent: &AgentView, verdict: &'static str, evidence: &str) {
    let cells = [
        agent.name.clone(),
        verdict.to_owned(),
        agent.locks.len().to_string(),
        agent.tasks.to_string(),
        evidence.to_owned(),
        agent.doing.clone().unwrap_or_default(),
    ];
    grid.row(tone, cells).about(RowKind::Agent, &agent.name, verdict);
}

impl View {
    fn has_hung_process(&self) -> bool {
        // Nobody could clear an alert about a process that's gone, or that may be.
        let has_frozen_process = self.expired.iter().any(|item| item.process == ProcessState::Running);
        has_frozen_process || !self.items.is_empty()
    }
}

impl Render for View {
    fn table(&self, page: &mut Page) {
        let none = format!(
            "no agent is silent or stuck (threshold {})",
            duration::format_short(self.threshold_s * 1_000)
        );
        page.grid(
            build_grid(&self.items, &self.expired).or_line(none),
            page.rows(),
            "agentcoord hung | less",
        );

        for task in self.items.iter().flat_map(|item| &item.tasks).take(page.rows() / 2) {
            let step = task
                .step
                .as_ref()
                .map(|step| format!(" from `{step}`"))
                .unwrap_or_default();
            page.hint(
                &format!("To run it again{step}"),
                &format!("agentcoord tasks release {}", task.id),
            );
        }
        if self.has_hung_process() {
            page.hint("To stop an agent", "agentcoord agents evict NAME --kill -m WHY");
        }
    }

    items!(|item| item.agent.id.clone());

    fn exit(&self) -> Exit {
        if self.check && self.has_hung_process() {
            Exit::CheckFailed
        } else {
            Exit::Done
        }
    }
}

/// Finds hung agents.
///
/// # Errors
/// If the backend is unavailable.
pub(crate) async fn run(context: &Context, args: Args) -> Result<View, CliError> {
    let threshold = args.threshold.unwrap_or(context.settings().duration(STUCK_AFTER));
    let store = context.store().await?;
    let threshold_ms = duration::millis(threshold);
    let (suspects, expired) = tokio::try_join!(biased; store.agents().hung(threshold_ms), list_expired(&store))?;

    // An agent that's waiting for a person can't make progress, so it doesn't count as hung.
    let hung = suspects
        .into_iter()
        .filter(|suspect| WaitingFor::from_agent(&suspect.agent).is_none());
    let mut items = Vec::new();
    for suspect in hung {
        let tasks = store.hung_tasks(&suspect, threshold_ms).await?;
        items.push(SuspectView::new(suspect, tasks, threshold));
    }

    Ok(View {
        items,
        expired: expired.into_iter().map(ExpiredView::from).collect(),
        threshold_s: threshold.as_secs(),
        check: args.check,
    })
}
