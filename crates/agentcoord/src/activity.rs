//! What the hooks of coding agents say in the status: that the agent runs a command, or waits for its person in its
//! terminal.

use agentcoord::core::agent::{Agent, AgentState, SessionKind};
use agentcoord::process::{self, Liveness};

use crate::process::is_below;

/// The status of an agent that has ended its turn.
pub(crate) const IDLE: &str = "idle";
/// The begin of the status of an agent that runs a command.
pub(crate) const RUNS: &str = "runs ";
/// The begin of the status while a command waits for its turn on the machine.
pub(crate) const WAITS: &str = "waits for its turn: ";
/// The begin of the status of an agent that waits for an answer.
pub(crate) const ASKS: &str = "asks you: ";

/// The action type of the approval that stands for a permission prompt.
pub(crate) const PERMISSION_ACTION: &str = "permission";

/// What an agent waits for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Asks {
    /// The answer to a question in its terminal, such as a permission prompt.
    Answer(String),
    /// The next prompt, while it still has work.
    Turn,
}

impl Asks {
    /// Returns what an agent waits for; none when it needs no person.
    pub(crate) fn of(agent: &Agent) -> Option<Self> {
        // Other programs than coding agents write what they like into the status.
        let status = agent.status.as_deref().filter(|_| agent.kind == SessionKind::Shell)?;
        if agent.state == AgentState::Gone {
            return None;
        }
        if let Some(what) = status.strip_prefix(ASKS) {
            return (!is_running(agent, what)).then(|| Self::Answer(what.to_owned()));
        }
        // A person who leaves the agent alone has seen it.
        let has_work = (agent.tasks > 0 || !agent.locks.is_empty()) && agent.busy_for.is_none();
        (status == IDLE && has_work && agent.waiting_for.is_none()).then_some(Self::Turn)
    }

    /// Returns what a person should know before they write to an agent; none for one that reads it by itself.
    pub(crate) fn hint(agent: &Agent) -> Option<String> {
        let is_idle = agent.kind == SessionKind::Shell && agent.status.as_deref() == Some(IDLE);
        is_idle.then(|| format!("{} has ended its turn, and reads this with its next prompt", agent.name))
    }

    pub(crate) fn status(what: &str) -> String {
        format!("{ASKS}{what}")
    }
}

/// Returns whether the command of a permission prompt runs, because no event tells that the person has said yes.
fn is_running(agent: &Agent, command: &str) -> bool {
    let Some(program) = agent
        .process
        .as_ref()
        .filter(|process| process::is_alive(process) == Liveness::Alive)
    else {
        return false;
    };
    let all = process::all();
    all.iter()
        .any(|one| one.command.join(" ").contains(command) && is_below(one, program.pid, &all))
}
