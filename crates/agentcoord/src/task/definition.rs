//! A kind of task, with the types of its payload and its result.

use std::borrow::Borrow;
use std::fmt;
use std::marker::PhantomData;
use std::time::Duration;

use agentcoord_core::task::facts::cleanup::CLEANUP_SUFFIX;
use agentcoord_core::task::{DecodesAs, NewTask};
use agentcoord_core::{Result, json, limits};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::TaskOutcome;

/// A kind of task: its tag, its payload `P`, its result `R`, and its defaults.
///
/// A program that creates the tasks only needs this constant. A worker gives it a handler, with
/// [`Routes`](crate::worker::Routes).
///
/// ```
/// use std::time::Duration;
///
/// use agentcoord::prelude::*;
///
/// const SQUARE: Definition<u32, u64> = Definition::new("square").timeout(Duration::from_secs(60));
///
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// # let coord = agentcoord::testing::TempWorkspace::new()?.session("amber").await?;
/// let created = coord.create_task(SQUARE.task(7)?).await?;
///
/// let routes = Routes::new().route(SQUARE, async |_task, n| anyhow::Ok(u64::from(n).pow(2)));
/// coord.worker([]).until_empty().run_routes(routes).await?;
///
/// assert_eq!(coord.wait_task(&created).await?.result()?, 49);
/// # Ok(coord.close().await?) }
/// ```
///
/// The compiler rejects a payload of another type:
///
/// ```compile_fail,E0277
/// # const SQUARE: agentcoord::task::Definition<u32, u64> = agentcoord::task::Definition::new("square");
/// let task = SQUARE.task("seven");
/// ```
///
/// It also rejects a result that's read as one:
///
/// ```compile_fail,E0277
/// # const SQUARE: agentcoord::task::Definition<u32, u64> = agentcoord::task::Definition::new("square");
/// async fn square(coord: &agentcoord::CoordinationClient) -> agentcoord::Result<String> {
///     let created = coord.create_task(SQUARE.task(7)?).await?;
///     coord.wait_task(&created).await?.result::<String>()
/// }
/// ```
pub struct Definition<P = (), R = ()> {
    pub(crate) settings: Settings,
    types: PhantomData<fn(P) -> R>,
}

/// The part of a definition that doesn't depend on its types.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Settings {
    pub(crate) name: &'static str,
    pub(crate) timeout: Option<Duration>,
    pub(crate) has_cleanup: bool,
    pub(crate) cleanup_timeout: Option<Duration>,
    cleanup_attempts: Option<u32>,
    group_limit: Option<u32>,
    priority: u8,
    max_attempts: Option<u32>,
    backoff: Option<Duration>,
    requires: &'static [&'static str],
}

// Deriving these would require the same traits of `P` and `R`.
impl<P, R> Copy for Definition<P, R> {}

impl<P, R> Clone for Definition<P, R> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<P, R> fmt::Debug for Definition<P, R> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Definition").field(&self.settings).finish()
    }
}

impl<P, R> Definition<P, R> {
    /// Defines the tasks with this tag. If you rename it, the tasks that are already queued keep the old one.
    #[must_use]
    pub const fn new(name: &'static str) -> Self {
        let settings = Settings {
            name,
            timeout: None,
            has_cleanup: false,
            cleanup_timeout: None,
            cleanup_attempts: None,
            group_limit: None,
            priority: limits::PRIORITY,
            max_attempts: None,
            backoff: None,
            requires: &[],
        };
        Self {
            settings,
            types: PhantomData,
        }
    }

    /// Returns the tag of its tasks.
    #[must_use]
    pub const fn name(&self) -> &'static str {
        self.settings.name
    }

    /// Limits each run of the handler. One that takes longer is dropped, and counts as a failed attempt. Durable waits,
    /// time in a [limiter](crate::flow) and the backend's outages don't count.
    #[must_use]
    pub const fn timeout(mut self, timeout: Duration) -> Self {
        self.settings.timeout = Some(timeout);
        self
    }

    /// Gives its tasks a [cleanup](NewTask::cleanup), whose tag is this one's followed by `.cleanup`.
    #[must_use]
    pub const fn with_cleanup(mut self) -> Self {
        self.settings.has_cleanup = true;
        self
    }

    /// Gives its tasks a cleanup with this many attempts instead of ten. The delay between them doubles from one
    /// second, and whatever comes next waits for all of them.
    #[must_use]
    pub const fn cleanup_attempts(mut self, attempts: u32) -> Self {
        self.settings.cleanup_attempts = Some(attempts);
        self.with_cleanup()
    }

    /// Gives its tasks a cleanup with this [timeout](Self::timeout) for each run. By default, a cleanup has none.
    #[must_use]
    pub const fn cleanup_timeout(mut self, timeout: Duration) -> Self {
        self.settings.cleanup_timeout = Some(timeout);
        self.with_cleanup()
    }

    /// Sets the default for [`NewTask::group_limit`], which only applies to the tasks that you put in a group.
    #[must_use]
    pub const fn group_limit(mut self, limit: u32) -> Self {
        self.settings.group_limit = Some(limit);
        self
    }

    /// Sets the default for [`NewTask::priority()`].
    #[must_use]
    pub const fn priority(mut self, priority: u8) -> Self {
        self.settings.priority = priority;
        self
    }

    /// Sets the default for [`NewTask::max_attempts()`].
    #[must_use]
    pub const fn max_attempts(mut self, attempts: u32) -> Self {
        self.settings.max_attempts = Some(attempts);
        self
    }

    /// Sets the default for [`NewTask::backoff()`].
    #[must_use]
    pub const fn backoff(mut self, backoff: Duration) -> Self {
        self.settings.backoff = Some(backoff);
        self
    }

    /// Sets the capabilities that a worker's session needs.
    #[must_use]
    pub const fn requires(mut self, capabilities: &'static [&'static str]) -> Self {
        self.settings.requires = capabilities;
        self
    }

    /// Builds a task, whose title is the definition's name. Its setters override the defaults. If you give it
    /// a [key](NewTask::key), only the name and the payload have to match for it to count as a repeat.
    ///
    /// # Errors
    /// `Invalid` if the payload can't be represented as JSON.
    pub fn task(&self, payload: impl Borrow<P>) -> Result<NewTask<R>>
    where
        P: Serialize,
    {
        let payload = json::encode("payload", payload.borrow())?;
        Ok(self.settings.build_task(payload).cast())
    }

    /// Decodes the result of one of its tasks. This gives the type back to an outcome that was looked up by its ID.
    ///
    /// # Errors
    /// The same as [`TaskOutcome::result`].
    pub fn result(&self, outcome: &TaskOutcome<impl DecodesAs<R>>) -> Result<R>
    where
        R: DeserializeOwned,
    {
        outcome.result()
    }
}

impl Settings {
    pub(crate) fn cleanup_tag(&self) -> String {
        format!("{}{CLEANUP_SUFFIX}", self.name)
    }

    fn build_task(&self, payload: String) -> NewTask {
        let mut task = NewTask::titled(self.name).tag(self.name).priority(self.priority);
        // Python's `None` isn't stored either, and a key has to mean the same in both languages.
        task.payload = (payload != "null").then_some(payload);
        task.max_attempts = self.max_attempts;
        task.backoff = self.backoff.map(Into::into);
        task.requires = self.requires.iter().map(ToString::to_string).collect();

        let options = task.options_mut();
        options.definition = Some(self.name.to_owned());
        options.cleanup = self.has_cleanup.then(|| self.cleanup_tag());
        options.cleanup_attempts = self.cleanup_attempts;
        options.default_group_limit = self.group_limit;
        task
    }
}
