//! What a person can do with a row.

use crate::output::grid::RowKind;
use crate::panes::command_line::CommandLine;

/// Whether an interface may change the workspace.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Access {
    ReadOnly,
    #[default]
    ReadWrite,
}

/// What an action does.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ActionKind {
    Approve,
    Reject,
    Message,
    Reply,
    Send,
    Snooze,
    Evict,
    Revoke,
    Retry,
    Resume,
    Restart,
    Redo,
    Requeue,
    Assign,
    Cancel,
}

impl ActionKind {
    /// What people see the action called.
    pub fn label(self) -> &'static str {
        match self {
            Self::Approve => "approve",
            Self::Reject => "reject",
            Self::Message => "message",
            Self::Reply => "reply",
            Self::Send => "send message",
            Self::Snooze => "snooze",
            Self::Evict => "evict",
            Self::Revoke => "revoke",
            Self::Retry => "retry",
            Self::Resume => "resume anyway",
            Self::Restart => "retry from the start",
            Self::Redo => "retry from a step",
            Self::Requeue => "requeue",
            Self::Assign => "reassign",
            Self::Cancel => "cancel",
        }
    }

    /// The key that starts the action in `top`.
    pub fn key(self) -> &'static str {
        match self {
            Self::Approve => "a",
            Self::Reject => "r",
            Self::Message | Self::Reply | Self::Send => "w",
            Self::Snooze => "l",
            Self::Evict => "e",
            Self::Revoke => "f",
            Self::Retry | Self::Resume | Self::Restart | Self::Redo => "t",
            Self::Requeue => "b",
            Self::Assign => "h",
            Self::Cancel => "c",
        }
    }

    /// What the dashboard's forms send back. Scripts can send these too, so they never change.
    pub fn form_value(self) -> &'static str {
        match self {
            Self::Approve => "approve",
            Self::Reject => "reject",
            Self::Message | Self::Reply | Self::Send => "write",
            Self::Snooze => "leave alone",
            Self::Evict => "end",
            Self::Revoke => "free",
            Self::Retry => "try again",
            Self::Resume => "resume",
            Self::Restart => "from start",
            Self::Redo => "from step",
            Self::Requeue => "back to the queue",
            Self::Assign => "hand over",
            Self::Cancel => "cancel",
        }
    }

    pub fn is_vote(self) -> bool {
        matches!(self, Self::Approve | Self::Reject)
    }
}

/// The text that a person has to enter for an action.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Input {
    /// A reason, passed with `-m`.
    Reason,
    /// A message, passed as the last argument.
    Message,
    /// The name of an agent, passed as the last argument.
    AgentName,
    /// The name of a step, passed with `--from-step`.
    StepName,
}

/// Something that a person can do with a row.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Action {
    pub kind: ActionKind,
    /// The start of the equivalent command. The row's ID follows.
    subcommand: &'static str,
    pub input: Option<Input>,
    /// The states of the row in which the action is offered.
    states: &'static [&'static str],
}

impl Action {
    /// Builds the command that does the same as a [`Request`](super::request::Request) with these values.
    pub fn command(&self, id: &str, digest: Option<&str>, text: &str) -> CommandLine {
        let mut values = vec![id];
        let mut flags = Vec::new();

        if let Some(digest) = digest.filter(|_| self.kind.is_vote()) {
            flags.push(format!("--digest={digest}"));
        }
        match self.input {
            None => {}
            // A reason may only start with a dash if it's attached to its flag.
            Some(Input::Reason) if text.starts_with('-') => flags.push(format!("-m={text}")),
            Some(Input::Reason) => flags.extend(["-m".to_owned(), text.to_owned()]),
            Some(Input::StepName) => flags.push(format!("--from-step={text}")),
            // A lone dash would make the command read stdin.
            Some(Input::Message | Input::AgentName) => values.push(if text == "-" { "- " } else { text }),
        }

        CommandLine::with_values(self.subcommand, &values, flags)
    }
}

/// A type of thing that a row can stand for.
pub struct RowType {
    pub name: &'static str,
    pub row_kind: RowKind,
    /// What a person can do with one, best first.
    pub actions: &'static [Action],
}

/// The states of an agent that has a live session.
const LIVE_AGENT_STATES: &[&str] = &["active", "busy", "idle", "waiting", "stuck", "silent"];

