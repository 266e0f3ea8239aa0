//! What a handler saves when it enqueues a task, so that a replay doesn't create another.

use serde::{Deserialize, Serialize};

use crate::check;
use crate::error::Result;
use crate::ids::{Id, Token};
use crate::step_identity::StepIdentity;

/// A step whose result is the ID of the task that's created along with it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct EnqueueStep {
    /// The full ID of the handler's own task.
    pub id: Id,
    /// The claim's fencing token.
    pub token: Token,
    /// The step's name.
    pub name: String,
    /// Its place among the results of concurrent steps.
    pub order: u32,
    /// The digests of the new task's definition, key and arguments.
    pub identity: StepIdentity,
}

impl EnqueueStep {
    pub(super) fn validate(&self) -> Result<()> {
        check::name("step name", &self.name)?;
        self.identity.validate()
    }
}
