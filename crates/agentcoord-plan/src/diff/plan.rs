//! Compares a plan with the queue.
//!
//! Each import makes the queue match the plan, except that it leaves alone any task that an agent has started or
//! finished.

use agentcoord::backend::Store;
use agentcoord::core::task::NewTask;

use super::absent::{add_absent_items, add_deleted_entries};
use super::builder::DiffBuilder;
use super::changes::{Diff, Edit};
use super::queue::{Slot, load_slots};
use super::schedule::{Decision, Schedule, schedule};
use crate::error::PlanError;
use crate::formats::backlog;
use crate::item::{Item, ItemState, UnknownLabel, Wording};
use crate::matching::{ImportedTask, find_imported_tasks};
use crate::order::sort_topologically;
use crate::origin::ORIGIN_PREFIX;
use crate::progress::Progress;
use crate::reporter::Reporter;
use crate::touches::find_touched_paths;
use crate::warning::{Mismatch, SkipReason, Warning, excerpt};

/// Tasks that a person or another tool maintains in a file.
#[derive(Debug)]
pub struct Plan {
    /// What distinguishes this plan from others. The ids of its tasks are derived from it.
    key: String,
    /// What messages call it.
    file: String,
    /// None of them wait for each other in a cycle.
    items: Vec<Item>,
    /// Whether an unrelated list may have been imported with the same key and the same ids.
    pub(crate) may_share_ids: bool,
    pub(crate) ignores_pruned: bool,
}

impl Plan {
    /// `path` is what the descriptions of the tasks refer to.
    pub(crate) fn new(key: String, file: String, path: Option<&str>, mut items: Vec<Item>) -> Self {
        for item in &mut items {
            item.touches = find_touched_paths(item);
        }
        append_origins(&mut items, path);
        Self {
            key,
            file,
            items,
            may_share_ids: false,
            ignores_pruned: false,
        }
    }

    pub(crate) fn key(&self) -> &str {
        &self.key
    }

    pub(crate) fn items(&self) -> &[Item] {
        &self.items
    }

    pub(crate) fn items_mut(&mut self) -> &mut [Item] {
        &mut self.items
    }

    /// Returns whether it comes from JSON or YAML, where each item has an ID.
    #[must_use]
    pub fn is_structured(&self) -> bool {
        self.items.iter().any(|item| item.id.is_some())
    }

    /// Returns whether it's a single task, whose dependencies are in other files.
    #[must_use]
    pub fn is_task_file(&self) -> bool {
        self.key == backlog::PLAN_KEY
    }

    /// Returns, for each item, the open items that it waits for, or else one without a task that holds it up.
    /// `is_done` says whether an unknown label stands for finished work.
    pub(crate) fn find_order(&self, is_done: &dyn Fn(&UnknownLabel) -> bool) -> Vec<Result<Vec<usize>, usize>> {
        let mut items = self.items.clone();
        for item in &mut items {
            item.unknown_label.take_if(|label| is_done(label));
        }

        let count = items.len();
        let schedule = schedule(&items, &sort_topologically(&items), vec![Slot::default(); count]);
        let slots = &schedule.graph.slots;

        let mut order = Vec::with_capacity(count);
        for (decision, slot) in schedule.decisions.iter().zip(slots) {
            order.push(match decision {
                Decision::Postpone(obstacle) => Err(*obstacle),
                _ => Ok(list_awaited_items(slot, slots, count)),
            });
        }
        order
    }

