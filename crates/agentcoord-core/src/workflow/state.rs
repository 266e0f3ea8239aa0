//! The state that a handler sets for others to read.

use serde::{Deserialize, Serialize};

use crate::error::{Error, Result};
use crate::ids::{Id, Token};
use crate::op::{Blob, Verb};
use crate::task::TaskChanged;
use crate::{check, limits};

/// Replaces the state of a claimed task.
///
/// # Behavior
/// - `state_and_progress_last_until_they_are_replaced`, or the task starts over.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SetState {
    /// The task's full ID.
    pub id: Id,
    /// The claim's token.
    pub token: Token,
    /// Names the state's blob.
    pub blob: Id,
    /// The state, as JSON.
    #[serde(skip)]
    pub state: Option<String>,
}

impl SetState {
    /// Creates the request.
    #[must_use]
    pub fn new(id: Id, token: Token, state: String) -> Self {
        Self {
            id,
            token,
            blob: Id::random(),
            state: Some(state),
        }
    }
}

impl Verb for SetState {
    const NAME: &'static str = "workflow/state";
    type Reply = TaskChanged;

    fn validate(&self) -> Result<()> {
        let size = self.state.as_ref().map_or(0, String::len);
        if size > limits::STATE_BYTES {
            let allowed = format!("at most {} KiB of JSON", limits::STATE_BYTES >> 10);
            return Err(Error::invalid("state", format!("{size} bytes"), allowed));
        }
        check::json("state", self.state.as_deref())
    }

    fn blobs(&self) -> Vec<Blob> {
        Blob::from_text_fields("task", &self.id, [(self.blob.as_str(), &self.state)])
    }
}
