//! The idempotency keys that imports make up.

use std::fmt::Display;

use agentcoord::core::task::NewTask;

const KEY_PREFIX: &str = "import/";

/// Gives a task a key that lets concurrent imports create it once, and that isn't shown.
pub(crate) fn set_generated_key(task: &mut NewTask, name: impl Display) {
    task.key = Some(format!("{KEY_PREFIX}{name}"));
    task.options_mut().is_key_generated = true;
}

/// Returns the key to use in place of a generated one that a pruned task has left behind.
pub(crate) fn replacement_key(key: &str, attempt: u32) -> String {
    format!("{KEY_PREFIX}retry-{attempt}/{}", key.replacen(KEY_PREFIX, "", 1))
}