    /// Works out which tasks have to be created, updated or closed, and warns about differences that will remain.
    pub async fn diff(mut self, store: &Store, reporter: &dyn Reporter) -> Result<Diff, PlanError> {
        let (mut matches, mut ids) = find_imported_tasks(store, &self.key, &self.items).await?;
        for (item, task) in self.items.iter().zip(&mut matches.by_item) {
            task.take_if(|task| self.ignores_pruned && task.is_pruned && item.is_open());
        }
        let may_be_tracker = self.is_structured() || self.items.iter().all(Item::is_group);
        let mut by_item = add_absent_items(store, &mut self.items, matches).await?;
        if may_be_tracker {
            add_deleted_entries(store, &self.key, &mut self.items, &mut by_item).await?;
        }
        if self.may_share_ids {
            self.ensure_same_titles(&by_item)?;
        }
        let doubtful = reopen_doubtful_items(&mut self.items, &by_item);
        let items = &self.items;

        let records: Vec<_> = by_item.iter().map(|task| Some(&task.as_ref()?.record)).collect();
        let order = sort_topologically(items);
        let schedule = schedule(items, &order, load_slots(store, &records).await?);

        let mut builder = DiffBuilder::new(&self.file, items, &schedule);
        for description in doubtful {
            builder.record(Mismatch::DoubtfulState, description);
        }

        for index in order {
            let Some(task) = &by_item[index] else { continue };
            let item = &items[index];

            let mut edits = Vec::from_iter(sync_content(item, task, &mut builder));
            if item.state == ItemState::Deleted && schedule.decisions[index] == Decision::Complete {
                edits.extend(task.build_edit(&describe_deletion(item)).map(Edit::Update));
            }
            edits.extend(builder.follow_decision(index, &task.record));

            // An open item is reported even if its task stays as it is.
            if !edits.is_empty() || item.is_open() {
                builder.add_existing(&task.record, &item.title, edits);
            }
        }

        builder.add_new_tasks(|index| ids.identify(&items[index], desired_task(&items[index])));

        report_items_without_tasks(items, &by_item, &schedule, &mut builder, reporter);

        builder.finish(store, reporter).await
    }

    /// Fails if an item has the id of a task with another title, which may come from another list.
    fn ensure_same_titles(&self, tasks: &[Option<ImportedTask>]) -> Result<(), PlanError> {
        for (item, task) in self.items.iter().zip(tasks) {
            if let Some(task) = task.as_ref().filter(|task| !task.is_pruned && !task.has_title_of(item)) {
                return Err(PlanError::TakenId {
                    file: self.file.clone(),
                    title: item.title.clone(),
                    task_id: task.record.key.clone(),
                    task_title: task.record.title.clone(),
                });
            }
        }
        Ok(())
    }
}

/// Describes a task that's only completed to release others. With its own text, it would pass for its item's work if
/// that came back.
fn describe_deletion(item: &Item) -> Item {
    Item {
        description: Some("This was deleted from its plan before it was done.".to_owned()),
        ..Item::titled(&format!("Deleted: {}", excerpt(&item.title)))
    }
}

/// Lists the items that `slot` waits for. The slots from `item_count` on are checkpoints, which stand for the items
/// that they wait for.
fn list_awaited_items(slot: &Slot, slots: &[Slot], item_count: usize) -> Vec<usize> {
    let mut awaited = Vec::new();

    for &other in &slot.waits_for {
        if other < item_count {
            awaited.push(other);
        } else {
            awaited.extend(slots[other].waits_for.range(..item_count));
        }
    }
    awaited
}

/// Reports the items that get no task because of their state, and those that get a new one although they've been
/// started.
fn report_items_without_tasks(
    items: &[Item],
    tasks: &[Option<ImportedTask>],
    schedule: &Schedule,
    builder: &mut DiffBuilder<'_>,
    reporter: &dyn Reporter,
) {
    let mut left_out = Vec::new();
    for (index, item) in items.iter().enumerate().filter(|&(index, _)| tasks[index].is_none()) {
        match item.state {
            ItemState::Cancelled | ItemState::Deferred | ItemState::Blocked | ItemState::Undecided => {
                left_out.push(format!("{} ({})", item.title, item.state.name()));
            }
            ItemState::Started if schedule.decisions[index] == Decision::Create => {
                builder.record(Mismatch::StartedButQueued, item.title.clone());
            }
            _ => {}
        }
    }

    if let Some(warning) = Warning::skipped(SkipReason::OtherStatus, left_out) {
        reporter.warn(&warning);
    }
}

