//! What has come of a run.

use std::path::PathBuf;

use agentcoord_team::{Stop, Summary, TaskState};
use serde::Serialize;

use super::proposal::{NOTHING_NEW, Proposal};
use crate::exit::Exit;
use crate::output::{Page, Render, Tone};
use crate::run_report::RunReport;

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
    pub(super) summary: Summary,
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
        let tasks = &self.summary.tasks;
        RunReport(&self.summary).render(page);
        page.gap();

        if self.summary.had_ended && !tasks.is_empty() {
            // There's nothing left to land, so nothing else would tick them.
            if self.has_boxes_to_tick && !self.summary.done_earlier.is_empty() {
                page.line("To tick what was done earlier, run `agentcoord tasks tick`.");
            }
            return page.line(NOTHING_NEW);
        }
        if self.has_plan_changed {
            page.toned(Tone::Warn, "The plan has changed during the run.");
        }

        // A failed task has advice of its own, and it's what holds up any blocked ones.
        let can_continue =
            |state: &TaskState| is_open(state) && !matches!(state, TaskState::Failed { .. } | TaskState::Blocked);
        if self.has_plan_changed || tasks.iter().any(|task| can_continue(&task.state)) {
            let how = if self.was_fresh { " without --fresh" } else { "" };
            page.line(format!("To continue, run the same command again{how}."));
        }
        RunReport(&self.summary).render_next_steps(page);
    }

    fn needs_person(&self) -> bool {
        self.summary.left_out.iter().any(|item| item.is_required)
    }

    fn exit(&self) -> Exit {
        let any_task = |test: fn(&TaskState) -> bool| self.summary.tasks.iter().any(|task| test(&task.state));

        // Even if every task is finished, the plan may still have work that no task covers.
        if !any_task(is_open) {
            let has_work_left = self.needs_person() || self.has_plan_changed;
            return if has_work_left { Exit::Nothing } else { Exit::Done };
        }

        // The reason that the run stopped takes precedence over the state of its tasks.
        match self.summary.stopped {
            Some(Stop::Interrupted) => return self.signal.unwrap_or(Exit::Nothing),
            Some(Stop::NoAgents | Stop::Outage(_)) => return Exit::Failed,
            _ => {}
        }

        if any_task(|state| matches!(state, TaskState::Lost)) {
            Exit::Failed
        } else if any_task(|state| matches!(state, TaskState::Failed { .. } | TaskState::Missing { .. })) {
            Exit::CheckFailed
        } else {
            Exit::Nothing
        }
    }
}

fn is_open(state: &TaskState) -> bool {
    !matches!(
        state,
        TaskState::Landed { .. } | TaskState::Unchanged { .. } | TaskState::Cancelled
    )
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
