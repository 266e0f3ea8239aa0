//! Matches a replay's list of subtasks with the ones that an earlier run has created.

use std::collections::{HashMap, VecDeque};

use agentcoord_core::task::{NewTask, TaskInput};
use agentcoord_core::workflow::{SavedStep, StepKind};
use agentcoord_core::{Error, Noun, boxed};
use agentcoord_util::digest::digest;

use crate::replay::Event;
use crate::run::Call;
use crate::task::Task;
use crate::workflow::WorkflowError;

impl Task {
    /// Puts a list in the order in which its subtasks were created, and returns each one with its place in the list.
    /// Fails the task if the list has other contents.
    #[boxed]
    pub(super) async fn arrange_subtasks(
        &self,
        call: &Call,
        tasks: Vec<NewTask>,
    ) -> Result<Vec<(usize, NewTask)>, WorkflowError> {
        let saved = self.find_saved(call).await?;
        let digest = digest_list(&tasks);
        let Some(saved) = saved.filter(|saved| saved.value.is_some() || !saved.targets.is_empty()) else {
            call.record(Event::Listed(digest));
            return Ok(tasks.into_iter().enumerate().collect());
        };

        if let StepKind::Subtasks { count } = saved.kind
            && count as usize != tasks.len()
        {
            return Err(refuse_list(call, &format!("it has {} instead of {count}", tasks.len())));
        }
        if !self.run().replay().history.has_other_list(call.name(), &digest) {
            return Ok(tasks.into_iter().enumerate().collect());
        }

        let ranks = self.rank_subtasks(call, &tasks, &saved).await?;
        let mut arranged = Vec::from_iter(tasks.into_iter().enumerate());
        arranged.sort_by_key(|(place, _)| ranks[*place]);
        // The rest are about to be created in this order.
        if saved.targets.len() < arranged.len() {
            call.record(Event::Listed(digest_list(arranged.iter().map(|(_, task)| task))));
        }
        Ok(arranged)
    }

    /// Returns the number of the subtask that stands for each of `tasks`. Those that don't have one yet come last.
    async fn rank_subtasks(
        &self,
        call: &Call,
        tasks: &[NewTask],
        saved: &SavedStep,
    ) -> Result<Vec<usize>, WorkflowError> {
        let store = self.patient_client().store().await?;
        let keys = &saved.targets;
        let (found, inputs) = tokio::try_join!(store.task_records(keys), store.task_inputs(keys))?;
        let mut records = Vec::new();
        for (record, key) in found.into_iter().zip(keys) {
            records.push(record.ok_or_else(|| Error::not_found(Noun::Task, key))?);
        }
        let descriptions = store.task_descriptions(&records).await?;

        let mut unmatched = HashMap::<_, VecDeque<usize>>::new();
        for (place, task) in tasks.iter().enumerate() {
            unmatched.entry(identify_new(task)).or_default().push_back(place);
        }

        let mut ranks = vec![usize::MAX; tasks.len()];
        let mut others = Vec::new();
        for (rank, record) in records.iter().enumerate() {
            let work = identify(&record.title, descriptions[rank].as_deref(), &inputs[rank]);
            match unmatched.get_mut(&work).and_then(VecDeque::pop_front) {
                Some(place) => ranks[place] = rank,
                None => others.push(rank),
            }
        }

        // A deploy may have added fields with defaults to the payloads.
        for rank in others {
            let title = &records[rank].title;
            let is_same = |task: &NewTask| {
                task.title == *title && task.description == descriptions[rank] && inputs[rank].is_repeated_by(task)
            };
            let Some(place) = (0..tasks.len()).find(|place| ranks[*place] == usize::MAX && is_same(&tasks[*place]))
            else {
                let difference = format!("none has the title, description and payload of task {}", keys[rank]);
                return Err(refuse_list(call, &difference));
            };
            ranks[place] = rank;
        }
        Ok(ranks)
    }
}

fn refuse_list(call: &Call, difference: &str) -> WorkflowError {
    call.fail_task(format!(
        "its list of subtasks has changed ({difference}), so the outcomes belong to the earlier one; make the list in a \
         step. To use the new list, run {}",
        call.redo_command()
    ))
}

fn digest_list<'a>(tasks: impl IntoIterator<Item = &'a NewTask>) -> String {
    digest(tasks.into_iter().flat_map(identify_new))
}

fn identify_new(task: &NewTask) -> Vec<String> {
    identify(&task.title, task.description.as_deref(), &TaskInput::of(task))
}

/// Identifies the work in a subtask. A deploy may change how it's scheduled.
fn identify(title: &str, description: Option<&str>, input: &TaskInput) -> Vec<String> {
    let payload = sort_keys(input.payload.as_deref().unwrap_or_default());
    let mut parts = vec![title.to_owned(), description.unwrap_or_default().to_owned(), payload];
    // Without arguments, the digest has to be the one that earlier releases have saved.
    parts.extend(input.arguments.as_deref().map(sort_keys).filter(|json| json != "{}"));
    parts
}

/// The keys of a hash map come in a different order each time.
fn sort_keys(json: &str) -> String {
    match serde_json::from_str::<serde_json::Value>(json) {
        Ok(mut value) => {
            value.sort_all_objects();
            value.to_string()
        }
        Err(_) => json.to_owned(),
    }
}
