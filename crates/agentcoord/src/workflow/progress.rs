//! Reports progress, without repeating it in a replay or changing the order of concurrent results.

use agentcoord_core::task::ProgressTask;
use agentcoord_core::{Result, boxed};

use crate::task::Task;
use crate::task::claim_check::require_claim;

impl Task {
    /// Carries out [`Task::progress`].
    #[boxed]
    pub(crate) async fn report_progress(&self, request: ProgressTask) -> Result<()> {
        let has_rivals = self.run().replay().has_had_rivals(self.enclosing_step().as_deref());
        let report = self.report_unless_replaying(request);
        if has_rivals {
            self.run().report(report).await
        } else {
            report.await
        }
    }

    async fn report_unless_replaying(&self, request: ProgressTask) -> Result<()> {
        self.load(self.client().clone()).await?;
        if self.run().replay().is_replaying() {
            self.record_progress();
            return require_claim(self.client(), self.id(), self.token()).await;
        }
        self.client().run(request).await.map(drop)
    }
}
