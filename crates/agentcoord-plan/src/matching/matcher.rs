//! The tasks that earlier imports of a plan have created. Their ids follow from the name of the plan and the id or the number
//! of the item, so no index is needed to find them, and two imports at the same time create each task once.
//!
//! Items of Markdown have no ids. The task of such an item is the one that had its text the last time. If the text was
//! corrected, it is the one with a similar title at the same place.

use std::collections::{BTreeMap, VecDeque};

use agentcoord::Store;
use agentcoord::core::ids::Id;
use agentcoord::core::op::sha256;
use agentcoord::core::record::TaskRecord;
use agentcoord::core::table::Keyed;
use agentcoord::core::task::{NewTask, TaskStatus, UpdateTask};

use super::item::{Item, State};
use crate::error::CliError;

/// The beginning of the name of a description that an import has changed.
const CHANGED: &str = "plan-";
/// Tasks in one lookup.
const LOOK: usize = 1_000;
/// Tasks that a corrected title is compared with.
const COMPARED: usize = 50;

/// A task of an earlier import.
#[derive(Debug)]
pub(super) struct Known {
    pub(super) key: String,
    pub(super) task: TaskRecord,
    /// Digests of the item as the last import has seen it: of its place, and of its text. People may have changed the task
    /// since then.
    place: String,
    text: String,
}

impl Known {
    fn new(Keyed { key, record: task }: Keyed<TaskRecord>) -> Self {
        let created = || task.key.as_ref()?.rsplit('/').next();
        let trace = task
            .text
            .as_ref()
            .and_then(|name| name.strip_prefix(CHANGED))
            .or_else(created);
        let (place, text) = trace.and_then(|trace| trace.split_at_checked(16)).unwrap_or_default();
        let (place, text) = (place.to_owned(), text.to_owned());
        Self { key, task, place, text }
    }

    /// Returns whether no agent has begun it.
    pub(super) fn waits(&self) -> bool {
        matches!(
            self.task.status,
            TaskStatus::Blocked | TaskStatus::Scheduled | TaskStatus::Pending
        )
    }

    /// Returns whether an item is as it was at the last import.
    pub(super) fn is_as(&self, item: &Item) -> bool {
        self.text == text(item)
    }

    /// Returns how far the title of an item is from that of the task; none if it means another one.
    fn distance(&self, item: &Item) -> Option<usize> {
        let title = &item.title;
        // People note behind an item how it was done, so its title may only have grown.
        if item.state != State::Open {
            return title.contains(&self.task.title).then_some(0);
        }
        let lengths = [title, &self.task.title].map(|title| title.chars().count());
        let longest = lengths[0].max(lengths[1]);
        let numbers = |text: &str| text.chars().filter(char::is_ascii_digit).collect::<String>();
        let most = match self.task.status.is_final() {
            false => longest / 2,
            // A finished task keeps its meaning, so only a slip is corrected there.
            true if numbers(title) == numbers(&self.task.title) => 2,
            true => 0,
        };
        let is_near = lengths[0].abs_diff(lengths[1]) <= most;
        is_near
            .then(|| strsim::levenshtein(title, &self.task.title))
            .filter(|distance| *distance <= most)
    }
}

fn digest(text: &str) -> String {
    sha256(text.as_bytes())[..16].to_owned()
}

fn place(item: &Item) -> String {
    digest(&item.context)
}

fn text(item: &Item) -> String {
    digest(&format!(
        "{}\n{}",
        item.title,
        item.description.as_deref().unwrap_or_default()
    ))
}

/// Returns the request that makes a task what its item says.
pub(super) fn update(known: &Known, item: &Item, task: NewTask) -> UpdateTask {
    let update = UpdateTask::new(
        known.key.clone(),
        NewTask {
            id: known.task.id.clone(),
            ..task
        },
    );
    // The name of the description keeps what this import has seen. The next one tells from it whether the item was
    // changed.
    let name = update
        .text
        .as_ref()
        .map(|_| format!("{CHANGED}{}{}", place(item), text(item)));
    UpdateTask { text: name, ..update }
}

/// Returns the name of an item without an id.
fn numbered(number: usize) -> String {
    format!("#{number}")
}

fn id(plan: &str, item: &str) -> Id {
    sha256(format!("import/{plan}/{item}").as_bytes())[..32]
        .parse()
        .unwrap_or_default()
}

#[derive(Debug)]
pub(super) struct Tasks<'a> {
    plan: &'a str,
    /// The task of each item.
    pub(super) of_items: Vec<Option<Known>>,
    /// Tasks that have lost their items.
    pub(super) left: Vec<Known>,
    /// The first free number.
    next: usize,
}

