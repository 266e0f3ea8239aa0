//! One line of the list of incidents.

use agentcoord::monitoring::attention::FailureGroup;

use crate::clock::Stamp;
use crate::output::grid::RowKind;
use crate::output::needs::{NeedView, to_row_kind};

#[derive(Clone, Debug)]
pub struct IncidentRow {
    /// Stays the same for as long as the incident lasts, even if it grows.
    pub id: String,
    pub label: &'static str,
    /// Names the agent or task, or counts them.
    pub subject: String,
    pub what: String,
    pub since: Option<Stamp>,
    pub advice: String,
    pub topic: Topic,
}

/// What a row is about.
#[derive(Clone, Debug)]
pub enum Topic {
    One(Box<NeedView>),
    Failures(FailureGroup),
    Agents,
    /// The runs of these tags, and the task that shows what's wrong with them.
    Tags {
        tags: Vec<String>,
        task: Option<String>,
    },
    /// A schedule, and the task that's in its way.
    Schedule {
        task: String,
    },
    /// The chats that have finished with unread messages, latest first.
    UnreadMessages {
        tasks: Vec<String>,
    },
    Workspace,
}

impl IncidentRow {
    pub fn failures(&self) -> Option<&FailureGroup> {
        match &self.topic {
            Topic::Failures(group) => Some(group),
            _ => None,
        }
    }

    /// Returns what a person would act on: its kind, its ID and its state.
    pub fn target(&self) -> Option<(RowKind, &str, &'static str)> {
        let Topic::One(need) = &self.topic else { return None };
        Some(match need.hung_tasks.first() {
            Some(task) => (RowKind::Task, task, "in_progress"),
            None => (to_row_kind(need.kind), &need.id, need.state),
        })
    }
}