/// Reopens the items whose state was only guessed from wording such as `(done)`, if that wording hasn't changed since
/// their tasks were imported. It can't be news about the task in that case. Returns a description of each.
fn reopen_doubtful_items(items: &mut [Item], tasks: &[Option<ImportedTask>]) -> Vec<String> {
    let mut reopened = Vec::new();

    for (index, task) in tasks.iter().enumerate() {
        let (Some(task), Some(wording)) = (task, items[index].guessed_from) else {
            continue;
        };
        if items[index].is_open() || matches!(task.progress(), Progress::Completed | Progress::Suspended) {
            continue;
        }

        let (Wording::Title(source) | Wording::Description(source)) = wording;
        let is_unchanged = match &tasks[source] {
            Some(source_task) => {
                source_task.has_text_of(&items[source])
                    || (wording == Wording::Title(source) && source_task.record.title == items[source].title)
            }
            // A section has no task, but its heading is part of each description.
            None => task.has_text_of(&items[index]),
        };
        if is_unchanged {
            reopened.push(format!("{task}, {}", items[index].state.name()));
            items[index].state = ItemState::Open;
        }
    }
    reopened
}

/// Returns the edit that brings a task's text, tags and priority up to date, unless an agent has started it.
fn sync_content(item: &Item, task: &ImportedTask, builder: &mut DiffBuilder<'_>) -> Option<Edit> {
    let progress = task.progress();
    if !item.is_open() {
        if progress == Progress::Claimed && item.state != ItemState::Unknown {
            builder.record(Mismatch::ClosedButClaimed, format!("{task}, {}", item.state.name()));
        }
        return None;
    }

    let Some(edit) = task.build_edit(item) else {
        if matches!(progress, Progress::Completed | Progress::Abandoned) {
            builder.record(
                Mismatch::OpenButFinished,
                format!("{task}, {}", task.record.status.word()),
            );
        }
        return None;
    };
    if task.is_waiting() {
        return Some(Edit::Update(edit));
    }

    let description = if item.title == task.record.title {
        task.to_string()
    } else {
        format!("{task}, now `{}`", item.title)
    };
    builder.record(Mismatch::EditedButStarted, description);
    None
}

/// Ends each description by saying where the item comes from, so that the agent who claims it can find the whole plan.
fn append_origins(items: &mut [Item], path: Option<&str>) {
    for item in items.iter_mut().filter(|item| !item.is_group()) {
        let Some(origin) = describe_origin(item, path) else {
            continue;
        };
        item.description = Some(match &item.description {
            Some(description) => format!("{description}\n\n{origin}"),
            None => origin,
        });
    }
}

fn describe_origin(item: &Item, path: Option<&str>) -> Option<String> {
    let location = match (item.id.as_deref(), item.context.as_str()) {
        (Some(id), "") => id.to_owned(),
        (Some(id), context) => format!("{id}, {context}"),
        (None, context) => context.to_owned(),
    };

    match (path, location.as_str()) {
        (Some(path), "") => Some(format!("{ORIGIN_PREFIX}{path}")),
        (Some(path), location) => Some(format!("{ORIGIN_PREFIX}{path}: {location}")),
        (None, "") => None,
        (None, location) => Some(format!("{ORIGIN_PREFIX}{location}")),
    }
}

/// The task for a text that's been cut from the plan at `path`.
pub(crate) fn describe_excerpt(title: &str, text: String, context: &str, path: &str) -> NewTask {
    let item = Item {
        description: Some(text),
        context: context.to_owned(),
        ..Item::titled(title)
    };
    desired_task(&Plan::new(String::new(), String::new(), Some(path), vec![item]).items[0])
}

/// The task that an item describes, apart from its identity and dependencies.
pub(crate) fn desired_task(item: &Item) -> NewTask {
    let mut task = NewTask::titled(item.title.clone());
    task.priority = item.priority.unwrap_or(task.priority);
    task.description = item.description.clone();
    task.tags = item.tags.clone();
    task.touches = item.touches.clone();
    task
}
