//! What's left in the queue when an agent finds nothing to claim.

use std::fmt;

use agentcoord::backend::Store;
use agentcoord::core::task::{TaskFilter, TaskStatus};
use agentcoord::monitoring::task_state::TaskState;
use agentcoord_caller::Caller;
use agentcoord_views::output::pause::{PauseView, describe_pauses};
use agentcoord_views::output::text::{count, task_label};
use serde::Serialize;

const MAX_CLAIMS_NAMED: usize = 5;
const MAX_CLAIMS_READ: usize = 100;

/// The tasks in the queue, apart from the caller's own.
#[derive(Debug, Serialize)]
pub(crate) struct RemainingTasks {
    /// Tasks that other agents have claimed.
    claimed: Vec<OtherClaim>,
    /// Tasks that need tags or capabilities that the caller doesn't have.
    pending: i64,
    /// Tasks that start later, or are waiting for a retry.
    scheduled: i64,
    /// Tasks that are waiting for other tasks.
    blocked: i64,
    completed: i64,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pauses: Vec<PauseView>,
}

#[derive(Debug, Serialize)]
struct OtherClaim {
    id: String,
    title: String,
    claimed_by: Option<String>,
    #[serde(skip)]
    is_landing: bool,
}

impl RemainingTasks {
    pub(super) async fn read(store: &Store, caller: &Caller) -> agentcoord::Result<Self> {
        let filter = TaskFilter {
            statuses: vec![TaskStatus::Claimed, TaskStatus::InProgress],
            limit: MAX_CLAIMS_READ,
            ..TaskFilter::default()
        };
        let page = store.tasks().list(&filter).await?;
        let claimed = page
            .items
            .into_iter()
            // A task that has only been offered to the caller is about to end its wait.
            .filter(|task| task.session.as_ref() != Some(&caller.session) || task.offer.is_some())
            .map(|task| OtherClaim {
                id: task.key.clone(),
                title: task.title.clone(),
                claimed_by: task.name.clone(),
                is_landing: TaskState::of(&task) == TaskState::Landing,
            })
            .collect();

        let counts = store.state().await?.counts;
        let pauses = if counts.blocked > 0 {
            store.pauses().await?
        } else {
            Vec::new()
        };
        Ok(Self {
            pauses: pauses.into_iter().map(PauseView::from).collect(),
            claimed,
            pending: counts.pending,
            scheduled: counts.scheduled,
            blocked: counts.blocked,
            completed: counts.completed,
        })
    }

    /// Whether one of these tasks may still become available to the caller.
    pub(crate) fn may_become_available(&self) -> bool {
        // Pending tasks don't count, because the caller has just failed to claim them. Blocked ones depend on the rest.
        !self.claimed.is_empty() || self.scheduled > 0
    }
}

impl fmt::Display for RemainingTasks {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let pauses = describe_pauses(&self.pauses);
        let mut parts: Vec<String> = pauses.iter().map(|pause| format!("paused: {pause}")).collect();
        if parts.is_empty() && !self.may_become_available() {
            return match (self.pending, self.blocked, self.completed) {
                (0, 0, 0) => write!(f, "the queue is empty"),
                (0, 0, done) => write!(f, "{} done, none left", count(done, "task")),
                (pending @ 1.., ..) => write!(
                    f,
                    "{} ready, but nothing matches your tags and capabilities",
                    count(pending, "task")
                ),
                (_, blocked, _) => {
                    let blocked = count(blocked, "task");
                    write!(f, "{blocked} can never start: see agentcoord tasks --status blocked")
                }
            };
        }

        for task in self.claimed.iter().take(MAX_CLAIMS_NAMED) {
            let label = task_label(&task.id, &task.title);
            parts.push(match task.claimed_by.as_deref().unwrap_or("another agent") {
                _ if task.is_landing => format!("{label} is landing"),
                owner => format!("{owner} is working on {label}"),
            });
        }
        if self.claimed.len() > MAX_CLAIMS_NAMED {
            parts.push(format!("{} more in progress", self.claimed.len() - MAX_CLAIMS_NAMED));
        }
        if self.scheduled > 0 {
            parts.push(format!("{} scheduled for later", count(self.scheduled, "task")));
        }
        f.write_str(&parts.join("; "))
    }
}
