//! What `team` is about to do, and what has come of it.

use std::path::PathBuf;

use agentcoord_land::{Delivery, LandContext};
use agentcoord_plan::Preview;
use agentcoord_system::quote::shell_quote;
use agentcoord_team::{Agent, Stop, Summary, TaskState, TaskSummary, Team, write_sample_prompt};
use agentcoord_util::escape::escape_line;
use serde::Serialize;

use super::events::label;
use crate::error::CliError;
use crate::exit::Exit;
use crate::output::{Page, Render};

#[derive(Debug, Serialize)]
#[serde(untagged)]
pub(crate) enum View {
    Preview(Proposal),
    Ended(Ended),
}

/// A run that hasn't started.
#[derive(Debug, Serialize)]
pub(crate) struct Proposal {
    target: String,
    /// The remote that the target is pushed to.
    remote: Option<String>,
    check: String,
    task_count: usize,
    /// The tasks that would be created or changed.
    tasks: Vec<ProposedTask>,
    agents: Vec<ProposedAgent>,
    prompt: String,
}

#[derive(Debug, Serialize)]
struct ProposedTask {
    title: String,
    after: Vec<String>,
}

#[derive(Debug, Serialize)]
struct ProposedAgent {
    name: String,
    count: u16,
    command: Vec<String>,
    permissions: &'static str,
    /// Whether there's a cost cap that can't see what it spends.
    escapes_cap: bool,
}

#[derive(Debug, Serialize)]
pub(crate) struct Ended {
    #[serde(flatten)]
    summary: Summary,
    logs: PathBuf,
    /// The branch that the target is meant for.
    #[serde(skip)]
    base: Option<String>,
    #[serde(skip)]
    signal: Option<Exit>,
}

impl Proposal {
    pub(super) fn new(team: &Team, land: LandContext<'_>, preview: &Preview) -> Result<Self, CliError> {
        let report = &preview.report;
        let task_count = report.created + report.updated + report.duplicates;
        if task_count == 0 {
            let place = team.options.plan.as_deref().unwrap_or("the queue");
            let error = CliError::new(Exit::NotFound, "NOT_FOUND", format!("{place} has no open tasks"));
            return Err(error.next("list them in a Markdown file, like this", "- [ ] Add a login page"));
        }

        let describe_agent = |agent: &Agent| ProposedAgent {
            name: agent.product.map_or(agent.program(), |product| product.name).to_owned(),
            count: agent.seats,
            command: [
                vec![agent.program().to_owned()],
                agent.list_arguments(None, &team.allowed_commands()),
            ]
            .concat(),
            permissions: agent
                .product
                .map_or("do anything that you can", |product| product.permissions),
            escapes_cap: team.options.limits.cost.is_some() && !agent.product.is_some_and(|one| one.reports_cost()),
        };
        let tasks = preview.changes.iter().map(|change| ProposedTask {
            title: change.title.clone(),
            after: change.dependencies.clone(),
        });
        let sample = preview.changes.first().map_or("(the task)", |change| &change.title);

        Ok(Self {
            target: team.target.clone(),
            remote: match land.delivery(false) {
                Delivery::Local => None,
                Delivery::Push(remote) | Delivery::PullRequest(remote) => Some(remote),
            },
            check: team.recipe.check.clone(),
            task_count,
            tasks: tasks.collect(),
            agents: team.options.agents.iter().map(describe_agent).collect(),
            prompt: write_sample_prompt(team, sample),
        })
    }

    /// Says what a person agrees to by starting the run.
    pub(super) fn describe(&self) -> Vec<String> {
        let seats = self.agents.iter().map(|agent| usize::from(agent.count)).sum();
        let tasks = count(self.task_count, "task");
        let agents = count(seats, "agent");
        let mut lines = vec![format!(
            "{tasks}, {agents}, landing on {}. Check: {}",
            self.target, self.check
        )];

        for agent in &self.agents {
            let unseen = if agent.escapes_cap {
                " The cost cap can't see what it spends."
            } else {
                ""
            };
            lines.push(format!(
                "  {} × {} may {}.{unseen}",
                agent.count, agent.name, agent.permissions
            ));
        }
        lines
            .push("  This isn't a sandbox: the code that agents write runs in the check, with your rights.".to_owned());
        if let Some(remote) = &self.remote {
            lines.push(format!("  Each landing is pushed to {remote}, before you've seen it."));
        }
        lines.iter().map(|line| escape_line(line)).collect()
    }

