//! Renders the forms with which a person steers a team, and what has come of them.

use agentcoord::monitoring::task_state::TaskState;
use agentcoord_team::{Fate, RunState, RunTask};
use agentcoord_util::escape::escape_line;
use agentcoord_views::output::grid::RowKind;
use agentcoord_views::panes::command_line::CommandLine;
use maud::{Html, html};

use super::prose::render_prose;
use crate::view::{View, details_url};

/// The actions that these forms submit.
pub(crate) const TELL: &str = "tell";
pub(crate) const DROP: &str = "drop";
pub(crate) const LAND: &str = "land";

/// A way to write to a task or a run.
pub(super) struct MessageForm {
    url: String,
    command: CommandLine,
    label: &'static str,
    /// What becomes of the message.
    effect: &'static str,
}

impl MessageForm {
    /// Returns `None` once it's too late to change the task's work.
    pub(super) fn for_task(run: &RunState, task: &RunTask) -> Option<Self> {
        let (label, effect) = match &task.fate {
            _ if !run.takes_feedback() => return None,
            Fate::Missing { .. } => return None,
            Fate::Landed { .. } | Fate::Unchanged { .. } => ("Request changes", "A follow-up task makes the change."),
            Fate::Asking { .. } => ("Answer", "The agent continues with your answer."),
            Fate::Failed { .. } | Fate::Cancelled { .. } => {
                ("Retry with a message", "An agent tries again, with your message.")
            }
            Fate::Blocked | Fate::Lost | Fate::Unfinished => match task.queued.as_ref().map(|task| TaskState::of(task))
            {
                Some(TaskState::Active) => ("Redirect", "The agent continues with your message, and keeps its work."),
                Some(TaskState::Landing) => ("Request changes", "A follow-up task makes the change."),
                _ => ("Add a message", "The agent that takes this task gets your message."),
            },
        };
        Some(Self {
            url: details_url(RowKind::Task, &task.name.id),
            command: CommandLine::with_values("tell", &[&task.name.id, "…"], Vec::new()),
            label,
            effect,
        })
    }

    pub(super) fn for_run(run: &RunState) -> Option<Self> {
        let branch = &run.target;
        run.takes_feedback().then(|| Self {
            url: View::Run(branch.clone()).url(),
            command: CommandLine::with_values("tell", &[branch, "…"], Vec::new()),
            label: "Request changes",
            effect: "A new task makes the change, anywhere on the branch.",
        })
    }

    /// Renders the form, folded away behind its label.
    pub(super) fn render_folded(&self) -> Html {
        html! { details { summary { (self.label) "…" } (self.render_with(&render_back_button())) } }
    }

    pub(super) fn render(&self) -> Html {
        self.render_with(&Html::default())
    }

    fn render_with(&self, more_buttons: &Html) -> Html {
        html! {
            form.message action=(self.url) data-action=(TELL) {
                textarea name="text" required placeholder=(self.effect) aria-label="Your message" {}
                button.primary { (self.label) } (more_buttons)
                (render_command(&self.command))
            }
        }
    }
}

/// Renders nothing unless the task has work that can still be dropped.
pub(super) fn render_drop_form(run: &RunState, task: &RunTask) -> Html {
    let id = &task.name.id;
    let command = CommandLine::with_values("tasks cancel", &[id], vec!["--revert".to_owned()]);
    let branch = escape_line(&run.target);

    html! {
        @if matches!(task.fate, Fate::Landed { .. } | Fate::Missing { .. }) && run.takes_feedback() {
            details {
                summary { "Drop…" }
                form action=(details_url(RowKind::Task, id)) data-action=(DROP)
                    data-busy={ "Checking " (branch) " without this task…" }
                {
                    p { "This reverts the task and its follow-ups on " (branch) ", and runs the check." }
                    button.danger { "Drop" } (render_back_button())
                    (render_command(&command))
                }
            }
        }
    }
}

pub(super) fn render_land_form(run: &RunState, base: &str) -> Html {
    let branch = &run.target;
    let names = format!("{} on top of {}", escape_line(branch), escape_line(base));

    html! {
        details.land {
            summary.primary { "Land on " (escape_line(base)) "…" }
            form action=(View::Run(branch.clone()).url()) data-action=(LAND) data-digest=[run.tip.as_ref()]
                data-busy={ "Checking " (names) "…" }
            {
                p { "This checks " (names) ", lands it, and deletes the branch." }
                button { "Land" } (render_back_button())
                (render_command(&CommandLine::with_values("land", &[branch], Vec::new())))
            }
        }
    }
}

/// An outcome with several lines has advice, so it stays until it's dismissed.
pub(crate) fn render_outcome(lines: &[String]) -> Html {
    html! { div.lasting[lines.len() > 1] { @for line in lines { p { (render_prose(line)) } } } }
}

fn render_back_button() -> Html {
    html! { " " button type="reset" { "go back" } }
}

fn render_command(command: &CommandLine) -> Html {
    html! { code { (escape_line(&command.to_string())) } }
}
