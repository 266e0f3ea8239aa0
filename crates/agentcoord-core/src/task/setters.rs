//! Builder methods for [`NewTask`] and [`TaskSpec`]. Values are validated when the task is created.

use std::time::{Duration, SystemTime};

use serde::Serialize;

use super::{Backoff, NewTask, TaskSpec};
use crate::error::Result;
use crate::json;
use crate::time::millis;

impl NewTask {
    /// Sets the long description.
    #[must_use]
    pub fn description(mut self, description: impl Into<String>) -> Self {
        self.description = Some(description.into());
        self
    }

    /// Sets the data for the worker, which is stored as JSON.
    ///
    /// # Errors
    /// Returns `Invalid` if the value can't be represented as JSON, for example because it contains NaN.
    pub fn payload(mut self, payload: impl Serialize) -> Result<Self> {
        self.payload = Some(json::encode("payload", &payload)?);
        Ok(self)
    }

    /// Adds a tag. Workers choose tasks by their tags.
    #[must_use]
    pub fn tag(mut self, tag: impl Into<String>) -> Self {
        self.tags.push(tag.into());
        self
    }

    /// Adds a capability that an agent needs in order to claim the task.
    #[must_use]
    pub fn requires(mut self, capability: impl Into<String>) -> Self {
        self.requires.push(capability.into());
        self
    }

    /// Sets the priority, from 1 to 5. The default is 3, and 5 is claimed first.
    #[must_use]
    pub fn priority(mut self, priority: u8) -> Self {
        self.priority = priority;
        self
    }

    /// Adds a task that has to complete first.
    #[must_use]
    pub fn depends_on(mut self, id: impl Into<String>) -> Self {
        self.depends_on.push(id.into());
        self
    }

    /// Adds several tasks that have to complete first.
    #[must_use]
    pub fn depends_on_all(mut self, ids: impl IntoIterator<Item = impl AsRef<str>>) -> Self {
        self.depends_on.extend(ids.into_iter().map(|id| id.as_ref().to_owned()));
        self
    }

    /// Adds a path that the work will change. Agents prefer tasks whose paths nobody else is using.
    #[must_use]
    pub fn touches(mut self, path: impl Into<String>) -> Self {
        self.touches.push(path.into());
        self
    }

    /// Sets how many attempts the task gets. The default is 3.
    #[must_use]
    pub fn max_attempts(mut self, attempts: u32) -> Self {
        self.max_attempts = attempts;
        self
    }

    /// Sets the delay before the first retry, which doubles with each failure. The default is one second. Pass a
    /// [`Backoff`] to set the maximum and the jitter too.
    #[must_use]
    pub fn backoff(mut self, backoff: impl Into<Backoff>) -> Self {
        self.backoff = Some(backoff.into());
        self
    }

    /// Sets how long a claim on the task lasts unless it's extended. By default, it lasts as long as the worker's
    /// session.
    #[must_use]
    pub fn lease(mut self, lease: Duration) -> Self {
        self.lease = Some(millis(lease));
        self
    }

    /// Keeps the task from being claimed before this time.
    #[must_use]
    pub fn not_before(mut self, time: SystemTime) -> Self {
        self.not_before = Some(unix_millis(time));
        self
    }

    /// Keeps the task from being claimed for this long, counting from this call.
    #[must_use]
    #[allow(clippy::disallowed_methods, reason = "this runs in the caller's program")]
    pub fn delay(mut self, delay: Duration) -> Self {
        self.not_before = Some(unix_millis(SystemTime::now()).saturating_add(millis(delay)));
        self
    }

    /// Sets an idempotency key. Creating the same task with it again returns the first one while that's unfinished, and
    /// for a day after its creation or start time.
    #[must_use]
    pub fn key(mut self, key: impl Into<String>) -> Self {
        self.key = Some(key.into());
        self
    }
}

/// Clamps times before 1970 to 0, since they're in the past either way.
fn unix_millis(time: SystemTime) -> u64 {
    time.duration_since(SystemTime::UNIX_EPOCH).map_or(0, millis)
}

/// Gives [`TaskSpec`] the same setters, so that they can come in any order.
macro_rules! forward_setters {
    ($($name:ident($argument:ident: $type:ty)),* $(,)?) => {
        impl TaskSpec {$(
            #[doc = concat!("See [`NewTask::", stringify!($name), "()`].")]
            #[must_use]
            pub fn $name(mut self, $argument: $type) -> Self {
                self.task = self.task.$name($argument);
                self
            }
        )*}
    };
}

forward_setters! {
    description(description: impl Into<String>),
    tag(tag: impl Into<String>),
    requires(capability: impl Into<String>),
    priority(priority: u8),
    depends_on(id: impl Into<String>),
    depends_on_all(ids: impl IntoIterator<Item = impl AsRef<str>>),
    touches(path: impl Into<String>),
    max_attempts(attempts: u32),
    backoff(backoff: impl Into<Backoff>),
    lease(lease: Duration),
    not_before(time: SystemTime),
    delay(delay: Duration),
    key(key: impl Into<String>),
}

impl TaskSpec {
    /// See [`NewTask::payload()`].
    ///
    /// # Errors
    /// Returns `Invalid` if the value can't be represented as JSON.
    pub fn payload(mut self, payload: impl Serialize) -> Result<Self> {
        self.task = self.task.payload(payload)?;
        Ok(self)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_group_can_be_set_before_any_other_setter() {
        macro_rules! compare {
            ($($name:ident $arguments:tt $(.$then:ident $with:tt)?),*) => {{
                let task = NewTask::titled("Reply");
                $(assert_eq!(
                    task.clone().group("chat").$name $arguments $(.$then $with)?,
                    task.clone().$name $arguments $(.$then $with)?.group("chat"),
                );)*
                [$(stringify!($name)),*]
            }};
        }

        let compared = compare!(
            description("Be kind"),
            payload(7).expect("a number is JSON"),
            tag("chat"),
            requires("gpu"),
            priority(5),
            depends_on("3225ab01"),
            depends_on_all(["3225ab01"]),
            touches("src/"),
            max_attempts(9),
            backoff(Duration::from_secs(9)),
            lease(Duration::from_secs(9)),
            not_before(SystemTime::UNIX_EPOCH),
            // Any other delay would depend on the clock.
            delay(Duration::MAX),
            key("reply-1")
        );

        let (setters, _) = include_str!("setters.rs").split_once("\n}\n").expect("the first block");
        assert_eq!(compared.len(), setters.matches("pub fn ").count(), "add the new setter");
    }
}
