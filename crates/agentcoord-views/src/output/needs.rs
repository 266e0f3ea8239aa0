//! Describes one thing that needs a person, as sentences and JSON.

use agentcoord::core::lock::LockPath;
use agentcoord::monitoring::attention::{BlockedTask, HungAgent, Need, NeedKind, Reason, UnfinishedTask};
use serde::{Serialize, Serializer};

use super::page::Page;
use super::text::{brief, count, task_label};
use super::tone::Tone;
use crate::clock::{Stamp, ago};
use crate::output::grid::RowKind;

/// How many blocked tasks a description names.
const MAX_NAMED_TASKS: usize = 5;
/// How many rows a question gets, however many there are.
pub(super) const QUESTION_ROWS: usize = 4;

/// One thing that needs a person, in words.
#[derive(Clone, Debug, Serialize)]
pub struct NeedView {
    /// The ID of the approval, thread or task, or the name of the agent.
    pub id: String,
    #[serde(serialize_with = "serialize_kind")]
    pub kind: NeedKind,
    /// The branch of a team's run, if the question is whether to land it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub branch: Option<String>,
    #[serde(skip)]
    pub review: Option<Review>,
    #[serde(rename = "what")]
    pub description: String,
    pub agent: Option<String>,
    /// The title and text of a question that someone is waiting to have answered.
    #[serde(skip)]
    pub question: Option<(String, String)>,
    /// The state of the approval, thread, task or agent, which determines what a person can do with it.
    #[serde(skip)]
    pub(super) state: &'static str,
    /// The tasks whose handlers are hung, quietest first.
    #[serde(skip)]
    pub hung_tasks: Vec<String>,
    /// The step that the quietest of those is in.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub step: Option<String>,
    pub since: Stamp,
    /// Where to find an agent that's waiting in its terminal.
    #[serde(rename = "place", skip_serializing_if = "Option::is_none")]
    pub location: Option<String>,
    pub expires_at: Option<Stamp>,
    /// The task that an approval belongs to.
    #[serde(skip_serializing_if = "Option::is_none")]
    task: Option<BlockedTask>,
    /// The tasks that can't start until this is resolved.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) blocks: Vec<BlockedTask>,
    /// The agents that are blocked on this agent's locks.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    blocked_agents: Vec<String>,
}

/// A team's run that's waiting for a person.
#[derive(Clone, Debug)]
pub struct Review {
    pub branch: String,
    /// What has happened to it since it asked for the review.
    pub news: Option<String>,
    /// What can be done, each as a purpose and a command.
    pub steps: Vec<(&'static str, String)>,
}

impl NeedView {
    /// The name that people see for its kind.
    pub fn label(&self) -> &'static str {
        match self.kind {
            _ if self.branch.is_some() => "review",
            NeedKind::TurnOver => "your turn",
            kind => json_name(kind),
        }
    }

    /// Follows a summary with the tasks that are waiting for this one, if there are any.
    pub fn with_blocked_tasks(&self, summary: &str) -> String {
        with_dependents(summary.to_owned(), &self.blocks)
    }

    /// Turns a question into the review of a run's branch, if there is one. No agent has asked that.
    pub(crate) fn with_review(mut self, review: Option<&Review>) -> Self {
        if let Some(review) = review {
            self.branch = Some(review.branch.clone());
            self.description = review.news.clone().unwrap_or(self.description);
            self.review = Some(review.clone());
            self.agent = None;
        }
        self
    }

    /// Shows a question, with the command that answers it. A long one loses its start, since agents ask at the end.
    pub fn add_question(&self, page: &mut Page, max_lines: usize) {
        let Some((title, message)) = &self.question else { return };
        let id = &self.id;
        page.gap();
        page.wrapped(Tone::Warn, "? ", &format!("{title} ({})", ago(self.since)));

        // A short question is its own title, and needn't be repeated.
        let lines: Vec<&str> = if message == title {
            Vec::new()
        } else {
            message.lines().collect()
        };
        let skipped = lines.len().saturating_sub(max_lines.max(QUESTION_ROWS));
        if skipped > 0 {
            let earlier = count(skipped as u64, "earlier line");
            page.toned(Tone::Faint, format!("  {earlier}: agentcoord board show {id}"));
        }
        for line in &lines[skipped..] {
            page.wrapped(Tone::Plain, "  | ", line);
        }
        page.toned(Tone::Faint, format!("  To answer:  agentcoord board reply {id} TEXT"));
    }

    /// Builds the view of a need. If it's about an agent, the view names those that it's blocking, and its own block.
    pub(crate) fn with_blocks(need: &Need, mut blocked_agents: Vec<String>, own_block: Option<String>) -> Self {
        let mut view = Self::from(need);

        // A hung agent's description already names those that are queued for its locks.
        let queued = match &need.reason {
            Reason::Silent(agent) | Reason::Stuck(agent) => agent.waiters.as_slice(),
            Reason::Prompt { .. } | Reason::TurnOver { .. } => &[],
            _ => return view,
        };
        view.blocked_agents.clone_from(&blocked_agents);
        blocked_agents.retain(|name| !queued.contains(name));

        // These come first, because a narrow table cuts off the end.
        let blocking = (!blocked_agents.is_empty()).then(|| format!("blocking {}", brief(&blocked_agents)));
        let parts: Vec<String> = [blocking, own_block, Some(view.description)]
            .into_iter()
            .flatten()
            .collect();
        view.description = parts.join("; ");
        view
    }
}

