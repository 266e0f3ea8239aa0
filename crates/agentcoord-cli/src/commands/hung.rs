//! `hung`: lists agents that are silent or stuck, with the evidence.

use std::time::Duration;

use agentcoord::activity::WaitingFor;
use agentcoord::core::agent::{Suspect, Suspicion};
use agentcoord::settings::keys::STUCK_AFTER;
use agentcoord_util::duration;
use serde::Serialize;

use super::agents::view::AgentView;
use crate::context::Context;
use crate::error::CliError;
use crate::exit::Exit;
use crate::output::{Grid, Page, Render, Stamp, Tone, items};

/// When an agent counts as hung.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// How long an agent may go without a heartbeat or progress [default: the `stuck_after` setting, or 5m]
    #[arg(long, value_name = "DURATION", value_parser = duration::parse_positive)]
    #[arg(allow_hyphen_values = true)]
    threshold: Option<Duration>,
    /// Exit with code 8 if an agent is silent or stuck
    #[arg(long)]
    check: bool,
}

#[derive(Debug, Serialize)]
pub(crate) struct View {
    items: Vec<SuspectView>,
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
}

impl SuspectView {
    fn new(suspect: Suspect, threshold: Duration) -> Self {
        let agent = AgentView::new(suspect.agent, threshold);
        Self {
            last_heartbeat: agent.last_heartbeat,
            last_progress: agent.last_progress,
            agent,
            verdict: suspect.verdict,
            evidence: suspect.evidence,
        }
    }
}

fn build_grid(items: &[SuspectView]) -> Grid {
    let header = ["NAME", "VERDICT", "LOCKS", "TASKS", "EVIDENCE", "DOING"];
    let mut grid = Grid::new(header).prose(["EVIDENCE", "DOING"]);

    for item in items {
        let verdict = match item.verdict {
            Suspicion::Silent => "silent",
            Suspicion::Stuck => "stuck",
        };
        let cells = [
            item.agent.name.clone(),
            verdict.to_owned(),
            item.agent.locks.len().to_string(),
            item.agent.tasks.to_string(),
            item.evidence.clone(),
            item.agent.doing.clone().unwrap_or_default(),
        ];
        grid.row(Tone::Bad, cells)
            .about("agents show", &item.agent.name, verdict);
    }
    grid
}

impl Render for View {
    fn table(&self, page: &mut Page) {
        let none = format!(
            "no agent is silent or stuck (threshold {})",
            duration::format_short(self.threshold_s * 1_000)
        );
        page.grid(
            build_grid(&self.items).or_line(none),
            page.rows(),
            "agentcoord hung | less",
        );
    }

    items!(|item| item.agent.id.clone());

    fn exit(&self) -> Exit {
        if self.check && !self.items.is_empty() {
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
    let suspects = store.agents().hung(duration::millis(threshold)).await?;

    // An agent that's waiting for a person can't make progress, so it doesn't count as hung.
    let hung = suspects
        .into_iter()
        .filter(|suspect| WaitingFor::from_agent(&suspect.agent).is_none());
    let items = hung.map(|suspect| SuspectView::new(suspect, threshold)).collect();

    Ok(View {
        items,
        threshold_s: threshold.as_secs(),
        check: args.check,
    })
}
