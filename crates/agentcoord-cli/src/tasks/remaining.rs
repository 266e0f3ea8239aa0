//! What is left in the queue when an agent finds nothing to claim.

use agentcoord::Store;
use agentcoord::core::store::Backend;
use agentcoord::core::task::{Task, TaskFilter, TaskStatus};
use agentcoord_caller::Caller;
use serde::Serialize;

use crate::error::CliError;
use crate::output::text::count;

/// Most claimed tasks that are named.
const NAMED: usize = 5;
/// Most claimed tasks that are read.
const READ: usize = 100;

#[derive(Debug, Serialize)]
pub(crate) struct Left {
    /// Tasks that other agents have claimed.
    claimed: Vec<Elsewhere>,
    /// Tasks that need other tags or capabilities than the caller's.
    pending: i64,
    /// Tasks that begin later, or are tried again.
    scheduled: i64,
    /// Tasks that wait for others.
    blocked: i64,
    completed: i64,
}

#[derive(Debug, Serialize)]
struct Elsewhere {
    id: String,
    title: String,
    claimed_by: Option<String>,
}

impl Left {
    /// Reads what is left beside the tasks of the caller.
    ///
    /// # Errors
    /// When the store cannot be read.
    pub(super) async fn read(store: &Store, caller: &Caller) -> Result<Self, CliError> {
        let statuses = vec![TaskStatus::Claimed, TaskStatus::InProgress];
        let claimed = store
            .tasks()
            .list(&TaskFilter {
                statuses,
                limit: READ,
                ..TaskFilter::default()
            })
            .await?;
        let others = claimed
            .items
            .into_iter()
            .filter(|task| task.session.as_ref() != Some(&caller.session));
        let elsewhere = |task: Task| Elsewhere {
            id: task.key.clone(),
            title: task.title.clone(),
            claimed_by: task.name.clone(),
        };
        let counts = store.state().await?.counts;
        Ok(Self {
            claimed: others.map(elsewhere).collect(),
            pending: counts.pending,
            scheduled: counts.scheduled,
            blocked: counts.blocked,
            completed: counts.completed,
        })
    }

    /// Returns whether a task can become free before a new one is added.
    pub(super) fn has_hope(&self) -> bool {
        // Pending tasks give no hope, because the caller has just not got one of them. Blocked ones wait for others.
        !self.claimed.is_empty() || self.scheduled > 0
    }
}

impl std::fmt::Display for Left {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        if !self.has_hope() {
            return match (self.pending, self.blocked, self.completed) {
                (0, 0, 0) => write!(f, "the queue is empty"),
                (0, 0, done) => write!(f, "{} done, none is left", count(done, "task")),
                (pending @ 1.., ..) => write!(f, "{} pending, for other tags or capabilities", count(pending, "task")),
                (_, blocked, _) => {
                    write!(
                        f,
                        "{} can never start: see agentcoord tasks --status blocked",
                        count(blocked, "task")
                    )
                }
            };
        }
        let named = self.claimed.iter().take(NAMED);
        let named = named.map(|task| {
            format!(
                "{} has {}",
                task.claimed_by.as_deref().unwrap_or("another agent"),
                task.id
            )
        });
        let mut parts: Vec<String> = named.collect();
        if self.claimed.len() > NAMED {
            parts.push(format!("{} more are claimed", self.claimed.len() - NAMED));
        }
        if self.scheduled > 0 {
            parts.push(format!("{} begin later", count(self.scheduled, "task")));
        }
        write!(f, "{}", parts.join("; "))
    }
}
