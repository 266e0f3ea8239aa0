//! Renders the forms for the actions on a row, and the messages that say how an action went.

use agentcoord::core::record::TaskRecord;
use agentcoord_util::digest::short_digest;
use agentcoord_util::escape::{escape_block, escape_line};
use agentcoord_views::error::CliError;
use agentcoord_views::locks::view::LockView;
use agentcoord_views::output::grid::RowKind;
use agentcoord_views::panes::Pane;
use agentcoord_views::panes::actions::{Action, ActionKind, Input, available_actions};
use maud::{Html, html};

use super::prose::render_prose;
use crate::view::{View, details_url};

/// The action that the form for a new task submits.
pub(crate) const ADD_TASK: &str = "add";

/// The row that the forms act on.
pub(crate) struct ActionForms<'a> {
    pub(crate) row_kind: RowKind,
    pub(crate) id: &'a str,
    pub(crate) title: &'a str,
    /// Identifies what's shown of an approval, a lock or a task.
    pub(crate) digest: Option<&'a str>,
    /// The choices for an action that takes an agent.
    pub(crate) agent_names: &'a [String],
    /// The topics on which a task is waiting for a message. An empty one stands for messages without a topic.
    pub(crate) topics: &'a [String],
}

impl ActionForms<'_> {
    /// Renders a form for each action. Those that need input are folded away behind their label.
    pub(crate) fn render(&self, actions: &[Action]) -> Html {
        // A form that's already open invites a click, so only a harmless one may start that way.
        let starts_open = matches!(actions, [only] if !is_destructive(only));

        let is_possible = |action: &&Action| action.input != Some(Input::AgentName) || !self.agent_names.is_empty();

        html! {
            @if !actions.is_empty() {
                div.actions {
                    @for action in actions.iter().filter(is_possible) {
                        @if is_folded(action) {
                            details open[starts_open] {
                                summary { (self.label(action.kind)) "…" }
                                (self.render_form(action))
                            }
                        } @else {
                            (self.render_form(action))
                        }
                    }
                }
            }
        }
    }

    /// Renders the form for one action, including the command that it runs.
    fn render_form(&self, action: &Action) -> Html {
        let command = action.command(self.id, self.digest, "…");
        // A reason that was typed for one holder mustn't carry over to the next.
        let lock = self.digest.filter(|_| action.kind == ActionKind::Revoke);

        html! {
            form
                id=[lock.map(|number| format!("revoke-{number}-{}", escape_line(self.id)))]
                action=(details_url(self.row_kind, self.id))
                data-action=(action.kind.form_value())
                data-title=(escape_line(self.title))
                data-digest=[self.digest]
            {
                @if let Some(input) = action.input { (self.render_input(input)) }
                @if action.kind == ActionKind::Send { (self.render_topic_input()) }
                @if let Some(warning) = find_warning(action) { p { (warning) } }
                button.danger[is_destructive(action)] { (self.label(action.kind)) }
                @if is_folded(action) { " " button type="reset" { "go back" } }
                code { (escape_line(&command.to_string())) }
            }
        }
    }

    fn label(&self, kind: ActionKind) -> String {
        match kind {
            // On its own, "Cancel" would read as the way to close the form.
            ActionKind::Cancel => "cancel task".to_owned(),
            ActionKind::Evict => "evict agent".to_owned(),
            ActionKind::Revoke => format!("revoke {}", escape_line(self.title)),
            _ => kind.label().to_owned(),
        }
    }

    fn render_topic_input(&self) -> Html {
        html! {
            label.topic {
                span { "Topic" }
                input name="topic" list="topics" value=[self.topics.first()] placeholder="none" autocomplete="off" autocapitalize="off";
            }
            datalist #topics { @for topic in self.topics.iter().filter(|topic| !topic.is_empty()) { option value=(topic) {} } }
        }
    }

    fn render_input(&self, input: Input) -> Html {
        match input {
            Input::Reason => render_text_area("Reason (the agent will see it)"),
            Input::Message => render_text_area("Your message"),
            Input::StepName => {
                html! { input name="text" required placeholder="Step" aria-label="Step" autocomplete="off"; }
            }
            Input::AgentName => html! {
                select name="text" required aria-label="Agent" {
                    option value="" { "Choose an agent" }
                    // The IDs keep the choice on the same agent while others come and go.
                    @for name in self.agent_names { option id={ "assignee-" (escape_line(name)) } value=(name) { (escape_line(name)) } }
                }
            },
        }
    }
}

