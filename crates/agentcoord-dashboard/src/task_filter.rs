//! Turns the Tasks page's URL into a search, and builds the links to that page.

use agentcoord::core::time::WallMs;
use agentcoord::monitoring::task_state::TaskState;
use agentcoord_views::clock::moment;
use agentcoord_views::error::CliError;
use agentcoord_views::operations::tasks::search::{Criteria, StateFilter};
use agentcoord_views::panes::Pane;

use crate::view::{View, ViewParams, nonempty};

pub(crate) const TASKS: View = View::Pane(Pane::Tasks);

/// The value of `tag` that selects the tasks without any.
pub(crate) const NO_TAG: &str = "(none)";
// Values of `state` that stand for several states.
pub(crate) const UNFINISHED: &str = "unfinished";
pub(crate) const FINISHED: &str = "finished";

pub(crate) fn parse_criteria(params: &ViewParams) -> Result<Criteria, CliError> {
    let is_untagged = params.tag == NO_TAG;

    Ok(Criteria {
        states: parse_states(&params.state).map_err(CliError::invalid)?,
        tags: Vec::from_iter(if is_untagged { None } else { nonempty(&params.tag) }),
        is_untagged,
        group: nonempty(&params.group),
        key: nonempty(&params.key),
        claimed_by: nonempty(&params.agent),
        error: nonempty(&params.error),
        words: params
            .search
            .to_lowercase()
            .split_whitespace()
            .map(str::to_owned)
            .collect(),
        since: parse_time("since", &params.since)?,
        until: parse_time("until", &params.until)?,
        ..Criteria::default()
    })
}

pub(crate) fn is_finished(state: TaskState) -> bool {
    state.statuses().iter().all(|status| status.is_final())
}

fn parse_states(words: &str) -> Result<Vec<StateFilter>, String> {
    let mut states = Vec::new();
    for word in words.split(',').filter(|word| !word.is_empty()) {
        if [UNFINISHED, FINISHED].contains(&word) {
            let all = TaskState::ALL.into_iter();
            states.extend(
                all.filter(|state| is_finished(*state) == (word == FINISHED))
                    .map(StateFilter::State),
            );
        } else if let Some(state) = TaskState::ALL.into_iter().find(|state| state.word() == word) {
            // Unlike `--status`, `blocked` and `scheduled` mean the states, so that a list agrees with its count.
            states.push(StateFilter::State(state));
        } else {
            states.push(StateFilter::parse(word).map_err(|error| format!("state: {error}"))?);
        }
    }
    Ok(states)
}

pub(crate) fn parse_time(name: &str, text: &str) -> Result<Option<WallMs>, CliError> {
    if text.is_empty() {
        return Ok(None);
    }
    let parsed = moment::parse_past(text);
    // Nothing prints these, so they'd pile up.
    drop(moment::take_notes());
    parsed
        .map(|at| Some(at.0))
        .map_err(|error| CliError::invalid(format!("{name}: {error}")))
}

impl ViewParams {
    pub(crate) fn for_tag(tag: &str) -> Self {
        Self {
            tag: if tag.is_empty() { NO_TAG } else { tag }.to_owned(),
            ..Self::default()
        }
    }

    pub(crate) fn for_group(group: &str) -> Self {
        Self {
            group: group.to_owned(),
            ..Self::default()
        }
    }

    /// The URL of the first page of the tasks that pass these filters, in this state or, if it's empty, in any.
    pub(crate) fn tasks_url(&self, state: &str) -> String {
        TASKS.url_with(&Self {
            state: state.to_owned(),
            cursor: String::new(),
            ..self.clone()
        })
    }

    /// Whether anything but the state narrows the tasks down.
    pub(crate) fn filters_tasks(&self) -> bool {
        let values = [
            &self.search,
            &self.key,
            &self.group,
            &self.tag,
            &self.agent,
            &self.error,
            &self.since,
            &self.until,
        ];
        values.iter().any(|value| !value.is_empty())
    }
}
