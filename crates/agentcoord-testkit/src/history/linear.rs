//! Checks whether one order of steps explains a history. The search is that of `todc-utils` (Wing and Gong, with Lowe's
//! memory of what was tried). This module adds steps that never returned.

use todc_utils::linearizability::WGLChecker;
use todc_utils::linearizability::history::{Action, History};
use todc_utils::specifications::Specification;

/// A step that took effect at one moment within its time. Without an end, it may not have taken effect.
#[derive(Clone, Debug)]
pub(super) struct Span<T> {
    pub(super) from: u64,
    pub(super) to: Option<u64>,
    pub(super) step: T,
}

/// Returns whether there is an order of the steps, each within its time, in which the specification allows every step.
///
/// A step without an end counts as one that ends after all others. Its specification must always allow it, because a
/// step at the end of the order had no observed effect.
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
        // Every step is a process of its own, so that only the times order them.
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
