//! A plan: tasks that a person or another tool keeps in a file. Each import makes the queue what the file says, but leaves
//! alone what an agent has begun or finished.

use agentcoord::core::task::{NewTask, SettleTask};
use serde_json::json;

use super::changes::{Change, Step, checked};
use super::item::{Item, State, listed};
use super::known::{self, Known, Tasks};
use crate::context::Context;
use crate::error::CliError;

/// Decides what happens to the tasks of the items, in an order in which each comes after those it waits for. `plan` tells it
/// from other plans: its path, or its text if it has none. Messages and descriptions name it by `path`.
///
/// # Errors
/// `INVALID` with the wrong items.
pub(super) async fn changes(
    context: &Context,
    plan: &str,
    path: Option<&str>,
    mut items: Vec<Item>,
) -> Result<Vec<Change>, CliError> {
    let file = path.unwrap_or("stdin");
    for item in &mut items {
        // An agent that claims the task finds the whole plan there.
        let around = item
            .id
            .as_deref()
            .into_iter()
            .chain(Some(item.context.as_str()).filter(|text| !text.is_empty()));
        let around = around.collect::<Vec<_>>().join(", ");
        let place = match (path, around.as_str()) {
            (Some(file), "") => Some(format!("From {file}")),
            (Some(file), around) => Some(format!("From {file}: {around}")),
            (None, "") => None,
            (None, around) => Some(format!("From {around}")),
        };
        let parts: Vec<String> = item.description.take().into_iter().chain(place).collect();
        item.description = Some(parts.join("\n\n")).filter(|text| !text.is_empty());
    }
    let order = order(&items).map_err(|circle| {
        let titles: Vec<String> = circle.iter().map(|i| format!("`{}`", items[*i].title)).collect();
        CliError::invalid(format!(
            "{file}: {} wait for each other; nothing was written",
            titles.join(" and ")
        ))
    })?;
    let mut tasks = Tasks::find(&context.store().await?, plan, &items).await?;
    let (mut changes, mut bad, mut told) = (Vec::new(), Vec::new(), Told::default());
    // The tasks that others can wait for, and whether each is new.
    let mut ids: Vec<Option<(String, bool)>> = vec![None; items.len()];
    for i in order {
        let item = &items[i];
        let first: Vec<(usize, String, bool)> = item
            .after
            .iter()
            .filter_map(|at| ids[*at].clone().map(|(id, is_new)| (*at, id, is_new)))
            .collect();
        let known = tasks.of_items[i].take();
        let mut change = Change {
            title: item.title.clone(),
            ..Change::default()
        };
        let mut task = NewTask::titled(item.title.clone());
        task.description.clone_from(&item.description);
        task.tags.clone_from(&item.tags);
        match known {
            None if item.state != State::Open => continue,
            None => {
                let (id, key) = tasks.begin(item);
                task.priority = item.priority.unwrap_or(task.priority);
                task.depends_on = first.iter().map(|(_, id, _)| id.clone()).collect();
                change.after = first.iter().map(|(at, ..)| items[*at].title.clone()).collect();
                ids[i] = Some((id.to_string(), true));
                match checked(NewTask {
                    id,
                    key: Some(key),
                    ..task
                }) {
                    Ok(task) => change.steps.push(Step::Create(Box::new(task))),
                    Err(why) => bad.push(format!("`{}`: {why}", item.title)),
                }
            }
            Some(known) => {
                change.id = Some(known.key.clone());
                if !known.task.status.is_final() && item.state == State::Open {
                    ids[i] = Some((known.key.clone(), false));
                    let new = first
                        .iter()
                        .filter(|(.., is_new)| *is_new)
                        .map(|(at, ..)| items[*at].title.as_str());
                    let new: Vec<&str> = new.collect();
                    // A task gets its dependencies when it is created. Later ones can only be told.
                    if !new.is_empty() {
                        told.parts.push(format!("{}: {}", name(&known), new.join(", ")));
                    }
                }
                match follow(item, &known, task, file, &mut told) {
                    Some(step) => change.steps.push(step),
                    None if item.state != State::Open => continue,
                    None => {}
                }
                if known.task.title != item.title && !change.steps.is_empty() {
                    change.was = Some(known.task.title);
                }
            }
        }
        changes.push(change);
    }
    if !bad.is_empty() {
        let count = bad.len();
        bad.truncate(super::bad::LISTED);
        let details = json!({"bad": count, "items": bad});
        let message = format!("{file}: {count} of its tasks cannot be created; nothing was written");
        return Err(CliError::invalid(message).details(details).notes(bad));
    }
    told.gone = tasks.left.iter().filter(|known| known.waits()).map(name).collect();
    told.tell(context, file);
    Ok(changes)
}

