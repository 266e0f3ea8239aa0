//! One line of the list of incidents.

use agentcoord::monitoring::attention::FailureGroup;

use crate::clock::Stamp;
use crate::output::needs::{NeedView, show_command};

#[derive(Clone, Debug)]
pub(crate) struct IncidentRow {
    /// Stays the same for as long as the incident lasts, even if it grows.
    pub(crate) id: String,
    pub(crate) label: &'static str,
    /// Names the agent or task, or counts them.
    pub(crate) subject: String,
    pub(crate) what: String,
    pub(crate) since: Option<Stamp>,
    pub(crate) advice: String,
    pub(crate) topic: Topic,
}

/// What a row is about.
#[derive(Clone, Debug)]
pub(crate) enum Topic {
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
    Workspace,
}

impl IncidentRow {
    pub(crate) fn failures(&self) -> Option<&FailureGroup> {
        match &self.topic {
            Topic::Failures(group) => Some(group),
            _ => None,
        }
    }

    /// Returns what a person would act on: the subcommand that shows it, its ID and its state.
    pub(crate) fn target(&self) -> Option<(&'static str, &str, &'static str)> {
        let Topic::One(need) = &self.topic else { return None };
        Some(match need.hung_tasks.first() {
            Some(task) => ("tasks show", task, "in_progress"),
            None => (show_command(need.kind), &need.id, need.state),
        })
    }
}
