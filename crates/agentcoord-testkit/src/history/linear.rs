//! Checks whether a history is linearizable. The search comes from `todc-utils` (Wing and Gong's algorithm, with Lowe's
//! memoization). This module adds support for steps that never returned.

use todc_utils::linearizability::WGLChecker;
use todc_utils::linearizability::history::{Action, History};
use todc_utils::specifications::Specification;

/// A step that took effect at some instant within its interval. If it has no end, it may not have taken effect at all.
#[derive(Clone, Debug)]
pub(super) struct Span<T> {
    pub(super) from: u64,
    pub(super) to: Option<u64>,
    pub(super) step: T,
}

/// Returns whether the steps can be ordered, each within its interval, so that the specification allows every step.
///
/// A step with no end is treated as ending after all the others. The specification must always allow it, because a step
/// at the end of the order had no observable effect.
pub(super) fn is_linearizable<S>(spans: &[Span<S::Operation>]) -> bool
where
    S: Specification,
    S::Operation: Clone,
{
    if spans.is_empty() {
        return true;
    }

    let mut events: Vec<(u64, bool, usize)> = Vec::with_capacity(2 * spans.len());
    for (index, span) in spans.iter().enumerate() {
        events.push((span.from, false, index));
        events.push((span.to.unwrap_or(u64::MAX), true, index));
    }

    // A step that starts when another ends may have come first.
    events.sort_unstable();

    let action = |(_, is_end, index): (u64, bool, usize)| {
        let step = spans[index].step.clone();
        let action = if is_end {
            Action::Response(step)
        } else {
            Action::Call(step)
        };
        // Treat every step as its own process, so that only the timestamps constrain the order.
        (index, action)
    };
    WGLChecker::<S>::is_linearizable(History::from_actions(events.into_iter().map(action).collect()))
}
