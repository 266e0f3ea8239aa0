//! What has come of a run.

use std::path::PathBuf;

use agentcoord_team::{Ending, Fate, RunState};
use agentcoord_views::exit::Exit;
use agentcoord_views::output::{Page, Render, Tone};
use agentcoord_views::run_report::RunReport;
use serde::Serialize;

use super::proposal::{NOTHING_NEW, Proposal};

#[derive(Debug, Serialize)]
#[serde(untagged)]
pub(crate) enum View {
    Preview(Box<Proposal>),
    Ended(Box<Ended>),
    /// The report has been shown already, while the dashboard kept running.
    Shown(Exit),
}

#[derive(Debug, Serialize)]
pub(crate) struct Ended {
    #[serde(flatten)]
    pub(super) state: RunState,
    pub(super) logs: PathBuf,
    /// The file with the report as Markdown.
    pub(super) report: Option<PathBuf>,
    /// Whether the plan was edited during the run, so that it may have items that no agent has seen.
    #[serde(rename = "plan_changed")]
    pub(super) has_plan_changed: bool,
    #[serde(skip)]
    pub(super) signal: Option<Exit>,
    /// Whether the plan has open checkboxes, and an agent has judged which are done.
    #[serde(skip)]
    pub(super) has_boxes_to_tick: bool,
    #[serde(skip)]
    pub(super) was_fresh: bool,
}

impl Ended {
    fn render(&self, page: &mut Page) {
        let tasks = &self.state.tasks;
        RunReport(&self.state).render(page);
        page.gap();

        if self.state.had_ended && !tasks.is_empty() {
            // There's nothing left to land, so nothing else would tick them.
            if self.has_boxes_to_tick && !self.state.done_earlier.is_empty() {
                page.line("To tick what was done earlier, run `agentcoord tasks tick`.");
            }
            return page.line(NOTHING_NEW);
        }
        if self.has_plan_changed {
            page.toned(Tone::Warn, "The plan has changed during the run.");
        }
        if self.has_plan_changed || tasks.iter().any(|task| matches!(task.fate, Fate::Asking { .. })) {
            let how = if self.was_fresh { " without --fresh" } else { "" };
            page.line(format!("To continue, run the same command again{how}."));
        }
        RunReport(&self.state).render_next_steps(page);
    }

    fn exit(&self) -> Exit {
        match self.state.ending() {
            Ending::Complete if !self.has_plan_changed => Exit::Done,
            Ending::Complete | Ending::WorkLeft => Exit::Nothing,
            Ending::Interrupted => self.signal.unwrap_or(Exit::Nothing),
            Ending::Outage => Exit::Failed,
            Ending::TaskFailed => Exit::CheckFailed,
        }
    }
}

impl Render for View {
    fn table(&self, page: &mut Page) {
        match self {
            Self::Preview(proposal) => proposal.render(page),
            Self::Ended(ended) => ended.render(page),
            Self::Shown(_) => {}
        }
    }

    fn exit(&self) -> Exit {
        match self {
            Self::Preview(_) => Exit::Done,
            Self::Ended(ended) => ended.exit(),
            Self::Shown(exit) => *exit,
        }
    }
}
