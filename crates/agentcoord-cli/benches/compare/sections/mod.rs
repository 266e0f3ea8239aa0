//! The rows, in one module for each question. docs/performance.md describes how its own rows are measured, and each
//! module's comment describes the others.

mod cancelling;
mod costs;
mod groups;
mod limiter;
mod limiter_faults;
mod memory;
mod outages;
mod plans;
mod queue;
mod scale;
mod service;
mod streams;
mod tenants;
mod waiting;
mod workflows;

use crate::bench::Bench;

const TEAM_SIZES: [usize; 2] = [3, 10];

/// Declares every row, and measures the selected ones.
pub(crate) async fn measure(bench: &mut Bench) {
    plans::measure(bench).await;
    waiting::measure(bench).await;
    costs::measure(bench).await;
    queue::measure(bench).await;
    workflows::measure(bench).await;
    groups::measure(bench).await;
    cancelling::measure(bench).await;
    tenants::measure(bench).await;
    scale::measure(bench).await;
    memory::measure(bench).await;
    service::measure(bench).await;
    streams::measure(bench).await;
    limiter::measure(bench).await;
    limiter_faults::measure(bench).await;
    outages::measure(bench).await;
}
