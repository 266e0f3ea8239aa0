//! Compares a plan with the queue.
//!
//! Each import makes the queue match the plan, except that it leaves alone any task that an agent has started or
//! finished.

use std::collections::BTreeMap;

use agentcoord::Store;
use agentcoord::core::task::{NewTask, SettleTask};

use super::changes::{Change, Diff, Edit, ExistingTask};
use super::order::{Cycle, sort_topologically};
use crate::error::PlanError;
use crate::invalid_entries::MAX_LISTED_PROBLEMS;
use crate::item::{Item, ItemState};
use crate::matching::{IdAllocator, ImportedTask, Matches, find_imported_tasks};
use crate::reporter::Reporter;
use crate::validation::seal_and_validate;
use crate::warning::{Mismatch, Warning};

/// Tasks that a person or another tool maintains in a file.
#[derive(Debug)]
pub struct Plan {
    /// What distinguishes this plan from others. The ids of its tasks are derived from it.
    key: String,
    /// What messages call it.
    file: String,
    items: Vec<Item>,
    /// The indices of the items, with each after its dependencies.
    order: Vec<usize>,
}

impl Plan {
    pub(crate) fn at_path(path: &str, mut items: Vec<Item>) -> Result<Self, PlanError> {
        append_origins(&mut items, Some(path));
        Self::new(path.to_owned(), path.to_owned(), items)
    }

    pub(crate) fn without_path(key: String, file: String, mut items: Vec<Item>) -> Result<Self, PlanError> {
        append_origins(&mut items, None);
        Self::new(key, file, items)
    }

    fn new(key: String, file: String, items: Vec<Item>) -> Result<Self, PlanError> {
        let order = sort_topologically(&items).map_err(|Cycle(cycle)| PlanError::DependencyCycle {
            file: file.clone(),
            titles: cycle.iter().map(|&index| items[index].title.clone()).collect(),
        })?;

        Ok(Self {
            key,
            file,
            items,
            order,
        })
    }

    /// Works out which tasks have to be created, updated or completed, and warns about differences that will remain.
    pub async fn diff(self, store: &Store, reporter: &dyn Reporter) -> Result<Diff, PlanError> {
        let (Matches { mut by_item, orphans }, ids) = find_imported_tasks(store, &self.key, &self.items).await?;
        let mut builder = DiffBuilder::new(&self, ids);

        for &index in &self.order {
            match by_item[index].take() {
                Some(task) => builder.add_existing_task(index, task),
                None if self.items[index].is_open() => builder.add_new_task(index),
                None => {}
            }
        }

        for task in orphans.iter().filter(|task| task.is_queued()) {
            builder.record_mismatch(Mismatch::Removed, task.to_string());
        }
        builder.finish(reporter)
    }
}

/// Ends each description by saying where the item comes from, so that the agent who claims it can find the whole plan.
fn append_origins(items: &mut [Item], path: Option<&str>) {
    for item in items {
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
        (Some(path), "") => Some(format!("From {path}")),
        (Some(path), location) => Some(format!("From {path}: {location}")),
        (None, "") => None,
        (None, location) => Some(format!("From {location}")),
    }
}

/// An unfinished task that other tasks can wait for.
#[derive(Debug)]
struct Blocker<'a> {
    task_id: String,
    title: &'a str,
    /// Whether this import creates it.
    is_new: bool,
}

/// Decides what happens to each item's task. Items must be added after their dependencies.
struct DiffBuilder<'a> {
    plan: &'a Plan,
    ids: IdAllocator,
    /// By the index of their item.
    blockers: BTreeMap<usize, Blocker<'a>>,
    changes: Vec<Change>,
    /// Why items can't become tasks.
    problems: Vec<String>,
    mismatches: BTreeMap<Mismatch, Vec<String>>,
}

impl<'a> DiffBuilder<'a> {
    fn new(plan: &'a Plan, ids: IdAllocator) -> Self {
        Self {
            plan,
            ids,
            blockers: BTreeMap::new(),
            changes: Vec::new(),
            problems: Vec::new(),
            mismatches: BTreeMap::new(),
        }
    }

