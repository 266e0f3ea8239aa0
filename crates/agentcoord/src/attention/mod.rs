//! What needs a person, and why: the one definition that all places read.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use agentcoord::activity::WaitingFor;
use agentcoord::core::agent::{Agent, Suspect, Suspicion};
use agentcoord::core::approval::{Approval, ApprovalStatus};
use agentcoord::core::board::Mail;
use agentcoord::core::ids::IdPrefix;
use agentcoord::core::lock::LockPath;
use agentcoord::core::store::Backend;
use agentcoord::core::task::{DependencyState, Task, TaskFilter, TaskStatus};
use agentcoord::location::AgentLocation;
use agentcoord::{Error, Store, duration};
use futures_util::future::try_join_all;
use serde::Serialize;

use crate::output::Stamp;
use crate::output::text::brief;

/// Failed tasks that are read. Those that failed earlier than [`RECENT`] are left out.
const FAILED: usize = 50;
/// Blocked tasks that are read. Of more, those that wait in vain may be missed.
const BLOCKED: usize = 200;
/// How long a failed task stays in the inbox, in milliseconds.
const RECENT: u64 = 24 * 3_600_000;

/// What kind of thing waits for a person.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Kind {
    /// An approval without a decision.
    Approval,
    /// A message to a person without an answer.
    Question,
    /// An agent that waits for an answer in its terminal.
    Prompt,
    /// An agent that has ended its turn, and still has work.
    Turn,
    /// A task that was given up, in the last day.
    Failed,
    /// A task that has ended without being completed, and that others wait for.
    Blocked,
    /// An agent without a sign of life.
    Silent,
    /// An agent without progress.
    Stuck,
}

impl Kind {
    pub(crate) fn word(self) -> &'static str {
        match self {
            Self::Approval => "approval",
            Self::Question => "question",
            Self::Prompt => "prompt",
            Self::Turn => "your turn",
            Self::Silent => "silent",
            Self::Stuck => "stuck",
            Self::Failed => "failed",
            Self::Blocked => "blocked",
        }
    }

    /// Returns a description that can stand in for [`Need::what`] where that may quote a prompt or a command, which can
    /// contain secrets.
    pub(crate) fn summary(self) -> Option<&'static str> {
        match self {
            Self::Prompt => Some("is waiting for your answer in its terminal"),
            Self::Turn => Some("has finished its turn and still has work"),
            Self::Silent => Some("has stopped sending heartbeats"),
            Self::Stuck => Some("is making no progress"),
            Self::Approval | Self::Question | Self::Failed | Self::Blocked => None,
        }
    }

    pub(crate) fn shown_by(self) -> &'static str {
        match self {
            Self::Approval => "approvals show",
            Self::Question => "board show",
            Self::Prompt | Self::Turn | Self::Silent | Self::Stuck => "agents show",
            Self::Failed | Self::Blocked => "tasks show",
        }
    }

    /// Returns the commands that settle it.
    pub(super) fn commands(self) -> &'static str {
        match self {
            Self::Approval => "agentcoord approve ID, or reject ID -m WHY",
            Self::Question => "agentcoord board reply ID TEXT, or board resolve ID",
            Self::Prompt | Self::Turn => "answer in its terminal; in tmux: tmux switch-client -t PANE",
            Self::Failed => "agentcoord tasks retry ID, or tasks cancel ID",
            Self::Blocked => "agentcoord tasks retry ID, or cancel what waits for it: agentcoord tasks",
            Self::Silent => "agentcoord agents evict AGENT --kill -m WHY",
            Self::Stuck => {
                "agentcoord agents tell AGENT TEXT, or agents leave AGENT, or agents evict AGENT --kill -m WHY"
            }
        }
    }
}

/// One thing that waits for a person.
#[derive(Clone, Debug, Serialize)]
pub(crate) struct Need {
    /// The id of the approval or task, or the name of the agent.
    pub(crate) id: String,
    pub(crate) kind: Kind,
    pub(crate) what: String,
    /// The agent that asked, waits, hangs or failed.
    pub(crate) agent: Option<String>,
    /// The state of what it is about, which says what a person can do with it.
    #[serde(skip)]
    pub(super) state: &'static str,
    pub(crate) since: Stamp,
    /// Where an agent waits in its terminal.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) place: Option<String>,
    /// When it ends without a person.
    pub(crate) expires_at: Option<Stamp>,
    /// What a message about it is named after: the title of a task, else the agent.
    #[serde(skip)]
    pub(crate) subject: String,
}

