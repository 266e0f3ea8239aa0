//! Tells the model what has become of the branches that it queued and didn't wait for.

use agentcoord::settings::Settings;
use agentcoord_caller::Invocation;
use agentcoord_land::{Listener, Queue, Reports};

use crate::context::agent::Agent;
use crate::event::Event;

/// Describes the outcomes that the agent hasn't heard, provided that the model will see this response.
pub(crate) fn announce_landings(agent: &Agent, event: &Event, invocation: &Invocation) -> Vec<String> {
    if !event.response_reaches_model() {
        return Vec::new();
    }
    with_reports(agent, invocation, |reports| reports.take())
}

/// Describes the outcomes if one is a failure, and the agent can still be kept from ending its turn.
pub(crate) fn announce_failed_landings(agent: &Agent, event: &Event, invocation: &Invocation) -> Vec<String> {
    if !event.can_continue_turn() {
        return Vec::new();
    }
    with_reports(agent, invocation, |reports| {
        if reports.has_failure()? {
            reports.take()
        } else {
            Ok(Vec::new())
        }
    })
}

/// Lists the IDs of the tasks that the agent has handed to the merge queue.
pub(crate) fn list_queued_tasks(agent: &Agent, settings: &Settings) -> Vec<String> {
    // `land` reports a queue that can't be read. Here, the worst outcome is a needless reminder.
    let queue = Queue::open(&settings.root, settings);
    let queued = queue
        .and_then(|queue| queue.queued_tasks(&agent.name))
        .unwrap_or_default();
    queued.into_iter().map(|(task, _)| task.key).collect()
}

fn with_reports(
    agent: &Agent,
    invocation: &Invocation,
    read: impl FnOnce(&Reports<'_>) -> agentcoord_land::Result<Vec<String>>,
) -> Vec<String> {
    if agent.is_in_team() {
        return Vec::new();
    }

    // Inside `agentcoord run`, hooks act for a child of the agent that the model's own commands act for.
    let mut names = vec![agent.name.as_str()];
    if !agent.is_subagent {
        names.extend(invocation.agent_name());
    }

    let settings = invocation.settings();
    let root = &settings.root;
    let listener = Listener { names: &names, root };
    // The outcomes stay unheard, and the rest of the hook's work still matters.
    Queue::open(root, settings)
        .and_then(|queue| {
            read(&Reports {
                queue: &queue,
                listener,
            })
        })
        .inspect_err(|error| tracing::debug!(%error, "could not read the merge queue"))
        .unwrap_or_default()
}