/// Returns the request that makes a task what its item says, if that needs one.
fn follow(item: &Item, known: &Known, task: NewTask, file: &str, told: &mut Told) -> Option<Step> {
    match item.state {
        State::Done if known.waits() => {
            let note = Some(format!("done in {file}"));
            Some(Step::Settle(SettleTask {
                key: known.key.clone(),
                note,
            }))
        }
        State::Done if !known.task.status.is_final() => {
            told.held.push(name(known));
            None
        }
        State::Open if known.is_as(item) => {
            if known.task.status.is_final() {
                told.ended
                    .push(format!("{}, {}", name(known), known.task.status.word()));
            }
            None
        }
        State::Open if known.waits() => Some(Step::Update(known::update(known, item, task))),
        State::Open => {
            let is_renamed = item.title != known.task.title;
            let there = if is_renamed {
                format!(", there `{}`", item.title)
            } else {
                String::new()
            };
            told.begun.push(name(known) + &there);
            None
        }
        State::Done | State::Other => None,
    }
}

/// Returns a task as notes name it.
fn name(known: &Known) -> String {
    format!("{} ({})", known.task.title, known.key)
}

/// Tasks that differ from the plan, because an import does not change them.
#[derive(Debug, Default)]
struct Told {
    held: Vec<String>,
    ended: Vec<String>,
    begun: Vec<String>,
    gone: Vec<String>,
    parts: Vec<String>,
}

impl Told {
    fn tell(self, context: &Context, file: &str) {
        let notes = [
            (self.ended, format!("open in {file}, but their tasks have ended")),
            (
                self.begun,
                format!("changed in {file}, but an agent has begun or finished them"),
            ),
            (self.held, format!("done in {file}, but an agent works on them")),
            (self.gone, format!("in the queue, but not in {file} any more")),
            (
                self.parts,
                "should wait for new items, but are older than those".to_owned(),
            ),
        ];
        for (tasks, what) in notes.into_iter().filter(|(tasks, _)| !tasks.is_empty()) {
            context.note(&format!("{what}: {}", listed(&tasks)));
        }
    }
}

/// Returns the places of the items, each after those of the open ones that come first.
///
/// # Errors
/// The items of a circle.
fn order(items: &[Item]) -> Result<Vec<usize>, Vec<usize>> {
    #[derive(Clone, Copy, PartialEq, Eq)]
    enum Seen {
        No,
        Open,
        Done,
    }
    let (mut seen, mut order) = (vec![Seen::No; items.len()], Vec::with_capacity(items.len()));
    for first in 0..items.len() {
        // Not recursive: in a long plan, each item can wait for the one before, and the stack has a limit.
        let mut path = if seen[first] == Seen::No {
            vec![(first, 0)]
        } else {
            Vec::new()
        };
        while let Some((i, next)) = path.last_mut() {
            let (at, after) = (*i, items[*i].after.get(*next).copied());
            *next += 1;
            seen[at] = Seen::Open;
            match after {
                Some(after) if items[after].state != State::Open || seen[after] == Seen::Done => {}
                Some(after) if seen[after] == Seen::No => path.push((after, 0)),
                Some(after) => return Err(path.iter().map(|(i, _)| *i).skip_while(|i| *i != after).collect()),
                None => {
                    seen[at] = Seen::Done;
                    order.push(at);
                    path.pop();
                }
            }
        }
    }
    Ok(order)
}