impl Need {
    fn new(kind: Kind, id: String, agent: Option<String>, what: String, state: &'static str, since: u64) -> Self {
        let subject = agent.clone().unwrap_or_else(|| id.clone());
        Self {
            id,
            kind,
            what,
            agent,
            state,
            since: Stamp(since),
            place: None,
            expires_at: None,
            subject,
        }
    }

    fn of(agent: &Agent, kind: Kind, what: String, since: u64) -> Self {
        let state = match kind {
            Kind::Silent => "silent",
            Kind::Stuck => "stuck",
            _ => "waiting",
        };
        Self::new(kind, agent.name.clone(), Some(agent.name.clone()), what, state, since)
    }

    /// Returns what an agent waits for in its terminal.
    fn asked(agent: &Agent, asks: WaitingFor) -> Self {
        let (kind, what) = match asks {
            WaitingFor::Answer(what) => (Kind::Prompt, format!("asks: {what}")),
            WaitingFor::NextPrompt => {
                let work = agent
                    .doing
                    .as_ref()
                    .map(|doing| format!(": {doing}"))
                    .unwrap_or_default();
                (Kind::Turn, format!("its turn is over{work}"))
            }
        };
        let place = AgentLocation::from_agent(agent).map(|place| place.to_string());
        Self {
            place,
            ..Self::of(agent, kind, what, agent.last_progress)
        }
    }

    /// Returns what an agent works on that hangs, what it holds, and which agents wait for that.
    fn hangs(Suspect { agent, verdict, .. }: Suspect, all: &[Agent]) -> Self {
        let (kind, since, missing) = match verdict {
            Suspicion::Silent => (Kind::Silent, agent.last_heartbeat, "no heartbeat"),
            Suspicion::Stuck => (Kind::Stuck, agent.last_progress, "no progress"),
        };
        let paths: Vec<&str> = agent.locks.iter().map(LockPath::as_str).collect();
        // The waits are a text for people: `; ` separates them, and `, ` the paths of one. A path can have both in it.
        let listed = |text: &str| format!(", {}, ", text.replace("; ", ", "));
        let waits = |other: &&Agent| {
            let awaited = other.waiting_for.as_deref().map(listed);
            awaited.is_some_and(|awaited| paths.iter().any(|path| awaited.contains(&listed(path))))
        };
        let waiting: Vec<&str> = all.iter().filter(waits).map(|other| other.name.as_str()).collect();
        let mut what = vec![
            agent
                .doing
                .clone()
                .map_or(missing.to_owned(), |doing| format!("{missing}: {doing}")),
        ];
        what.extend((!paths.is_empty()).then(|| format!("holds {}", brief(&paths))));
        what.extend((!waiting.is_empty()).then(|| format!("{} waits for it", brief(&waiting))));
        Self::of(&agent, kind, what.join("; "), since)
    }

    /// Returns a task that has ended without being completed. `waiting` are the titles of those that wait for it.
    fn lost(kind: Kind, Task { key, record: task, .. }: Task, waiting: &[String]) -> Self {
        let why = task.error.map(|why| format!(": {why}")).unwrap_or_default();
        let waits = match waiting {
            [] => String::new(),
            [only] => format!("; `{only}` waits for it"),
            [first, ..] => format!("; {} tasks wait for it, such as `{first}`", waiting.len()),
        };
        let (since, what) = (
            task.completed_at.unwrap_or(task.created_at),
            format!("{}{why}{waits}", task.title),
        );
        Self {
            subject: task.title,
            ..Self::new(kind, key, task.name, what, task.status.word(), since)
        }
    }
}

impl From<Approval> for Need {
    fn from(Approval { key, record: approval }: Approval) -> Self {
        let agent = approval
            .requested_by
            .strip_prefix("agent:")
            .unwrap_or(&approval.requested_by)
            .to_owned();
        let what = format!("{}: {}", approval.action_type, approval.description);
        let need = Self::new(
            Kind::Approval,
            key,
            Some(agent),
            what,
            approval.status.word(),
            approval.requested_at,
        );
        Self {
            expires_at: Some(Stamp(approval.expires_at)),
            ..need
        }
    }
}

