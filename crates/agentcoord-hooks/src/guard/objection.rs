//! A reason not to run a command.

/// Why a command would harm another agent's work.
#[derive(Debug)]
pub(crate) struct Objection {
    pub(super) problem: String,
    /// What the agent can do instead.
    pub(super) advice: String,
}

impl Objection {
    /// Explains why the command was blocked.
    pub(crate) fn to_refusal(&self) -> String {
        format!("{} It was not run. {}", self.problem, self.advice)
    }

    /// Explains the problem in warn mode, where the command runs regardless.
    pub(crate) fn to_warning(&self) -> String {
        format!("{} It's allowed to run, but tell the agents it affects.", self.problem)
    }
}
