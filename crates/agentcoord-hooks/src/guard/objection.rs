//! Reasons not to run a tool.

use agentcoord::monitoring::outcome::Refusal;

/// The decision that a tool mustn't run.
#[derive(Debug)]
pub(crate) struct Rejection {
    /// The explanation for the model.
    pub(crate) message: String,
    /// What the event log records, or `None` if no other agent turned out to be in the way.
    pub(crate) cause: Option<Refusal>,
}

/// Why a command would harm another agent's work.
#[derive(Debug)]
pub(crate) struct Objection {
    pub(super) problem: String,
    /// What the agent can do instead.
    pub(super) advice: String,
    pub(super) cause: Refusal,
}

impl Objection {
    /// Adds another thing that the agent can do.
    pub(crate) fn with_advice(mut self, advice: &str) -> Self {
        self.advice = format!("{advice} {}", self.advice);
        self
    }

    /// Explains why the command was blocked.
    pub(crate) fn into_rejection(self) -> Rejection {
        Rejection {
            message: format!("{} It was not run. {}", self.problem, self.advice),
            cause: Some(self.cause),
        }
    }

    /// Explains the problem in warn mode, where the command runs regardless.
    pub(crate) fn to_warning(&self) -> String {
        format!("{} It's allowed to run, but tell the agents it affects.", self.problem)
    }
}