impl From<Mail> for Need {
    fn from(Mail { thread, message }: Mail) -> Self {
        let agent = message
            .author
            .strip_prefix("agent:")
            .unwrap_or(&message.author)
            .to_owned();
        let title = &thread.title;
        // A title that is a sentence needs no colon.
        let colon = if title.ends_with(['?', '!', '.', ':']) { "" } else { ":" };
        let what = if message.content == *title {
            title.clone()
        } else {
            format!("{title}{colon} {}", message.content)
        };
        let state = thread.status.word();
        Self::new(Kind::Question, thread.key, Some(agent), what, state, message.posted_at)
    }
}

/// What waits for a person, apart from agents.
pub(crate) struct Needs {
    approvals: Vec<Approval>,
    questions: Vec<Mail>,
    lost: Vec<Need>,
}

impl Needs {
    /// Reads the pending approvals, the open questions, and the tasks that have failed or that others wait for in vain.
    ///
    /// # Errors
    /// When the engine cannot be reached.
    pub(crate) async fn read(store: &Store) -> Result<Self, Error> {
        let in_state = |statuses, limit| TaskFilter {
            statuses,
            limit,
            ..TaskFilter::default()
        };
        let (failed, blocked) = (
            in_state(vec![TaskStatus::Failed, TaskStatus::Dead], FAILED),
            in_state(vec![TaskStatus::Blocked], BLOCKED),
        );
        let (approvals, tasks) = (store.approvals(), store.tasks());
        let pending = approvals.list(Some(ApprovalStatus::Pending));
        // The four reads travel together: one round trip to a Redis that may be far away.
        let (mut approvals, questions, failed, blocked) =
            tokio::try_join!(biased; pending, store.questions(), tasks.list(&failed), tasks.list(&blocked))?;
        approvals.sort_by_key(|approval| approval.requested_at);
        let oldest = Stamp::now().0.saturating_sub(RECENT);
        let mut failed = failed.items;
        failed.retain(|task| task.completed_at.is_none_or(|at| at > oldest));
        failed.sort_by_key(|task| std::cmp::Reverse(task.completed_at));
        let mut waiting = waiting(store, blocked.items).await?;
        let mut lost = Vec::new();
        for task in failed {
            let waiting = waiting.remove(&task.key).unwrap_or_default();
            lost.push(Need::lost(Kind::Failed, task, &waiting));
        }
        // The tasks that are left here were cancelled, or are not among the recent failures above.
        for (key, waiting) in waiting {
            match tasks.find(&IdPrefix::parse("id", &key)?).await {
                Ok(task) => lost.push(Need::lost(Kind::Blocked, task, &waiting)),
                // It was deleted since.
                Err(Error::NotFound { .. }) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(Self {
            approvals,
            questions,
            lost,
        })
    }

    /// Returns all that waits, in the order of [`Kind`]. An agent hangs when it has made no progress for this time.
    pub(crate) fn with(self, agents: &[Agent], stuck_after: Duration) -> Vec<Need> {
        let mut needs: Vec<Need> = self.approvals.into_iter().map(Need::from).collect();
        needs.extend(self.questions.into_iter().map(Need::from));
        let asking: BTreeSet<String> = needs.iter().filter_map(|need| need.agent.clone()).collect();
        needs.extend(self.lost);
        needs.extend(agents.iter().filter_map(|agent| match WaitingFor::from_agent(agent) {
            Some(asks) => Some(Need::asked(agent, asks)),
            // An agent that has asked a person waits for the answer.
            None if asking.contains(&agent.name) => None,
            None => Suspect::of(agent, duration::millis(stuck_after)).map(|suspect| Need::hangs(suspect, agents)),
        }));
        // The sort is stable, so the order within each kind stays.
        needs.sort_by_key(|need| need.kind);
        needs
    }
}

/// Returns the tasks that others wait for in vain, by id, with the titles of those others.
async fn waiting(store: &Store, mut blocked: Vec<Task>) -> Result<BTreeMap<String, Vec<String>>, Error> {
    blocked.retain(|task| task.lost.is_some());
    let mut waiting: BTreeMap<String, Vec<String>> = BTreeMap::new();
    let dependencies = blocked.iter().map(|task| store.dependencies(&task.key));
    for (task, dependencies) in blocked.iter().zip(try_join_all(dependencies).await?) {
        // A person can do nothing about a dependency that is deleted: it has no status.
        for lost in dependencies
            .into_iter()
            .filter(|one| one.state == DependencyState::Lost && one.status.is_some())
        {
            waiting.entry(lost.key).or_default().push(task.title.clone());
        }
    }
    Ok(waiting)
}
