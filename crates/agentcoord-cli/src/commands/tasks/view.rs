//! How the outcome of a claim appears in command output.

use agentcoord_land::{LandContext, Switched, Work};
use agentcoord_views::error::CliError;
use agentcoord_views::exit::Exit;
use agentcoord_views::operations::landings::describe_switch;
use agentcoord_views::output::text::task_label;
use agentcoord_views::output::{Page, Render, Taken, Tone};
use agentcoord_views::tasks::view::TaskView;
use agentcoord_views::tasks::view::details::{Audience, print_details};
use agentcoord_views::tasks::view::one::OneTask;
use serde::Serialize;

use crate::operations::tasks::next::ClaimOutcome;
use crate::operations::tasks::overlap::Overlap;
use crate::operations::tasks::remaining::RemainingTasks;

#[derive(Debug, Serialize)]
pub(crate) struct MaybeTask {
    task: Option<TaskView>,
    /// What's left in the queue. `None` if a task was claimed.
    #[serde(skip_serializing_if = "Option::is_none")]
    left: Option<RemainingTasks>,
    /// The task's branch, if the command has switched to it.
    #[serde(skip_serializing_if = "Option::is_none")]
    switched: Option<Switched>,
    /// The work of others on the files that the task names.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    overlaps: Vec<Overlap>,
    #[serde(skip)]
    waited: bool,
}

impl MaybeTask {
    /// Switches to the branch of the task that was claimed, if any. A new one gets this name, and starts at `from`.
    pub(crate) async fn on_branch(
        outcome: ClaimOutcome,
        queue: LandContext<'_>,
        name: Option<&str>,
        from: Option<&str>,
    ) -> Result<Self, CliError> {
        let ClaimOutcome::Claimed { task, .. } = &outcome else {
            return Ok(outcome.into());
        };

        let switched = queue
            .switch(Work::Task(&task.task, name), from)
            .await
            .map_err(|error| {
                let retry = format!("agentcoord switch {}", task.task.key);
                CliError::from(error).next("you have claimed a task; once that's sorted out, start it", retry)
            })?;
        Ok(Self {
            switched: Some(switched),
            ..outcome.into()
        })
    }
}

impl From<ClaimOutcome> for MaybeTask {
    fn from(outcome: ClaimOutcome) -> Self {
        match outcome {
            ClaimOutcome::Claimed {
                task,
                dependency_results,
                overlaps,
            } => Self {
                task: Some(TaskView::from(*task).with_dependency_results(dependency_results)),
                left: None,
                switched: None,
                overlaps,
                waited: false,
            },
            ClaimOutcome::NothingToClaim { waited, remaining } => Self {
                task: None,
                left: Some(remaining),
                switched: None,
                overlaps: Vec::new(),
                waited,
            },
        }
    }
}

impl Render for MaybeTask {
    fn table(&self, page: &mut Page) {
        match &self.task {
            Some(task) => print_details(task, Audience::Claimant, page),
            None if !self.left.as_ref().is_some_and(RemainingTasks::may_become_available) => {
                page.line("no task to claim");
            }
            None if self.waited => page.line("no task to claim yet"),
            None => {
                page.line("no task to claim   (to wait for one: agentcoord tasks claim --until-empty --wait 10m)");
            }
        }

        for overlap in &self.overlaps {
            page.toned(Tone::Warn, overlap.to_string());
        }
        if let Some(left) = &self.left {
            page.line(left.to_string());
        }
        if let Some(switched) = &self.switched {
            page.gap();
            describe_switch(switched, page);
        }
    }

    fn ids(&self) -> Vec<String> {
        self.task.iter().map(|task| task.id.clone()).collect()
    }

    fn exit(&self) -> Exit {
        if self.task.is_some() { Exit::Done } else { Exit::Nothing }
    }

    fn taken(&self) -> Option<Taken> {
        let TaskView { id, title, .. } = self.task.as_ref()?;
        Some(Taken {
            fact: format!("{} is claimed", task_label(id, title)),
            undo: format!("tasks release {id}"),
        })
    }
}

/// Prints the task that was completed, followed by the one that was claimed next.
pub(crate) fn print_done_and_next(done: Option<&OneTask>, next: Option<&MaybeTask>, page: &mut Page) {
    if let Some(done) = done {
        page.line(format!("completed {}", task_label(&done.task.id, &done.task.title)));
    }
    if let Some(next) = next {
        page.gap();
        next.table(page);
    }
}
