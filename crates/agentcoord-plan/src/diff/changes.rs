//! What an import changes in the queue: first decided for all items, then written, or with `--dry-run` only shown.

use agentcoord::core::op::{Actor, Verb};
use agentcoord::core::task::{CancelTask, CreateTasks, NewTask, RedriveTask, SettleTask, UpdateTask};
use agentcoord_caller::IfUnknown;

use super::view::{Shown, View};
use crate::context::Context;
use crate::error::CliError;

/// A request about one task.
#[derive(Debug)]
pub(super) enum Step {
    Create(Box<NewTask>),
    Redrive(RedriveTask),
    Update(UpdateTask),
    Settle(SettleTask),
    Cancel(CancelTask),
}

/// What happens to the task of one item; nothing when there is no step.
#[derive(Debug, Default)]
pub(super) struct Change {
    pub(super) title: String,
    /// The task, if it exists.
    pub(super) id: Option<String>,
    /// Its former title, if that changes.
    pub(super) was: Option<String>,
    /// The titles of the tasks that come first.
    pub(super) after: Vec<String>,
    pub(super) steps: Vec<Step>,
}

impl Change {
    fn word(&self) -> Option<&'static str> {
        match self.steps.last()? {
            Step::Create(_) => Some("create"),
            Step::Redrive(_) | Step::Update(_) => Some("update"),
            Step::Settle(_) => Some("complete"),
            Step::Cancel(_) => Some("cancel"),
        }
    }
}

/// Writes the changes, or only shows them.
///
/// # Errors
/// Those of the verbs.
pub(super) async fn run(context: &Context, changes: Vec<Change>, dry_run: bool) -> Result<View, CliError> {
    let mut view = if dry_run { View::dry() } else { View::default() };
    let mut new = Vec::new();
    let actor = match dry_run {
        // A dry run writes nothing, and so must not register an agent.
        true => Actor::System,
        false => context.invocation().principal(IfUnknown::Register).await?.actor,
    };
    for change in changes {
        let word = change.word();
        match word {
            Some("create") => view.created += usize::from(dry_run),
            Some("update") => view.updated += 1,
            Some(_) => view.closed += 1,
            None => view.duplicates += 1,
        }
        let Change {
            title,
            id,
            was,
            after,
            steps,
        } = change;
        view.items.extend(id.clone());
        if dry_run {
            if let Some(change) = word {
                view.show(Shown {
                    change,
                    id,
                    title,
                    was,
                    after,
                });
            }
            continue;
        }
        for step in steps {
            let connection = context.connection().await?;
            match step {
                Step::Create(task) => new.push(*task),
                Step::Redrive(body) => drop(connection.run(&actor, body).await?),
                Step::Update(body) => drop(connection.run(&actor, body).await?),
                Step::Settle(body) => drop(connection.run(&actor, body).await?),
                Step::Cancel(body) => drop(connection.run(&actor, body).await?),
            }
        }
    }
    while !new.is_empty() {
        // New tasks go together, because each request is a round trip. A request has limits.
        let later = new.split_off(CreateTasks::chunk(new.iter()));
        let body = CreateTasks {
            tasks: std::mem::replace(&mut new, later),
        };
        for task in context.connection().await?.run(&actor, body).await?.items {
            *(if task.duplicate {
                &mut view.duplicates
            } else {
                &mut view.created
            }) += 1;
            view.items.push(task.key);
        }
    }
    Ok(view)
}

/// Checks a new task, and returns it with its derived fields.
///
/// # Errors
/// A sentence that names the wrong field.
pub(super) fn checked(task: NewTask) -> Result<NewTask, String> {
    let mut sealed = CreateTasks::new(vec![task]);
    sealed.validate().map_err(|e| e.to_string())?;
    Ok(sealed.tasks.remove(0))
}
