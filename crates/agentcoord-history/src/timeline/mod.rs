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
mod task_waits;
mod tasks;

pub(crate) use builder::TimelineBuilder;
pub use model::{BackendSwitch, Delegation, Holdup, Lane, Span, SpanKind, TaskOutcome, TaskResult, Timeline, Wait};