pub const ROW_TYPES: [RowType; 5] = [
    RowType {
        name: "approval",
        row_kind: RowKind::Approval,
        actions: &[
            Action {
                kind: ActionKind::Approve,
                subcommand: "approve",
                input: None,
                states: &["pending"],
            },
            Action {
                kind: ActionKind::Reject,
                subcommand: "reject",
                input: Some(Input::Reason),
                states: &["pending"],
            },
        ],
    },
    RowType {
        name: "agent",
        row_kind: RowKind::Agent,
        actions: &[
            Action {
                kind: ActionKind::Message,
                subcommand: "agents tell",
                input: Some(Input::Message),
                states: LIVE_AGENT_STATES,
            },
            Action {
                kind: ActionKind::Snooze,
                subcommand: "agents leave",
                input: None,
                states: &["stuck"],
            },
            Action {
                kind: ActionKind::Evict,
                subcommand: "agents evict --kill",
                input: Some(Input::Reason),
                states: &["active", "busy", "idle", "waiting", "stuck", "silent", "frozen"],
            },
        ],
    },
    RowType {
        name: "lock",
        row_kind: RowKind::Lock,
        actions: &[Action {
            kind: ActionKind::Revoke,
            subcommand: "locks revoke",
            input: Some(Input::Reason),
            states: &["held"],
        }],
    },
    RowType {
        name: "task",
        row_kind: RowKind::Task,
        actions: &[
            Action {
                kind: ActionKind::Retry,
                subcommand: "tasks retry",
                input: None,
                states: &["failed", "dead", "cancelled", "orphaned", "parked"],
            },
            Action {
                kind: ActionKind::Requeue,
                subcommand: "tasks release",
                input: None,
                states: &["claimed", "in_progress"],
            },
            Action {
                kind: ActionKind::Assign,
                subcommand: "tasks assign",
                input: Some(Input::AgentName),
                states: &["pending", "claimed", "in_progress"],
            },
            Action {
                kind: ActionKind::Cancel,
                subcommand: "tasks cancel",
                input: Some(Input::Reason),
                states: &[
                    "blocked",
                    "orphaned",
                    "parked",
                    "scheduled",
                    "pending",
                    "claimed",
                    "in_progress",
                    "failed",
                    "dead",
                ],
            },
        ],
    },
    RowType {
        name: "thread",
        row_kind: RowKind::Thread,
        actions: &[Action {
            kind: ActionKind::Reply,
            subcommand: "board reply",
            input: Some(Input::Message),
            states: &["active", "waiting", "resolved"],
        }],
    },
];

/// The other ways to retry a task, which its own page in the dashboard offers if it has saved steps.
pub const RETRY_CHOICES: [Action; 3] = [
    Action {
        kind: ActionKind::Restart,
        subcommand: "tasks retry --from-start",
        input: None,
        states: &[],
    },
    Action {
        kind: ActionKind::Redo,
        subcommand: "tasks retry",
        input: Some(Input::StepName),
        states: &[],
    },
    Action {
        kind: ActionKind::Resume,
        subcommand: "tasks retry --resume",
        input: None,
        states: &[],
    },
];

/// The dashboard offers this for a task that's waiting for a message.
pub const SEND: Action = Action {
    kind: ActionKind::Send,
    subcommand: "tasks send",
    input: Some(Input::Message),
    states: &[],
};

/// Lists the actions for a row of this kind. Given its state, this leaves out the ones that don't apply.
pub fn available_actions(row_kind: RowKind, state: Option<&str>) -> Vec<Action> {
    ROW_TYPES
        .iter()
        .filter(|row_type| row_type.row_kind == row_kind)
        .flat_map(|row_type| row_type.actions)
        .filter(|action| state.is_none_or(|state| action.states.contains(&state)))
        .copied()
        .collect()
}

#[cfg(test)]
mod tests {
    use agentcoord::core::board::ThreadStatus;

    use super::*;

    #[test]
    fn thread_can_be_answered_in_every_state() {
        for status in ThreadStatus::ALL {
            assert_eq!(
                available_actions(RowKind::Thread, Some(status.word())).len(),
                1,
                "{status:?}"
            );
        }
    }

    #[test]
    fn labels_are_independent_of_the_released_keys_and_form_values() {
        let actions: Vec<_> = ROW_TYPES
            .iter()
            .flat_map(|row_type| row_type.actions)
            .map(|Action { kind, .. }| (kind.label(), kind.key(), kind.form_value()))
            .collect();

        assert_eq!(
            actions,
            [
                ("approve", "a", "approve"),
                ("reject", "r", "reject"),
                ("message", "w", "write"),
                ("snooze", "l", "leave alone"),
                ("evict", "e", "end"),
                ("revoke", "f", "free"),
                ("retry", "t", "try again"),
                ("requeue", "b", "back to the queue"),
                ("reassign", "h", "hand over"),
                ("cancel", "c", "cancel"),
                ("reply", "w", "write"),
            ]
        );
    }

    #[test]
    fn entered_text_is_never_read_as_a_flag() {
        let revoke = available_actions(RowKind::Lock, None)[0];
        let reply = available_actions(RowKind::Thread, None)[0];

        for (action, id, text, expected) in [
            (revoke, "a.rs", "stale", &["locks", "revoke", "a.rs", "-m", "stale"][..]),
            (revoke, "a.rs", "--help", &["locks", "revoke", "a.rs", "-m=--help"]),
            (
                revoke,
                "-a.rs",
                "stale",
                &["locks", "revoke", "-m", "stale", "--", "-a.rs"],
            ),
            (reply, "3f", "--help", &["board", "reply", "--", "3f", "--help"]),
            (reply, "3f", "-", &["board", "reply", "--", "3f", "- "]),
        ] {
            let words =
                shlex::split(&action.command(id, None, text).to_string()).expect("the command should be quoted");
            assert_eq!(words[1..], *expected);
        }
    }
}
