//! What a task's handler is given: its payload, and any further arguments.

use std::collections::BTreeMap;

use serde::de::IgnoredAny;

use crate::check;
use crate::error::{Error, Result};

/// Follows the stored payload of a task that has arguments. It isn't JSON, so a release that would overlook them can't
/// read the payload either, and fails the attempt instead of running the task without them.
const ARGUMENTS_GUARD: &str = "\nThis task has further arguments. Upgrade AgentCoord to read them.";

/// A task's payload and its further arguments, as JSON.
#[doc(hidden)]
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TaskInput {
    /// The payload.
    pub payload: Option<String>,
    /// An object with the arguments by name.
    pub arguments: Option<String>,
}

impl TaskInput {
    /// Takes the texts of the blobs called `payload` and `arguments`.
    pub(crate) fn from_stored(payload: Option<String>, arguments: Option<String>) -> Self {
        let payload = match payload.as_deref().and_then(|text| text.strip_suffix(ARGUMENTS_GUARD)) {
            Some("") => None,
            Some(json) => Some(json.to_owned()),
            None => payload,
        };
        Self { payload, arguments }
    }

    /// Returns the texts to store in those blobs.
    pub(crate) fn into_stored(mut self) -> [Option<String>; 2] {
        if self.arguments.is_some() {
            self.payload.get_or_insert_default().push_str(ARGUMENTS_GUARD);
        }
        [self.payload, self.arguments]
    }
}

/// Counts the arguments in a JSON text, unless it isn't an object.
pub(super) fn count_arguments(json: &str) -> Option<usize> {
    let by_name = serde_json::from_str::<BTreeMap<String, IgnoredAny>>(json).ok()?;
    Some(by_name.len())
}

pub(super) fn check_arguments(arguments: Option<&str>) -> Result<()> {
    check::json("arguments", arguments)?;
    match arguments {
        Some(json) if count_arguments(json).is_none() => {
            let start = String::from_iter(json.chars().take(40));
            let allowed = r#"a JSON object with the arguments by name, such as {"currency": "eur"}"#;
            Err(Error::invalid("arguments", start, allowed))
        }
        _ => Ok(()),
    }
}
