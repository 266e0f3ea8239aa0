//! Recognises the phase that a heading belongs to.

use super::label::{Label, find_labels};
use super::statement::find_statements;

/// Finds the one phase that a heading names anywhere, as in `Backend Phase 1`. `After Phase 1` is outside that phase.
pub(crate) fn find_phase(heading: &str) -> Option<Label> {
    let mut phases = find_labels(heading).into_iter().filter(Label::is_phase);
    let phase = phases.next()?;

    (phases.next().is_none() && find_statements(heading).is_empty()).then_some(phase)
}
