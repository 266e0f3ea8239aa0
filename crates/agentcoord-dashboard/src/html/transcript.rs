//! Renders what a team adds to a task's page: its run, what its agents have said and done, and a box to write to them.

use agentcoord::core::task::Task;
use agentcoord_team::{Action, ActionKind, ActionReader, Fate, RunState, RunTask};
use agentcoord_util::escape::{escape_block, escape_line};
use agentcoord_views::panes::actions::Access;
use agentcoord_views::run_report::RunReport;
use agentcoord_views::story::label_action;
use maud::{Html, html};

use super::feedback::{MessageForm, render_drop_form};
use super::output::render_diff;
use super::prose::{render_prose, render_prose_block};
use super::run::{render_changes_link, render_how_to_continue};
use crate::view::View;

/// The most actions that are shown. This is kept small, because the whole page is sent again with every update.
pub(crate) const MAX_ACTIONS: usize = 300;
/// Old actions are removed in batches of this size, because each removal shifts the action that the person is reading.
const ACTIONS_PER_CUT: u64 = 100;

pub(crate) fn render_run_link(run: &RunState, task: &RunTask) -> Html {
    let branch = &run.target;

    html! {
        p.of-run {
            "Part of " a.link href=(View::Run(branch.clone()).url()) { (escape_line(branch)) } ". "
            @if let Some(sentence) = RunReport(run).describe_placement(task) { (escape_line(&sentence)) " " }
            @if let Some(changes) = &task.changes { (render_changes_link(changes)) }
        }
    }
}

/// Renders a task's transcript, followed by the forms for giving feedback.
///
/// `reader` is `None` if this machine has no transcript of the task. `in_run` is the run that the task belongs to and its
/// progress there, or `None` if it doesn't belong to one.
pub(crate) fn render_transcript(
    task: &Task,
    reader: Option<&ActionReader>,
    in_run: Option<(&RunState, &RunTask)>,
    access: Access,
) -> Html {
    if reader.is_none() && in_run.is_none() {
        return Html::default();
    }
    let is_live = reader.is_some() && !task.status.is_final();

    // With IDs, a message that's being typed stays where it is, whatever appears above it.
    html! {
        section #transcript {
            h2 { "Transcript" }
            @match reader {
                // The wrapper makes the browser stay at the end.
                Some(reader) => div.transcript.live[is_live] tabindex="0" { (render_actions(task, reader)) },
                None if task.attempt == 0 && !task.status.is_final() => p.faint { "No agent has started on it yet." },
                None => p.faint { "This machine has no transcript of it." },
            }
        }
        section #feedback {
            div {
                @if let Some((run, progress)) = in_run {
                    @if let Fate::Asking { question, .. } = &progress.fate { pre.prose.question { (render_prose_block(question)) } }
                    (render_how_to_continue(run))
                }
            }
            @if let (Some((run, progress)), Access::ReadWrite) = (in_run, access) {
                div.compose { @if let Some(form) = MessageForm::for_task(run, progress) { (form.render()) } }
                div.actions { (render_drop_form(run, progress)) }
            }
            @if let Some(command) = reader.and_then(|reader| reader.write_session_command(task)) {
                details.output.session { summary { "Open its agent's session" } pre { (escape_line(&command)) } }
            }
        }
    }
}

fn render_actions(task: &Task, reader: &ActionReader) -> Html {
    // Actions are numbered from 1. If the reader's oldest is action 130, for example, the page starts at action 201.
    let oldest = reader.actions().front().map_or(1, |action| action.number);
    let skipped = (oldest - 1).next_multiple_of(ACTIONS_PER_CUT);
    let actions: Vec<&Action> = reader
        .actions()
        .iter()
        .filter(|action| action.number > skipped)
        .collect();

    html! {
        ol {
            @if skipped > 0 {
                li.faint { "For the earlier actions, run " code.inline { "agentcoord tasks show " (task.key) " --follow" } }
            }
            // An action that has a cause, such as the output of a command, is shown inside the action that caused it.
            @for action in actions.iter().filter(|action| action.cause.is_none()) {
                (render_action(action, &list_results(action, &actions)))
            }
        }
    }
}

fn list_results<'a>(cause: &Action, actions: &[&'a Action]) -> Vec<&'a Action> {
    actions
        .iter()
        .copied()
        .filter(|action| action.cause == Some(cause.number))
        .collect()
}

fn render_action(action: &Action, results: &[&Action]) -> Html {
    let text = &action.text;
    let has_failed = results.iter().any(|result| result.kind == ActionKind::Error);
    let call = html! {
        span.verb { (label_action(action.kind)) } " " code { (escape_block(text)) }
        @if has_failed { " " span.failure { "failed" } }
    };

    html! {
        @match action.kind {
            ActionKind::Turn => li.turn { (render_prose(text)) },
            ActionKind::Told => li.told { span.verb { "Message" } div { (render_prose_block(text)) } },
            ActionKind::Said => li.said { (render_prose_block(text)) },
            ActionKind::Error => li.error { (escape_block(text)) },
            ActionKind::Text | ActionKind::Output | ActionKind::Diff => li.text { (escape_block(text)) },
            // Every other kind is a tool call.
            _ if results.is_empty() => li.call { (call) },
            _ => li.call {
                details {
                    summary { (call) }
                    @for result in results {
                        @match result.kind {
                            ActionKind::Diff => pre.diff { (render_diff(&result.text)) },
                            _ => pre { (escape_block(&result.text)) },
                        }
                    }
                }
            },
        }
    }
}