/// Renders a form for each of these locks that has a holder.
pub(crate) fn render_revoke_forms(locks: &[&LockView]) -> Html {
    let render = |lock: &LockView| {
        let title = format!("{} from {}", lock.path, lock.holder_name()?);
        let number = lock.number?.to_string();
        let forms = ActionForms {
            row_kind: RowKind::Lock,
            id: &lock.path,
            title: &title,
            digest: Some(&number),
            agent_names: &[],
            topics: &[],
        };
        Some(forms.render(&available_actions(RowKind::Lock, None)))
    };
    html! { @for lock in locks { (render(lock).unwrap_or_default()) } }
}

/// Renders the form that adds a task, folded away behind its label.
pub(crate) fn render_add_task_form() -> Html {
    html! {
        div.actions.add-task {
            details {
                summary { "add task…" }
                form action=(View::Pane(Pane::Tasks).url()) data-action=(ADD_TASK) {
                    input name="text" required placeholder="Title" aria-label="Title" autocomplete="off";
                    textarea name="description" placeholder="Description (optional)" aria-label="Description" {}
                    input name="tag" placeholder="Tags, with commas (optional)" aria-label="Tags" autocomplete="off" autocapitalize="off";
                    textarea name="payload" placeholder="Payload, as JSON or text (optional)" aria-label="Payload" {}
                    button { "add task" } " " button type="reset" { "go back" }
                    code { "agentcoord tasks add …" }
                }
            }
        }
    }
}

/// Confirms what was done to the row with this title.
pub(crate) fn render_success(label: &str, title: &str) -> Html {
    html! { p { strong { (label) ":" } " " (escape_line(title)) } }
}

/// Notes have advice, so they stay until they're dismissed.
pub(crate) fn render_with_notes(confirmation: Html, notes: &[String]) -> Html {
    if notes.is_empty() {
        return confirmation;
    }
    html! { div.lasting { (confirmation) @for note in notes { p.warn { "Note: " (render_prose(note)) } } } }
}

pub(crate) fn render_failure(error: &CliError) -> Html {
    html! {
        p.bad { strong { "Failed:" } " " (render_prose(&error.message)) }
        @if !error.notes.is_empty() { pre { (escape_block(&error.notes.join("\n"))) } }
        @for next in &error.next { p.faint { (escape_line(&next.purpose)) " " code.inline { (escape_line(&next.command)) } } }
        @if error.is_about_secret { button #allow-secrets { "Send anyway" } }
    }
}

fn render_text_area(label: &str) -> Html {
    html! { textarea name="text" required placeholder=(label) aria-label=(label) {} }
}

/// Whether an action takes a second step, to enter something or to confirm it.
fn is_folded(action: &Action) -> bool {
    action.input.is_some() || find_warning(action).is_some()
}

/// Says what's lost through an action that asks for no input.
fn find_warning(action: &Action) -> Option<&'static str> {
    match action.kind {
        ActionKind::Requeue => Some("This takes the task from its agent. Any step that's running starts again."),
        ActionKind::Restart => Some("This deletes the task's saved steps, so all of them run again."),
        ActionKind::Resume => Some("This builds on the task's saved steps, even if their effects have been undone."),
        _ => None,
    }
}

/// Identifies who has a task and what it's waiting for.
pub(crate) fn digest_task(task: &TaskRecord) -> String {
    let step = task.facts().wait().map(|wait| wait.step);
    let topics = task.wait_topics.as_ref().map(|topics| topics.join("\n"));
    short_digest([task.session.as_ref().map(ToString::to_string), step, topics].map(Option::unwrap_or_default))
}

/// Whether an action stops someone's work. Those are the ones that ask for a reason.
fn is_destructive(action: &Action) -> bool {
    action.input == Some(Input::Reason)
}

pub(crate) fn success_label(kind: ActionKind) -> &'static str {
    match kind {
        ActionKind::Approve => "Approved",
        ActionKind::Reject => "Rejected",
        ActionKind::Message | ActionKind::Reply | ActionKind::Send => "Sent",
        ActionKind::Snooze => "Alerts snoozed",
        ActionKind::Evict => "Evicted",
        ActionKind::Revoke => "Revoked",
        ActionKind::Retry | ActionKind::Resume | ActionKind::Restart | ActionKind::Redo => "Queued for retry",
        ActionKind::Requeue => "Requeued",
        ActionKind::Assign => "Reassigned",
        ActionKind::Cancel => "Cancelled",
    }
}
