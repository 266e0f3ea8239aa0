//! The options that few new tasks have, such as a group.

use serde::{Deserialize, Serialize};

use super::facts::cleanup::CLEANUP_SUFFIX;
use super::facts::import::Fingerprint;
use super::group::{check_group_name, split_companion};
use crate::error::{Error, Result};
use crate::{check, limits};

/// The options of a [`NewTask`](super::NewTask) that a request sends beside it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct TaskOptions {
    /// See [`NewTask::group`](super::NewTask::group).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub group: Option<String>,
    /// See [`NewTask::group_limit`](super::NewTask::group_limit).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub group_limit: Option<u32>,
    /// See [`NewTask::replace`](super::NewTask::replace).
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub replace: bool,
    /// See [`NewTask::rerun`](super::NewTask::rerun).
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub rerun: bool,
    /// See [`NewTask::queue_rerun`](super::NewTask::queue_rerun).
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub queue_rerun: bool,
    /// See [`NewTask::cleanup`](super::NewTask::cleanup).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cleanup: Option<String>,
    /// How many attempts its cleanups get, as a definition has set it.
    #[doc(hidden)]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cleanup_attempts: Option<u32>,
    /// See [`NewTask::trace_context`](super::NewTask::trace_context). This is a JSON object.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub trace_context: Option<String>,
    /// The name of the definition that built the task. A deploy may change its defaults, so an idempotency key then
    /// only covers this name, the payload and the arguments. Claims without tags skip the task.
    #[doc(hidden)]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub definition: Option<String>,
    /// That definition's Python module, which an idempotency key doesn't cover. It's part of the input.
    #[doc(hidden)]
    #[serde(skip)]
    pub module: Option<String>,
    /// The names of its parameters, starting with the payload's, so that a worker can tell if a deploy has moved them.
    #[doc(hidden)]
    #[serde(skip)]
    pub parameters: Option<Vec<String>>,
    /// Whether an import has made up the task's key, so that it isn't shown.
    #[doc(hidden)]
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_key_generated: bool,
    /// The plan's item that an import has created it for.
    #[doc(hidden)]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fingerprint: Option<Box<Fingerprint>>,
    /// That definition's `group_limit`, which only applies once the task is put in a group.
    #[doc(hidden)]
    #[serde(skip)]
    pub default_group_limit: Option<u32>,
    /// A JSON Pointer for each field of the payload that's unset and has a constant default. A deploy may add those.
    #[doc(hidden)]
    #[serde(skip)]
    pub payload_defaults: Vec<String>,
    /// The same for the arguments.
    #[doc(hidden)]
    #[serde(skip)]
    pub argument_defaults: Vec<String>,
}

impl TaskOptions {
    pub(super) fn validate(&self, has_key: bool) -> Result<()> {
        if self.rerun && !has_key {
            return Err(Error::invalid("rerun", "true", "a key to be set as well"));
        }
        if self.queue_rerun && !has_key {
            return Err(Error::invalid("rerun", "queue", "a key to be set as well"));
        }
        if self.replace && self.group.is_none() {
            return Err(Error::invalid("replace", "true", "a group to be set as well"));
        }
        if let Some(tag) = &self.cleanup {
            check::name("cleanup", tag)?;
            if !tag.ends_with(CLEANUP_SUFFIX) {
                let allowed = format!("a tag that ends in `{CLEANUP_SUFFIX}`, such as `{tag}{CLEANUP_SUFFIX}`");
                return Err(Error::invalid("cleanup", tag, allowed));
            }
        }
        if let Some(attempts) = self.cleanup_attempts {
            check::range("cleanup_attempts", attempts.into(), 1, 1_000)?;
        }
        check::nonblank_text_opt("trace_context", self.trace_context.as_deref(), limits::NOTE_BYTES)?;
        check::nonblank_text_opt("module", self.module.as_deref(), limits::NOTE_BYTES)?;
        let parameters = self.parameters.as_ref().map(|names| names.concat());
        check::nonblank_text_opt("parameters", parameters.as_deref(), limits::NOTE_BYTES)?;

        if let Some(limit) = self.group_limit {
            let refuse = |allowed: &str| Err(Error::invalid("group_limit", limit.to_string(), allowed));
            if self.group.is_none() {
                return refuse("a group to be set as well, such as `acme`");
            }
            if !(1..=limits::GROUP_LIMIT).contains(&limit) {
                return refuse(&format!("1 to {} tasks at a time, such as 8", limits::GROUP_LIMIT));
            }
        }

        let Some(name) = &self.group else { return Ok(()) };
        if split_companion(name).is_some() {
            let allowed = "a name that doesn't end in `~sub` and a number, which is kept for subtasks and cleanups";
            return Err(Error::invalid("group", name, allowed));
        }
        check_group_name(name)
    }
}
