//! Keeps the tabs of features that a workspace doesn't use out of its menu.

use std::cell::RefCell;

use agentcoord::backend::Store;
use agentcoord::core::agent::LiveWorker;
use agentcoord::core::task::facts::run::is_plan_tag;
use agentcoord_land::Queue;
use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;
use agentcoord_views::events::Line;
use agentcoord_views::panes::Pane;

use crate::view::View;

/// The tabs that nothing has been seen to use. Once one has appeared it stays, so that the menu doesn't keep moving.
pub(crate) struct UnusedTabs(RefCell<Vec<View>>);

impl UnusedTabs {
    pub(crate) fn new() -> Self {
        Self(RefCell::new(vec![
            View::Flow,
            View::Decisions,
            View::Graph,
            View::MergeQueue,
            View::Pane(Pane::Locks),
            View::Pane(Pane::Board),
        ]))
    }

    pub(crate) fn list(&self) -> Vec<View> {
        self.0.borrow().clone()
    }

    pub(crate) async fn update(&self, context: &Context, log: &[Line], has_groups: bool) -> Result<(), CliError> {
        let store = context.store().await?;
        let state = store.state().await?;
        let is_flow_unused = self.0.borrow().contains(&View::Flow) && !has_groups && !has_flow(&store).await?;
        let counts = state.counts;
        let has_logged = |noun| log.iter().any(|line| line.noun == noun);

        self.0.borrow_mut().retain(|view| match view {
            View::Flow => is_flow_unused,
            View::Decisions => state.audit == 0,
            View::Graph => counts.dependencies == 0,
            View::MergeQueue => !has_logged("landing") && !has_landed(context),
            View::Pane(Pane::Locks) => counts.locks == 0 && !has_logged("lock"),
            _ => counts.threads + counts.resolved == 0,
        });
        Ok(())
    }
}

/// Whether there's a pause or a schedule, or a worker that someone may want to pause.
async fn has_flow(store: &Store) -> Result<bool, CliError> {
    let (pauses, schedules, workers) = tokio::try_join!(store.pauses(), store.schedules(), store.workers())?;
    let is_service = |worker: &LiveWorker| !worker.tags.iter().any(|tag| is_plan_tag(tag));
    Ok(!pauses.is_empty() || !schedules.is_empty() || workers.iter().any(is_service))
}

fn has_landed(context: &Context) -> bool {
    let queue = Queue::open(&context.settings().root, context.settings());
    queue.is_ok_and(|queue| queue.has_been_used())
}
