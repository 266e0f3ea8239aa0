//! What has come of a run.

use std::path::PathBuf;

use agentcoord_system::quote::shell_quote;
use agentcoord_team::{Stop, Summary, TaskState, TaskSummary};
use agentcoord_util::escape::escape_line;
use agentcoord_util::text::summarize;
use serde::Serialize;

use super::events::{indent, label};
use super::proposal::{Proposal, describe_left_out};
use crate::exit::Exit;
use crate::output::{Page, Render};

/// How many of the tasks that were done earlier are named.
const MAX_EARLIER: usize = 20;

#[derive(Debug, Serialize)]
#[serde(untagged)]
pub(crate) enum View {
    Preview(Box<Proposal>),
    Ended(Box<Ended>),
}

#[derive(Debug, Serialize)]
pub(crate) struct Ended {
    #[serde(flatten)]
    pub(super) summary: Summary,
    pub(super) logs: PathBuf,
    /// Whether the plan was edited during the run, so that it may have items that no agent has seen.
    #[serde(rename = "plan_changed")]
    pub(super) has_plan_changed: bool,
    /// The branch that `land` lands on by default.
    #[serde(skip)]
    pub(super) usual_target: Option<String>,
    #[serde(skip)]
    pub(super) signal: Option<Exit>,
    #[serde(skip)]
    pub(super) was_fresh: bool,
}

impl Ended {
    fn render(&self, page: &mut Page) {
        let Summary {
            target,
            tasks,
            stopped,
            cost,
            ..
        } = &self.summary;
        self.render_left_out(page);

        let mut counts: Vec<(&str, usize)> = vec![("landed", 0)];
        for word in tasks.iter().map(|task| to_word(&task.state)) {
            match counts.iter_mut().find(|(known, _)| *known == word) {
                Some((_, number)) => *number += 1,
                None => counts.push((word, 1)),
            }
        }

        let counts = Vec::from_iter(counts.iter().map(|(word, number)| format!("{number} {word}")));
        let uncounted = summarize(&cost.uncounted, usize::MAX);
        let cost = match cost.dollars {
            None => "unknown".to_owned(),
            Some(dollars) if uncounted.is_empty() => format!("${dollars:.2}"),
            Some(dollars) => format!("at least ${dollars:.2}, not counting {uncounted}"),
        };
        page.line(format!("{target}: {}. Cost: {cost}", counts.join(", ")));
        tasks
            .iter()
            .for_each(|task| render_task(task, to_word(&task.state), page));
        for task in &self.summary.abandoned {
            render_task(task, "no longer in the plan", page);
        }
        if !self.summary.earlier.is_empty() {
            let titles = summarize(self.summary.earlier.iter().map(|one| &one.task.title), MAX_EARLIER);
            page.line(escape_line(&format!("Not ticked, but done earlier: {titles}")));
        }
        if self.summary.had_ended && !tasks.is_empty() {
            return page.line("That run has ended, and the plan has nothing new. To do it all again, add --fresh.");
        }

        if let Some(stop) = stopped {
            page.line(escape_line(&match stop {
                Stop::Interrupted => "The run was interrupted.".to_owned(),
                Stop::Deadline => "The run has reached its deadline.".to_owned(),
                Stop::CostCap => "The run has reached its cost cap.".to_owned(),
                Stop::NoAgents => "None of the agents can work, for the reasons above.".to_owned(),
                Stop::Outage(why) => format!("The run can't continue: {why}"),
            }));
        }
        if self.has_plan_changed {
            page.line("The plan has changed during the run.");
        }
        if self.has_plan_changed || tasks.iter().any(|task| is_open(&task.state)) {
            let how = if self.was_fresh { " without --fresh" } else { "" };
            page.line(format!(
                "To continue, run the same command again{how}. The logs are in {}",
                self.logs.display()
            ));
        }

        page.line("To see what happened to each task: agentcoord serve, or agentcoord tasks show ID");

        let has_landings = tasks.iter().any(|task| matches!(task.state, TaskState::Landed { .. }));
        let base = self.summary.base.as_ref().or(self.usual_target.as_ref());
        if let Some(base) = base.filter(|base| has_landings && *base != target) {
            let onto = if Some(base) == self.usual_target.as_ref() {
                String::new()
            } else {
                format!("AGENTCOORD_LAND_ONTO={} ", shell_quote(base))
            };
            let target = shell_quote(target);
            page.line(format!("Review it: git diff {}...{target}", shell_quote(base)));
            page.line(format!(
                "Land it:   git switch {target} && {onto}agentcoord land --no-task && git switch -"
            ));
        }
    }

