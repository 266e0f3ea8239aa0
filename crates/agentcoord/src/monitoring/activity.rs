//! What a coding agent is doing, as its hooks report it.
//!
//! An [`Activity`] is stored as text in the agent's `status` field. Released versions read and write the same text, so
//! this module is the only place that knows its format.

use agentcoord_core::agent::{Agent, AgentState, SessionKind};
use agentcoord_core::redact;
use agentcoord_fs::process::{self, Liveness};

const WORKING: &str = "working";
const IDLE: &str = "idle";
const RUNNING: &str = "runs ";
const WAITING_FOR_SLOT: &str = "waits for its turn: ";
const ASKING: &str = "asks you: ";

/// The action type of an approval that stands in for a coding agent's permission prompt.
pub const PERMISSION_ACTION: &str = "permission";

/// What a coding agent is doing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Activity<'a> {
    /// It's in the middle of a turn.
    Working,
    /// It has finished its turn.
    Idle,
    /// It's running this command.
    Running(&'a str),
    /// This command is waiting for a build slot.
    WaitingForSlot(&'a str),
    /// It's showing a prompt about this in its terminal.
    Asking(&'a str),
}

impl<'a> Activity<'a> {
    /// Parses a stored status. Returns `None` for any other text, which the agent must have set itself.
    #[must_use]
    pub fn from_status(status: &'a str) -> Option<Self> {
        match status {
            WORKING => return Some(Self::Working),
            IDLE => return Some(Self::Idle),
            _ => {}
        }

        let running = || status.strip_prefix(RUNNING).map(Self::Running);
        let waiting = || status.strip_prefix(WAITING_FOR_SLOT).map(Self::WaitingForSlot);
        let asking = || status.strip_prefix(ASKING).map(Self::Asking);
        running().or_else(waiting).or_else(asking)
    }

    /// Reads an agent's activity. Only shell agents have one, since other agents can put anything in their status.
    #[must_use]
    pub fn from_agent(agent: &'a Agent) -> Option<Self> {
        if agent.kind != SessionKind::Shell {
            return None;
        }
        Self::from_status(agent.status.as_deref()?)
    }

    /// Describes the activity to a person. The stored status is worded differently, because other versions parse it.
    #[must_use]
    pub fn describe(self) -> String {
        match self {
            Self::Working => "working".to_owned(),
            Self::Idle => "idle".to_owned(),
            Self::Running(command) => format!("running {command}"),
            Self::WaitingForSlot(command) => format!("waiting for a build slot: {command}"),
            Self::Asking(subject) => format!("waiting for your answer: {subject}"),
        }
    }

    /// Formats the activity for the `status` field.
    #[must_use]
    pub fn to_status(self) -> String {
        match self {
            Self::Working => WORKING.to_owned(),
            Self::Idle => IDLE.to_owned(),
            Self::Running(command) => format!("{RUNNING}{command}"),
            Self::WaitingForSlot(command) => format!("{WAITING_FOR_SLOT}{command}"),
            Self::Asking(subject) => format!("{ASKING}{subject}"),
        }
    }
}

/// What an agent needs from the person at its terminal.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum WaitingFor {
    /// An answer to a question, such as a permission prompt.
    Answer(String),
    /// The next prompt. It has finished its turn, but still holds tasks or locks.
    NextPrompt,
}

impl WaitingFor {
    /// Works out whether an agent is waiting for a person.
    #[must_use]
    pub fn from_agent(agent: &Agent) -> Option<Self> {
        if agent.state == AgentState::Gone {
            return None;
        }

        match Activity::from_agent(agent)? {
            // No event reports that a prompt was approved, so look for the command among the running processes.
            Activity::Asking(subject) if !is_running_command(agent, subject) => Some(Self::Answer(subject.to_owned())),
            Activity::Idle if has_unattended_work(agent) => Some(Self::NextPrompt),
            _ => None,
        }
    }
}

fn has_unattended_work(agent: &Agent) -> bool {
    let has_work = agent.tasks > 0 || !agent.locks.is_empty();

    // `busy_for` is set when a person has snoozed the agent.
    has_work && agent.busy_for.is_none() && agent.waiting_for.is_none()
}

fn is_running_command(agent: &Agent, command: &str) -> bool {
    let Some(coding_agent) = &agent.process else {
        return false;
    };
    if process::is_alive(coding_agent) != Liveness::Alive {
        return false;
    }

    let processes = process::all();
    processes.iter().any(|process| {
        redact::could_be(command, &process.command.join(" ")) && process.is_descendant_of(coding_agent.pid, &processes)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn statuses_keep_the_format_of_released_versions() {
        for (status, activity) in [
            ("working", Activity::Working),
            ("idle", Activity::Idle),
            ("runs make", Activity::Running("make")),
            ("waits for its turn: make", Activity::WaitingForSlot("make")),
            ("asks you: rm -r build", Activity::Asking("rm -r build")),
        ] {
            assert_eq!(Activity::from_status(status), Some(activity));
            assert_eq!(activity.to_status(), status);
        }

        assert_eq!(Activity::from_status("idle until noon"), None);
    }
}
