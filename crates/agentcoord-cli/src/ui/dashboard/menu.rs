//! Keeps the tabs of features that a workspace doesn't use out of its menu.

use std::cell::RefCell;

use super::view::View;
use crate::context::Context;
use crate::error::CliError;
use crate::events::Line;
use crate::ui::panes::Pane;
use agentcoord_land::Queue;

/// The tabs that nothing has been seen to use. Once one has appeared it stays, so that the menu doesn't keep moving.
pub(super) struct UnusedTabs(RefCell<Vec<View>>);

impl UnusedTabs {
    pub(super) fn new() -> Self {
        Self(RefCell::new(vec![
            View::Decisions,
            View::Graph,
            View::MergeQueue,
            View::Pane(Pane::Locks),
            View::Pane(Pane::Board),
        ]))
    }

    pub(super) fn list(&self) -> Vec<View> {
        self.0.borrow().clone()
    }

    pub(super) async fn update(&self, context: &Context, log: &[Line]) -> Result<(), CliError> {
        let state = context.store().await?.state().await?;
        let counts = state.counts;
        let has_logged = |noun| log.iter().any(|line| line.noun == noun);

        self.0.borrow_mut().retain(|view| match view {
            View::Decisions => state.audit == 0,
            View::Graph => counts.dependencies == 0,
            View::MergeQueue => !has_logged("landing") && !has_landed(context),
            View::Pane(Pane::Locks) => counts.locks == 0 && !has_logged("lock"),
            _ => counts.threads + counts.resolved == 0,
        });
        Ok(())
    }
}

fn has_landed(context: &Context) -> bool {
    let queue = Queue::open(&context.settings().root, context.settings());
    queue.is_ok_and(|queue| queue.has_been_used())
}
