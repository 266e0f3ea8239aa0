//! How pauses appear in output.

use agentcoord::flow::{Pause, TaskScope};
use agentcoord_system::quote::shell_quote;
use agentcoord_util::escape::{escape_line, shorten_principal};
use serde::Serialize;

use super::{Stamp, ago};

pub const MAX_LISTED_PAUSES: usize = 5;

/// A pause. With neither a tag nor a group, it applies to every task.
#[derive(Clone, Debug, Serialize)]
pub struct PauseView {
    #[serde(skip)]
    pub scope: TaskScope,
    tag: Option<String>,
    group: Option<String>,
    pub by: String,
    pub reason: Option<String>,
    pub since: Stamp,
}

impl From<Pause> for PauseView {
    fn from(pause: Pause) -> Self {
        let (tag, group) = match pause.scope() {
            TaskScope::Tag(tag) => (Some(tag), None),
            TaskScope::Group(name) => (None, Some(name)),
            _ => (None, None),
        };
        Self {
            scope: pause.scope(),
            tag,
            group,
            by: pause.by,
            reason: pause.reason,
            since: Stamp(pause.since),
        }
    }
}

impl PauseView {
    /// Says what's paused, by whom and why, in words that follow "paused".
    pub fn describe(&self) -> String {
        let text = format!("{}, {} by {}", self.scope, ago(self.since), shorten_principal(&self.by));
        match &self.reason {
            Some(reason) => format!("{text}: {}", escape_line(reason)),
            None => text,
        }
    }
}

/// Describes the first few pauses, with a line for each.
pub fn describe_pauses(pauses: &[PauseView]) -> Vec<String> {
    let mut lines: Vec<String> = pauses.iter().take(MAX_LISTED_PAUSES).map(PauseView::describe).collect();
    if pauses.len() > lines.len() {
        lines.push(format!(
            "{} more   agentcoord status --json",
            pauses.len() - lines.len()
        ));
    }
    lines
}

pub fn resume_command(scope: &TaskScope) -> String {
    match scope {
        TaskScope::Tag(tag) => format!("agentcoord tasks resume --tag {}", shell_quote(tag)),
        TaskScope::Group(name) => format!("agentcoord tasks resume --group {}", shell_quote(name)),
        _ => "agentcoord tasks resume".to_owned(),
    }
}