impl From<&Need> for NeedView {
    fn from(need: &Need) -> Self {
        let location = match &need.reason {
            Reason::Prompt { location, .. } | Reason::TurnOver { location, .. } => location.as_ref(),
            _ => None,
        };
        let expires_at = match need.reason {
            Reason::Approval { expires_at, .. } => Some(Stamp(expires_at)),
            _ => None,
        };
        let task = match &need.reason {
            Reason::Approval { task, .. } => task.clone(),
            _ => None,
        };
        let blocks = match &need.reason {
            Reason::FailedTask(task) | Reason::BlockingTask(task) => task.dependents.clone(),
            Reason::OrphanedTask { dependents, .. } => dependents.clone(),
            _ => Vec::new(),
        };
        let question = match &need.reason {
            Reason::Question { title, message, .. } if need.agent.as_deref() != Some("system") => {
                Some((title.clone(), message.clone()))
            }
            _ => None,
        };

        Self {
            id: need.id.clone(),
            kind: need.kind(),
            description: describe_reason(&need.reason),
            agent: need.agent.clone(),
            branch: None,
            review: None,
            question,
            hung_tasks: match &need.reason {
                Reason::Stuck(agent) => agent.tasks.clone(),
                _ => Vec::new(),
            },
            step: None,
            state: subject_state(&need.reason),
            since: Stamp(need.since),
            location: location.map(ToString::to_string),
            expires_at,
            task,
            blocks,
            blocked_agents: Vec::new(),
        }
    }
}

fn json_name(kind: NeedKind) -> &'static str {
    match kind {
        NeedKind::Approval => "approval",
        NeedKind::Question => "question",
        NeedKind::Prompt => "prompt",
        NeedKind::TurnOver => "turn",
        NeedKind::FailedTask => "failed",
        NeedKind::BlockingTask | NeedKind::OrphanedTask => "blocked",
        NeedKind::Silent => "silent",
        NeedKind::Stuck => "stuck",
    }
}

fn serialize_kind<S: Serializer>(kind: &NeedKind, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_str(json_name(*kind))
}

/// The subcommand that shows a need in full, given its ID.
pub fn to_row_kind(kind: NeedKind) -> RowKind {
    match kind {
        NeedKind::Approval => RowKind::Approval,
        NeedKind::Question => RowKind::Thread,
        NeedKind::Prompt | NeedKind::TurnOver | NeedKind::Silent | NeedKind::Stuck => RowKind::Agent,
        NeedKind::FailedTask | NeedKind::BlockingTask | NeedKind::OrphanedTask => RowKind::Task,
    }
}

fn subject_state(reason: &Reason) -> &'static str {
    match reason {
        Reason::Approval { status, .. } => status.word(),
        Reason::Question { status, .. } => status.word(),
        Reason::Prompt { .. } | Reason::TurnOver { .. } => "waiting",
        Reason::FailedTask(task) | Reason::BlockingTask(task) => task.status.word(),
        Reason::OrphanedTask { .. } => "orphaned",
        Reason::Silent(_) => "silent",
        Reason::Stuck(_) => "stuck",
    }
}

fn describe_reason(reason: &Reason) -> String {
    match reason {
        Reason::Approval {
            action_type,
            description,
            task,
            ..
        } => match task {
            Some(task) => format!(
                "{action_type}: {description} (task {})",
                task_label(&task.id, &task.title)
            ),
            None => format!("{action_type}: {description}"),
        },
        Reason::Question { title, message, .. } => describe_question(title, message),
        Reason::Prompt { subject, .. } => format!("asks: {subject}"),
        Reason::TurnOver { doing, .. } => with_detail("its turn is over", doing.as_deref()),
        Reason::FailedTask(task) | Reason::BlockingTask(task) => describe_task(task),
        Reason::OrphanedTask { title, dependents } => {
            with_dependents(format!("{title}: depends on a deleted task"), dependents)
        }
        Reason::Silent(agent) => describe_hung_agent("no heartbeat", agent),
        Reason::Stuck(agent) => describe_hung_agent("no progress", agent),
    }
}

fn describe_question(title: &str, message: &str) -> String {
    if message == title {
        title.to_owned()
    } else if title.ends_with(['?', '!', '.', ':']) {
        format!("{title} {message}")
    } else {
        format!("{title}: {message}")
    }
}

fn describe_task(task: &UnfinishedTask) -> String {
    with_dependents(with_detail(&task.title, task.error.as_deref()), &task.dependents)
}

fn with_dependents(summary: String, dependents: &[BlockedTask]) -> String {
    let named = dependents.iter().take(MAX_NAMED_TASKS);
    let titles = named
        .map(|task| format!("`{}`", task.title))
        .collect::<Vec<_>>()
        .join(", ");

    match dependents.len() {
        0 => summary,
        1 => format!("{summary}; {titles} is waiting for it"),
        total @ ..=MAX_NAMED_TASKS => format!("{summary}; {total} tasks are waiting for it: {titles}"),
        total => format!("{summary}; {total} tasks are waiting for it, such as {titles}"),
    }
}

fn describe_hung_agent(symptom: &str, agent: &HungAgent) -> String {
    let symptom = match &agent.tasks[..] {
        [] => symptom.to_owned(),
        [task] => format!("{symptom} on task {task}"),
        tasks => format!("{symptom} on tasks {}", brief(tasks)),
    };
    let mut parts = vec![with_detail(&symptom, agent.doing.as_deref())];

    if !agent.locks.is_empty() {
        let paths: Vec<&str> = agent.locks.iter().map(LockPath::as_str).collect();
        parts.push(format!("holds {}", brief(&paths)));
    }
    if !agent.waiters.is_empty() {
        parts.push(format!("blocking {}", brief(&agent.waiters)));
    }
    parts.join("; ")
}

fn with_detail(summary: &str, detail: Option<&str>) -> String {
    match detail {
        Some(detail) => format!("{summary}: {detail}"),
        None => summary.to_owned(),
    }
}
