//! The options of a Rust step.

use std::fmt::{self, Display};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use agentcoord_core::limits;
use agentcoord_core::workflow::check_name;
use agentcoord_util::digest::short_digest;
use parking_lot::Mutex;

use crate::replay::with_suffix;

/// A step that's ready to be awaited. It comes from [`Task::step`](crate::Task::step).
///
/// Its options have no effect once it has been polled.
#[must_use = "a step does nothing unless you await it"]
pub struct Step<G, F> {
    /// The future takes this when it's first polled.
    pub(super) plan: Arc<Mutex<Option<StepPlan<G>>>>,
    pub(super) future: Pin<Box<F>>,
}

/// The number of retries, and how to copy the function for each.
type Retries<G> = (u32, fn(&G) -> G);

pub(super) struct StepPlan<G> {
    pub(super) name: String,
    pub(super) key: Option<String>,
    pub(super) function: G,
    pub(super) retries: Option<Retries<G>>,
    pub(super) timeout: Option<Duration>,
}

/// Returns the name that a step with a key is saved under.
pub(super) fn name_with_key(name: &str, key: &str) -> String {
    let readable = format!("{name}[{key}]");
    if check_name(&readable).is_ok() || name.len() > limits::STEP_NAME_BYTES {
        return readable;
    }
    with_suffix(name, &format!("[{}]", short_digest([name, key])))
}

impl<G, F> Step<G, F> {
    fn with(self, change: impl FnOnce(&mut StepPlan<G>)) -> Self {
        self.plan.lock().as_mut().map(change);
        self
    }

    /// Lets several steps share a name, as in a loop. Each needs a key of its own that's the same in every run, such as
    /// its item's ID.
    pub fn key(self, key: impl Display) -> Self {
        self.with(|plan| plan.key = Some(key.to_string()))
    }

    /// Tries the function up to this many more times before the handler gets its error, unless that's fatal or a snooze.
    ///
    /// The delay starts at a second, and doubles up to a minute. One of over five seconds frees the worker's slot, unless
    /// the step is under a lock, inside another step or beside other calls. Each try resets the step's stream, and each
    /// attempt at the task gets fresh tries.
    pub fn retries(self, retries: u32) -> Self
    where
        G: Clone,
    {
        self.with(|plan| plan.retries = Some((retries, G::clone)))
    }

    /// Drops the function's future if a try takes longer than this, which counts as a failure.
    pub fn timeout(self, timeout: Duration) -> Self {
        self.with(|plan| plan.timeout = Some(timeout))
    }
}

impl<G, F: Future> Future for Step<G, F> {
    type Output = F::Output;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        self.future.as_mut().poll(context)
    }
}

impl<G, F> fmt::Debug for Step<G, F> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Step").finish_non_exhaustive()
    }
}