    fn render_left_out(&self, page: &mut Page) {
        for item in &self.summary.left_out {
            page.line(escape_line(&describe_left_out(item)));
        }
        if self.needs_person() {
            page.line("The plan isn't finished until you tick or remove what's left for you.");
        }
    }

    fn needs_person(&self) -> bool {
        self.summary.left_out.iter().any(|item| item.is_required)
    }

    fn exit(&self) -> Exit {
        let has = |is_wanted: fn(&TaskState) -> bool| self.summary.tasks.iter().any(|task| is_wanted(&task.state));

        match self.summary.stopped {
            _ if !has(is_open) && (self.needs_person() || self.has_plan_changed) => Exit::Nothing,
            _ if !has(is_open) => Exit::Done,
            Some(Stop::Interrupted) => self.signal.unwrap_or(Exit::Nothing),
            Some(Stop::NoAgents | Stop::Outage(_)) => Exit::Failed,
            _ if has(|state| matches!(state, TaskState::Lost)) => Exit::Failed,
            _ if has(|state| matches!(state, TaskState::Failed { .. } | TaskState::Missing { .. })) => {
                Exit::CheckFailed
            }
            _ => Exit::Nothing,
        }
    }
}

fn render_task(one: &TaskSummary, state: &str, page: &mut Page) {
    let (detail, next) = match &one.state {
        TaskState::Unchanged { reason } => (Some(reason.clone()), None),
        TaskState::Missing { commit } => (Some(format!("it landed as {}", commit.short())), None),
        TaskState::Asking { thread, .. } => (None, Some(format!("agentcoord board reply {thread} TEXT"))),
        TaskState::Failed { reason } => (Some(reason.clone()), Some("add --retry to the command".to_owned())),
        TaskState::Lost => (Some("if it didn't come from a plan, add it again".to_owned()), None),
        _ => (None, None),
    };
    let worktree = one.worktree.iter().map(|root| root.display().to_string());
    let places = Vec::from_iter(one.branches.iter().cloned().chain(worktree));
    if detail.is_none() && next.is_none() && places.is_empty() && one.remarks.is_empty() {
        return;
    }

    page.line(format!("  {} ({state})", label(&one.task)));
    let places = (!places.is_empty()).then(|| format!("work that hasn't landed: {}", places.join(", ")));
    if let TaskState::Asking { question, .. } = &one.state {
        indent(question).lines().for_each(|line| page.line(line));
    }
    let next = next.map(|next| format!("next: {next}"));
    for line in detail.iter().chain(&one.remarks).chain(&places).chain(&next) {
        page.line(format!("    {}", escape_line(line)));
    }
}

fn is_open(state: &TaskState) -> bool {
    !matches!(
        state,
        TaskState::Landed { .. } | TaskState::Unchanged { .. } | TaskState::Cancelled
    )
}

fn to_word(state: &TaskState) -> &'static str {
    match state {
        TaskState::Landed { .. } => "landed",
        TaskState::Unchanged { .. } => "done without a change",
        TaskState::Missing { .. } => "missing from the branch",
        TaskState::Asking { .. } => "waiting for an answer",
        TaskState::Failed { .. } => "failed",
        TaskState::Cancelled => "cancelled",
        TaskState::Blocked => "blocked",
        TaskState::Lost => "gone from the queue",
        TaskState::Unfinished => "unfinished",
    }
}

impl Render for View {
    fn table(&self, page: &mut Page) {
        match self {
            Self::Preview(proposal) => proposal.render(page),
            Self::Ended(ended) => ended.render(page),
        }
    }

    fn exit(&self) -> Exit {
        match self {
            Self::Preview(_) => Exit::Done,
            Self::Ended(ended) => ended.exit(),
        }
    }
}
