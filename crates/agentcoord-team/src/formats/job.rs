//! Reads the files of jobs. Release 27a4bb2c stored no `progress` in them.

use serde::de::{DeserializeOwned, Error};
use serde::{Deserialize, Deserializer};
use serde_json::{Map, Value, json};

/// Reads a job's file, whichever release has written it.
pub(crate) fn deserialize<'de, D: Deserializer<'de>, T: DeserializeOwned>(file: D) -> Result<T, D::Error> {
    let mut job = Map::deserialize(file)?;
    if !job.contains_key("progress") {
        job.insert("progress".to_owned(), json!({ "state": infer_state(&job) }));
    }
    serde_json::from_value(job.into()).map_err(D::Error::custom)
}

/// A job has a summary once its agent has said that it's done, and feedback if the work has been sent back since.
fn infer_state(job: &Map<String, Value>) -> &'static str {
    let has = |field: &str| job.get(field).is_some_and(|value| !value.is_null());
    let is_conflict_untouched = job.get("is_conflict_untouched") == Some(&Value::Bool(true));

    match (has("summary"), has("feedback")) {
        (false, _) => "open",
        (true, false) => "ready",
        (true, true) if is_conflict_untouched => "conflicted",
        (true, true) => "rejected",
    }
}