    fn render(&self, page: &mut Page) {
        self.describe().into_iter().for_each(|line| page.line(line));

        page.gap();
        for ProposedTask { title, after } in &self.tasks {
            let after = if after.is_empty() {
                String::new()
            } else {
                format!(" (after {})", after.join(", "))
            };
            page.line(escape_line(&format!("- {title}{after}")));
        }
        page.gap();
        for agent in &self.agents {
            let words = Vec::from_iter(agent.command.iter().map(|word| shell_quote(word)));
            page.line(escape_line(&format!("$ {}", words.join(" "))));
        }
        page.gap();
        page.text(&self.prompt, 2);
    }
}

impl View {
    pub(super) fn ended(summary: Summary, base: Option<String>, logs: PathBuf, signal: Option<Exit>) -> Self {
        Self::Ended(Ended {
            base: base.filter(|base| *base != summary.target),
            summary,
            logs,
            signal,
        })
    }
}

impl Ended {
    fn render(&self, page: &mut Page) {
        let Summary {
            target,
            tasks,
            stopped,
            cost,
        } = &self.summary;
        let mut counts: Vec<(&str, usize)> = vec![("landed", 0)];
        for word in tasks.iter().map(|task| to_word(&task.state)) {
            match counts.iter_mut().find(|(known, _)| *known == word) {
                Some((_, number)) => *number += 1,
                None => counts.push((word, 1)),
            }
        }

        let counts = Vec::from_iter(counts.iter().map(|(word, number)| format!("{number} {word}")));
        let cost = cost.map_or("unknown".to_owned(), |cost| {
            format!("${cost:.2}, for the agents that report it")
        });
        page.line(format!("{target}: {}. Cost: {cost}", counts.join(", ")));
        tasks.iter().for_each(|task| render_task(task, page));

        if let Some(stop) = stopped {
            page.line(escape_line(&match stop {
                Stop::Interrupted => "The run was interrupted.".to_owned(),
                Stop::Deadline => "The run has reached its deadline.".to_owned(),
                Stop::CostCap => "The run has reached its cost cap.".to_owned(),
                Stop::NoAgents => "None of the agents can work. Log in to one of them.".to_owned(),
                Stop::Outage(why) => format!("The run can't continue: {why}"),
            }));
        }
        if self.exit() != Exit::Done {
            page.line(format!(
                "To continue, run the same command again. The logs are in {}",
                self.logs.display()
            ));
        }

        page.line("To see what happened to each task: agentcoord serve, or agentcoord tasks show ID");

        let has_landings = tasks.iter().any(|task| matches!(task.state, TaskState::Landed { .. }));
        if let Some(base) = self.base.as_deref().filter(|_| has_landings) {
            let base = shell_quote(base);
            let target = shell_quote(target);
            page.line(format!("Review it: git diff {base}...{target}"));
            page.line(format!(
                "Land it:   git switch {target} && agentcoord land --no-task && git switch -"
            ));
        }
    }

    fn exit(&self) -> Exit {
        let has = |is_wanted: fn(&TaskState) -> bool| self.summary.tasks.iter().any(|task| is_wanted(&task.state));
        let is_open = |state: &TaskState| {
            !matches!(
                state,
                TaskState::Landed { .. } | TaskState::Unchanged { .. } | TaskState::Cancelled
            )
        };

        match self.summary.stopped {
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

fn render_task(one: &TaskSummary, page: &mut Page) {
    let (detail, next) = match &one.state {
        TaskState::Unchanged { reason } => (Some(reason.clone()), None),
        TaskState::Missing { commit } => (Some(format!("it landed as {}", commit.short())), None),
        TaskState::Asking { question, thread } => (Some(question.clone()), Some(format!("board reply {thread} TEXT"))),
        TaskState::Failed { reason } => (Some(reason.clone()), Some(format!("tasks retry {}", one.task.id))),
        TaskState::Lost => (Some("if it didn't come from a plan, add it again".to_owned()), None),
        _ => (None, None),
    };
    let worktree = one.worktree.iter().map(|root| root.display().to_string());
    let places = Vec::from_iter(one.branches.iter().cloned().chain(worktree));
    if detail.is_none() && places.is_empty() {
        return;
    }

    page.line(format!("  {} ({})", label(&one.task), to_word(&one.state)));
    let places = (!places.is_empty()).then(|| format!("work that hasn't landed: {}", places.join(", ")));
    for line in [detail, places, next.map(|next| format!("next: agentcoord {next}"))]
        .iter()
        .flatten()
    {
        page.line(format!("    {}", escape_line(line)));
    }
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

fn count(number: usize, noun: &str) -> String {
    format!("{number} {noun}{}", if number == 1 { "" } else { "s" })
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
