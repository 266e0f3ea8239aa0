//! The exit codes, details and next steps for errors from importing and ticking plans.

use agentcoord_plan::{InvalidEntries, Issues, PlanError, TickError};
use agentcoord_system::quote::shell_quote;
use serde_json::{Value, json};

use super::CliError;
use crate::exit::Exit;

const SUPPORTED_FORMATS: &str = "supported formats are Markdown, JSON lines, a JSON array, `gh issue list --json`, \
                                 Task Master and Beads";

impl From<PlanError> for CliError {
    fn from(error: PlanError) -> Self {
        let message = error.to_string();

        match error {
            PlanError::Unreadable { .. }
            | PlanError::TooLarge { .. }
            | PlanError::TooDeep { .. }
            | PlanError::InvalidJson { .. }
            | PlanError::InvalidTrackerEntry { .. }
            | PlanError::DependencyCycle { .. }
            | PlanError::ChangedDuringPreview { .. } => Self::invalid(message),
            PlanError::NotText { .. } | PlanError::UnsupportedFormat { .. } => Self::invalid(message)
                .notes(vec![SUPPORTED_FORMATS.to_owned()])
                .next("see the formats", "agentcoord tasks import --help"),
            PlanError::TooManyGuessedItems { .. } => {
                Self::invalid(message).notes(vec!["mark the items that are tasks with `- [ ]`".to_owned()])
            }
            PlanError::TakenId { title, task_id, .. } => Self::invalid(message)
                .notes(vec![
                    "if this is another list, save it to a file, and import that".to_owned(),
                ])
                .next(
                    "if the task has been renamed, first run",
                    format!("agentcoord tasks edit {task_id} --title {}", shell_quote(&title)),
                ),
            PlanError::MalformedIssue { .. } => {
                Self::invalid(message).next("list the issues with all fields", Issues::EXPORT_COMMAND)
            }
            PlanError::InvalidItems { count, reasons, .. } => Self::invalid(message)
                .details(json!({"bad": count, "items": reasons}))
                .notes(reasons),
            PlanError::InvalidEntries { entries, .. } => Self::invalid(message)
                .details(entries_as_details(&entries))
                .notes(entries_as_notes(&entries)),
            PlanError::ChangedDuringImport { file, .. } => {
                Self::invalid(message).next("continue", format!("agentcoord tasks import {}", shell_quote(&file)))
            }
            PlanError::BatchFailed {
                first_line,
                last_line,
                created,
                source,
            } => {
                let cause = Self::from(*source);
                // A request that was refused would only be refused again.
                let advice = match cause.exit {
                    Exit::Refused => "",
                    _ => "; run the same command again to continue",
                };

                Self {
                    message: format!(
                        "{message}: {}; {created} tasks were already created{advice}",
                        cause.message
                    ),
                    details: json!({
                        "first_line": first_line,
                        "last_line": last_line,
                        "created": created,
                        "cause": cause.details,
                    }),
                    ..cause
                }
            }
            PlanError::BatchAborted(_) => Self::new(Exit::Failed, "FAILED", message),
            PlanError::Backend(error) => error.into(),
        }
    }
}

impl From<TickError> for CliError {
    fn from(error: TickError) -> Self {
        let message = error.to_string();
        let list_completed = "agentcoord tasks --status completed";

        match error {
            TickError::UnsupportedFormat { .. } | TickError::SideEffects { .. } => {
                Self::invalid(message).next("see what to mark as done", list_completed)
            }
            TickError::NotImported { .. } => Self::new(Exit::NotFound, "NOT_FOUND", message)
                .notes(vec![
                    "a plan is recognized by the path that it was imported from".to_owned(),
                ])
                .next(
                    "see which plans have completed tasks",
                    "agentcoord tasks tick --dry-run",
                ),
            TickError::Changed { .. } => Self::new(Exit::Failed, "FAILED", message)
                .retryable()
                .notes(vec!["run the same command again".to_owned()]),
            TickError::Unwritable { .. } => Self::new(Exit::Failed, "FAILED", message),
            TickError::Plan(error) => error.into(),
        }
    }
}

fn entries_as_details(entries: &InvalidEntries) -> Value {
    let kind = entries.kind();
    let listed: Vec<Value> = entries
        .listed()
        .iter()
        .map(|entry| json!({kind.to_string(): entry.number, "why": entry.reason}))
        .collect();

    json!({"bad": entries.count(), format!("{kind}s"): listed})
}

fn entries_as_notes(entries: &InvalidEntries) -> Vec<String> {
    let mut notes: Vec<String> = entries
        .listed()
        .iter()
        .map(|entry| format!("{} {}: {}", entries.kind(), entry.number, entry.reason))
        .collect();

    if entries.unlisted_count() > 0 {
        notes.push(format!("and {} more", entries.unlisted_count()));
    }
    notes
}
