//! Converts a step's result to and from JSON, and stands in for one that can't be stored.
//!
//! By then the call has happened, so the step is saved all the same, as *lost*.

use agentcoord_core::workflow::check_result;
use agentcoord_core::{Result, json};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::WorkflowError;
use crate::replay::Method;
use crate::run::Call;

/// This has the form of Python's typed results, so that earlier releases fail on it too.
#[derive(Serialize, Deserialize)]
#[serde(tag = "$agentcoord.type", content = "value")]
enum StandIn {
    #[serde(rename = "(lost)")]
    Lost {
        problem: String,
        /// Whether the step's type allowed null. If so, a null wouldn't tell the handler that anything is missing.
        was_optional: bool,
    },
}

const STAND_IN_PREFIX: &str = r#"{"$agentcoord.type":"(lost)""#;

impl Call {
    /// Fails if a result is too large or too deeply nested to save.
    pub fn check_size(json: &str) -> Result<()> {
        check_result(Some(json))
    }

    /// Returns the JSON to save instead of a result. `was_optional` says whether the step's type allows null.
    pub fn lose_result(&self, problem: String, was_optional: bool) -> Result<String, WorkflowError> {
        // A section has no effects of its own, so it can simply run again.
        if self.method == Method::Section {
            return Err(self.fail_task(problem));
        }
        Ok(json::encode("result", &StandIn::Lost { problem, was_optional })?)
    }

    /// Returns the JSON to save for a Rust function's result.
    pub(super) fn prepare_result(
        &self,
        encoded: Result<String>,
        is_optional: fn() -> bool,
    ) -> Result<String, WorkflowError> {
        let checked = encoded.and_then(|json| Self::check_size(&json).map(|()| json));
        checked.or_else(|error| self.lose_result(error.to_string(), is_optional()))
    }

    /// Returns whether a saved result is lost, and the handler has chosen to continue with null instead. If it's lost
    /// and the handler hasn't, this fails the task.
    pub fn check_for_loss(&self, json: &str, is_optional: impl FnOnce() -> bool) -> Result<bool, WorkflowError> {
        let stand_in = json.starts_with(STAND_IN_PREFIX).then(|| serde_json::from_str(json));
        let Some(Ok(StandIn::Lost { problem, was_optional })) = stand_in else {
            return Ok(false);
        };
        if !was_optional && is_optional() {
            self.warn("its result was lost, so the handler has continued without it");
            return Ok(true);
        }

        let alternative = if was_optional {
            String::new()
        } else {
            format!(
                " To continue without its result, make its type optional, and run {}.",
                self.retry_command()
            )
        };
        Err(self.stop_task(format!(
            "{problem}. The call has happened, so an ordinary retry won't repeat it.{alternative} To repeat it once \
             it's fixed, run {}",
            self.redo_command()
        )))
    }

    pub(super) fn decode_result<T: DeserializeOwned>(&self, json: &str) -> Result<T, WorkflowError> {
        let is_lost = self.check_for_loss(json, allows_null::<T>)?;
        serde_json::from_str(if is_lost { "null" } else { json }).map_err(|error| {
            let expected = std::any::type_name::<T>();
            self.fail_task(format!(
                "its saved result isn't a `{expected}` ({error}); make the type accept it. To repeat the call, run {}",
                self.redo_command()
            ))
        })
    }
}

pub(super) fn allows_null<T: DeserializeOwned>() -> bool {
    serde_json::from_str::<T>("null").is_ok()
}