impl<'a> Tasks<'a> {
    pub(super) async fn find(store: &Store, plan: &'a str, items: &[Item]) -> Result<Self, CliError> {
        let mut tasks = Self {
            plan,
            of_items: items.iter().map(|_| None).collect(),
            left: Vec::new(),
            next: 0,
        };
        let named: Vec<(usize, Id)> = items
            .iter()
            .enumerate()
            .filter_map(|(i, item)| Some((i, id(plan, item.id.as_ref()?))))
            .collect();
        for chunk in named.chunks(LOOK) {
            let ids: Vec<Id> = chunk.iter().map(|(_, id)| id.clone()).collect();
            for ((i, _), task) in chunk.iter().zip(store.tasks_of(&ids).await?) {
                tasks.of_items[*i] = task.map(Known::new);
            }
        }
        // Every item has an id, so no task has to be found by its text.
        if named.len() == items.len() && !items.is_empty() {
            return Ok(tasks);
        }
        let mut former = Vec::new();
        for first in (0..).step_by(LOOK) {
            let ids: Vec<Id> = (first..first + LOOK)
                .map(|number| id(plan, &numbered(number)))
                .collect();
            let found = store.tasks_of(&ids).await?;
            let last = found.iter().rposition(Option::is_some);
            former.extend(found.into_iter().flatten().map(|task| Some(Known::new(task))));
            match last {
                // The id of a task follows from its number, so a number that was used names an earlier task.
                Some(last) => tasks.next = first + last + 1,
                // Finished tasks are deleted after a while, so a plan may have gaps.
                None if first >= items.len() => break,
                None => {}
            }
        }
        tasks.pair(items, former);
        Ok(tasks)
    }

    /// Finds the task of each item without an id: the surest rule first.
    fn pair(&mut self, items: &[Item], mut known: Vec<Option<Known>>) {
        let waiting = known.iter().flatten().filter(|known| known.waits()).count();
        let known = known.as_mut_slice();
        self.pair_by(items, known, |item| Some(text(item)), |known| Some(known.text.clone()));
        let title = |known: &Known| known.task.title.clone();
        self.pair_by(
            items,
            known,
            |item| Some((item.title.clone(), place(item))),
            |known| Some((title(known), known.place.clone())),
        );
        let sure: Vec<bool> = self.of_items.iter().map(Option::is_some).collect();
        // An item that was moved, or has another heading. What an agent has begun or finished elsewhere is another
        // task: plans often end with the same steps.
        self.pair_by(
            items,
            known,
            |item| (item.state == State::Open).then(|| item.title.clone()),
            |known| known.waits().then(|| title(known)),
        );
        let places = places(known, |known| Some(known.place.clone()));
        for (item, task) in self.unpaired(items) {
            let near = places
                .get(&place(item))
                .into_iter()
                .flatten()
                .filter(|i| known[**i].is_some())
                .take(COMPARED);
            let near = near.filter_map(|i| Some((known[*i].as_ref()?.distance(item)?, *i)));
            if let Some((_, nearest)) = near.min() {
                *task = known[nearest].take();
            }
        }
        self.left = known.iter_mut().filter_map(Option::take).collect();
        // If most of the tasks have no item any more, the file has another plan, and what resembles them is new.
        if self.of_items.iter().flatten().filter(|known| known.waits()).count() * 2 < waiting {
            let unsure = self.of_items.iter_mut().zip(sure).filter(|(_, is_sure)| !is_sure);
            self.left.extend(unsure.filter_map(|(task, _)| task.take()));
        }
    }

    fn pair_by<K: Ord>(
        &mut self,
        items: &[Item],
        known: &mut [Option<Known>],
        of_item: impl Fn(&Item) -> Option<K>,
        of_task: impl Fn(&Known) -> Option<K>,
    ) {
        let mut places = places(known, of_task);
        for (item, task) in self.unpaired(items) {
            // Items with equal keys keep the order of their tasks.
            if let Some(first) = of_item(item).and_then(|key| places.get_mut(&key)?.pop_front()) {
                *task = known[first].take();
            }
        }
    }

    /// Returns the items that have neither an id nor a task, each with the room for its task.
    fn unpaired<'s>(&'s mut self, items: &'s [Item]) -> impl Iterator<Item = (&'s Item, &'s mut Option<Known>)> {
        items
            .iter()
            .zip(&mut self.of_items)
            .filter(|(item, task)| task.is_none() && item.id.is_none())
    }

    /// Returns the id of a new task and its key, by which later imports recognise it.
    pub(super) fn begin(&mut self, item: &Item) -> (Id, String) {
        let name = item.id.clone().unwrap_or_else(|| {
            self.next += 1;
            numbered(self.next - 1)
        });
        let id = id(self.plan, &name);
        let key = format!("import/{id}/{}{}", place(item), text(item));
        (id, key)
    }
}

/// Returns the positions of the tasks that have no item yet, in order, by a key.
fn places<K: Ord>(known: &[Option<Known>], key: impl Fn(&Known) -> Option<K>) -> BTreeMap<K, VecDeque<usize>> {
    let mut places: BTreeMap<K, VecDeque<usize>> = BTreeMap::new();
    for (i, key) in known
        .iter()
        .enumerate()
        .filter_map(|(i, task)| Some((i, key(task.as_ref()?)?)))
    {
        places.entry(key).or_default().push_back(i);
    }
    places
}