    fn add_new_task(&mut self, index: usize) {
        let item = &self.plan.items[index];
        let identity = self.ids.allocate(item);
        let blocker = Blocker {
            task_id: identity.id.to_string(),
            title: &item.title,
            is_new: true,
        };

        let task = NewTask {
            id: identity.id,
            key: Some(identity.idempotency_key),
            depends_on: self.blockers_for(item).map(|blocker| blocker.task_id.clone()).collect(),
            ..desired_task(item)
        };
        match seal_and_validate(task) {
            Ok(task) => self.changes.push(Change::Create {
                task: Box::new(task),
                dependency_titles: self
                    .blockers_for(item)
                    .map(|blocker| blocker.title.to_owned())
                    .collect(),
            }),
            Err(error) => self.problems.push(format!("`{}`: {error}", item.title)),
        }

        self.blockers.insert(index, blocker);
    }

    fn add_existing_task(&mut self, index: usize, task: ImportedTask) {
        let item = &self.plan.items[index];

        if item.is_open() && !task.status.is_final() {
            self.check_for_new_dependencies(item, &task);
            let blocker = Blocker {
                task_id: task.short_id.clone(),
                title: &item.title,
                is_new: false,
            };
            self.blockers.insert(index, blocker);
        }

        let edit = match item.state {
            ItemState::Open => self.sync_open_item(item, &task),
            ItemState::Done => self.sync_done_item(&task),
            ItemState::Other => None,
        };

        // An open item is reported even if its task stays as it is.
        if edit.is_some() || item.is_open() {
            self.changes.push(Change::Existing(ExistingTask {
                short_id: task.short_id,
                current_title: task.title,
                new_title: item.title.clone(),
                edits: edit.into_iter().collect(),
            }));
        }
    }

    /// A task gets its dependencies when it's created, so all that can be done about later ones is to warn.
    fn check_for_new_dependencies(&mut self, item: &Item, task: &ImportedTask) {
        let titles: Vec<&str> = self
            .blockers_for(item)
            .filter(|blocker| blocker.is_new)
            .map(|blocker| blocker.title)
            .collect();

        if !titles.is_empty() {
            self.record_mismatch(Mismatch::NewDependencies, format!("{task}: {}", titles.join(", ")));
        }
    }

    fn sync_open_item(&mut self, item: &Item, task: &ImportedTask) -> Option<Edit> {
        if task.is_up_to_date(item) {
            if task.status.is_final() {
                self.record_mismatch(Mismatch::OpenButFinished, format!("{task}, {}", task.status.word()));
            }
            return None;
        }

        if task.is_queued() {
            return Some(Edit::Update(task.build_update(item, desired_task(item))));
        }

        let description = if item.title == task.title {
            task.to_string()
        } else {
            format!("{task}, there `{}`", item.title)
        };
        self.record_mismatch(Mismatch::EditedButStarted, description);
        None
    }

    fn sync_done_item(&mut self, task: &ImportedTask) -> Option<Edit> {
        if task.is_queued() {
            return Some(Edit::Complete(SettleTask {
                key: task.short_id.clone(),
                note: Some(format!("done in {}", self.plan.file)),
            }));
        }

        if !task.status.is_final() {
            self.record_mismatch(Mismatch::DoneButClaimed, task.to_string());
        }
        None
    }

    fn blockers_for(&self, item: &Item) -> impl Iterator<Item = &Blocker<'a>> {
        item.dependencies.iter().filter_map(|index| self.blockers.get(index))
    }

    fn record_mismatch(&mut self, mismatch: Mismatch, description: String) {
        self.mismatches.entry(mismatch).or_default().push(description);
    }

    fn finish(mut self, reporter: &dyn Reporter) -> Result<Diff, PlanError> {
        let file = &self.plan.file;

        if !self.problems.is_empty() {
            let count = self.problems.len();
            self.problems.truncate(MAX_LISTED_PROBLEMS);
            return Err(PlanError::InvalidItems {
                file: file.clone(),
                count,
                reasons: self.problems,
            });
        }

        for (mismatch, tasks) in self.mismatches {
            let file = file.clone();
            reporter.warn(&Warning::OutOfSync { file, mismatch, tasks });
        }
        Ok(Diff { changes: self.changes })
    }
}

/// The task that an item describes, apart from its identity and dependencies.
fn desired_task(item: &Item) -> NewTask {
    let defaults = NewTask::titled(item.title.clone());
    NewTask {
        description: item.description.clone(),
        tags: item.tags.clone(),
        priority: item.priority.unwrap_or(defaults.priority),
        ..defaults
    }
}
