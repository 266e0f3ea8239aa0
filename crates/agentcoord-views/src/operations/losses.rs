//! Reads the losses of uncommitted work that a person should hear about.

use agentcoord_hooks::open_snapshots;

use crate::context::Context;
use crate::output::losses::LossView;

pub(crate) fn list_recent_losses(context: &Context) -> Vec<LossView> {
    let settings = context.settings();
    let snapshots = open_snapshots(settings);

    // `doctor` reports snapshots that can't be read.
    let losses = snapshots.and_then(|snapshots| snapshots.list_alarms().ok());
    let view = |loss| LossView::new(loss, &settings.root);
    losses.iter().flatten().map(view).collect()
}
