//! The timeline: what each agent did, as spans of time.

mod approvals;
mod builder;
mod delegations;
mod locks;
mod model;
mod outcomes;
mod sessions;
mod spans;
mod switches;
mod tasks;

pub(crate) use builder::TimelineBuilder;
pub use model::{BackendSwitch, Delegation, Lane, Span, SpanKind, TaskOutcome, TaskResult, Timeline, Wait};
