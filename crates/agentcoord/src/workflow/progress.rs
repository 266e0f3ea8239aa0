//! Reports progress, without repeating it in a replay or changing the order of concurrent results.

use std::pin::pin;

use agentcoord_core::task::ProgressTask;
use agentcoord_core::{Result, boxed};

use crate::task::Task;
use crate::task::claim_check::require_claim;

impl Task {
    /// Carries out [`Task::progress`].
    #[boxed]
    pub(crate) async fn report_progress(&self, request: ProgressTask) -> Result<()> {
        self.run()
            .gate
            .report(pin!(self.report_unless_replaying(request)))
            .await
    }

    async fn report_unless_replaying(&self, request: ProgressTask) -> Result<()> {
        self.load(self.client().clone()).await?;
        if self.run().replay().is_replaying() {
            return require_claim(self.client(), self.short_id(), self.token()).await;
        }
        self.client().run(request).await.map(drop)
    }
}
