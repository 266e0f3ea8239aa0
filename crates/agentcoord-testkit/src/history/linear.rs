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
    let mut moments: Vec<(u64, bool, usize)> = Vec::with_capacity(2 * spans.len());
    for (at, span) in spans.iter().enumerate() {
        moments.push((span.from, false, at));
        moments.push((span.to.unwrap_or(u64::MAX), true, at));
    }
    // A step that starts when another ends may have come first.
    moments.sort_unstable();
    let action = |(_, ends, at): (u64, bool, usize)| {
        let step = spans[at].step.clone();
        // Treat every step as its own process, so that only the timestamps constrain the order.
        (
            at,
            if ends {
                Action::Response(step)
            } else {
                Action::Call(step)
            },
        )
    };
    WGLChecker::<S>::is_linearizable(History::from_actions(moments.into_iter().map(action).collect()))
}
