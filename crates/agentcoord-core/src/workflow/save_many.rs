//! Saving several steps in a single transaction.

use serde::{Deserialize, Serialize};

use super::{SaveStep, StepSaved};
use crate::error::{Refusal, Result};
use crate::op::{Blob, Verb};
use crate::{check, limits};

/// Saves steps of any of the tasks that a session has claimed, as that many [`SaveStep`] requests would.
///
/// # Behavior
/// - `a_batch_saves_its_steps_in_order`, and repeating it returns the original reply.
/// - `a_refused_step_does_not_affect_its_batch`, and its value isn't stored.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct SaveSteps {
    /// There can be at most [`limits::TURN`].
    pub steps: Vec<SaveStep>,
}

impl SaveSteps {
    /// Creates the request.
    #[must_use]
    pub fn new(steps: Vec<SaveStep>) -> Self {
        Self { steps }
    }
}

impl Verb for SaveSteps {
    const NAME: &'static str = "workflow/save_many";
    type Reply = Vec<Result<StepSaved, Refusal>>;

    fn validate(&self) -> Result<()> {
        check::range("steps", self.steps.len() as u64, 1, limits::TURN as u64)?;
        self.steps.iter().try_for_each(SaveStep::validate)
    }

    fn blobs(&self) -> Vec<Blob> {
        self.steps.iter().flat_map(SaveStep::blobs).collect()
    }
}
