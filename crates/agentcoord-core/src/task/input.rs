//! What a task's handler is given: its payload and any further arguments, with what's needed to make sense of them.

use std::collections::BTreeMap;

use serde::de::IgnoredAny;
use serde::{Deserialize, Serialize};

use crate::check;
use crate::error::{Error, Result};
use crate::op::{decode, encode_compact};

/// A task's input. It's stored as one blob, which a merged rerun replaces whole.
#[doc(hidden)]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TaskInput {
    /// The payload, as JSON.
    pub payload: Option<String>,
    /// A JSON object with the further arguments by name.
    pub arguments: Option<String>,
    /// The Python module of the definition that built it.
    pub module: Option<String>,
    /// The names of that definition's parameters, starting with the payload's.
    pub parameters: Vec<String>,
}

impl TaskInput {
    /// Returns the blob's bytes, or `None` if there's nothing to store.
    pub(crate) fn encode(&self) -> Option<Vec<u8>> {
        // Writing strings to memory can't fail.
        (*self != Self::default()).then(|| encode_compact(self).unwrap_or_default())
    }

    pub(crate) fn decode(stored: Option<&[u8]>) -> Result<Self> {
        stored.map_or_else(|| Ok(Self::default()), |bytes| decode(bytes, "a task's input"))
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
