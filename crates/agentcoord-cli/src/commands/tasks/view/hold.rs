//! What a task is waiting behind, if a group or a pause is holding it back.

use agentcoord::core::task::Task;
use agentcoord::{Hold, Store};
use serde::Serialize;

use crate::output::pause::PauseView;

/// How many of the cleanups are named.
const MAX_CLEANUPS: usize = 10;

#[derive(Clone, Debug, Default, Serialize)]
pub(crate) struct HoldView {
    /// The group's current limit.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) group_limit: Option<u32>,
    /// The tasks that have the group's places, and the cleanups that it's waiting for.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) behind: Vec<String>,
    /// The pauses that apply to the task.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) pauses: Vec<PauseView>,
}

impl HoldView {
    pub(crate) async fn read(store: &Store, task: &Task) -> agentcoord::Result<Self> {
        let mut view = Self::default();
        let hold = task.facts().hold();

        if let Some(name) = task.facts().group()
            && let Some(group) = store.group(name).await?
        {
            view.group_limit = Some(group.limit);
            if hold == Some(Hold::Group) {
                view.behind = group.admitted;
                view.behind.extend(store.group_cleanups(name, MAX_CLEANUPS).await?);
            }
        }

        if hold.is_some() {
            let mut pauses = store.pauses().await?;
            pauses.retain(|pause| pause.applies_to(&task.tags));
            view.pauses = pauses.into_iter().map(PauseView::from).collect();
        }
        Ok(view)
    }
}
