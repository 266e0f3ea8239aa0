//! What tells one call of a Python function from another. It only has digests, so it reveals little about the arguments.

use std::ops::Not;

use serde::{Deserialize, Serialize};

use crate::error::Result;
use crate::{check, limits};

/// The largest digest. Lua can't hold larger whole numbers.
const MAX_DIGEST: u64 = (1 << 53) - 1;

/// A step's function and arguments.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct StepIdentity {
    /// The name of the `@step` function, which all of its calls share. A step that the handler has named has none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub label: Option<String>,
    /// Its place among the calls with that label, in the order in which they were made.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub number: Option<u32>,
    /// The digest of the function's name.
    pub function: u64,
    /// The digest of the key that stands for its arguments.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub key: Option<u64>,
    /// A digest of each argument and captured variable, or [`StepIdentity::ANY`].
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub arguments: Vec<u64>,
    /// The same digests, without the dates and times that lay within the run. It's empty if there were none.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub timeless: Vec<u64>,
    /// Whether another call with these digests would do the same thing.
    #[serde(skip_serializing_if = "Not::not")]
    pub is_complete: bool,
    /// Whether it ran inside another step, so that replays may never reach it.
    #[serde(skip_serializing_if = "Not::not")]
    pub is_nested: bool,
    /// Whether it's an `enqueue`, whose result is the task that it has created.
    #[serde(skip_serializing_if = "Not::not")]
    pub is_enqueue: bool,
    /// The name of an argument that the step has changed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub changed_argument: Option<String>,
}

impl StepIdentity {
    /// Stands for a captured variable that the step has changed. A replay skips such changes, so any value matches.
    pub const ANY: u64 = 0;

    /// Returns the position of the first argument that a call doesn't have in common with this saved step. With
    /// `ignores_times`, they may differ in the times at which they were made.
    #[must_use]
    pub fn find_other_argument(&self, call: &Self, ignores_times: bool) -> Option<usize> {
        (0..self.arguments.len().max(call.arguments.len())).find(|&position| {
            let (Some(&saved), Some(&given)) = (self.arguments.get(position), call.arguments.get(position)) else {
                return true;
            };
            let timeless = self.timeless.get(position).zip(call.timeless.get(position));
            let is_same_but_for_times = ignores_times && timeless.is_some_and(|(saved, given)| saved == given);
            saved != given && saved != Self::ANY && !is_same_but_for_times
        })
    }

    /// Returns whether a call has the key or the arguments of this saved step, whatever its function.
    #[must_use]
    pub fn fits(&self, call: &Self, ignores_times: bool) -> bool {
        match self.key {
            Some(key) => call.key == Some(key),
            None => self.find_other_argument(call, ignores_times).is_none(),
        }
    }

    pub(crate) fn validate(&self) -> Result<()> {
        for name in self.label.iter().chain(&self.changed_argument) {
            check::name("identity", name)?;
        }
        for digests in [&self.arguments, &self.timeless] {
            check::range("arguments", digests.len() as u64, 0, limits::STEP_ARGUMENTS as u64)?;
        }

        let digests = self.arguments.iter().chain(&self.timeless).chain(&self.key);
        let largest = digests.fold(self.function, |largest, digest| largest.max(*digest));
        check::range("digest", largest, 0, MAX_DIGEST)
    }
}
