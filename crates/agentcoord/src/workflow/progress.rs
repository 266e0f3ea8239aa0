//! Reports progress and state, without repeating them in a replay or changing the order of concurrent results.

use std::pin::pin;

use agentcoord_core::op::Verb;
use agentcoord_core::task::ProgressTask;
use agentcoord_core::workflow::SetState;
use agentcoord_core::{Result, boxed, json};
use serde::Serialize;

use crate::task::Task;
use crate::task::claim_check::require_claim;

impl Task {
    /// Reports progress, so that the agent isn't flagged as stuck. It lasts through waits and retries, and a
    /// [replay](Task::step) doesn't repeat old reports.
    ///
    /// # Errors
    /// `Stale` if the claim is over.
    pub async fn progress(&self, note: impl Into<String> + Send, percent: Option<u8>) -> Result<()> {
        let is_in_step = self.enclosing_step().is_some();
        self.report_progress(note.into(), percent, is_in_step).await
    }

    /// Replaces the task's state, which is for a page or another program to show. Fetching or
    /// [watching](crate::CoordinationClient::watch_task) the task returns it.
    ///
    /// It lasts through waits, retries and deploys, and a [replay](Task::step) doesn't move it backwards.
    ///
    /// ```no_run
    /// # async fn handle(task: agentcoord::Task) -> Result<(), agentcoord::Failure> {
    /// task.set_state(serde_json::json!({"phase": "sending", "sent": 3})).await?;
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    /// `Invalid` if it isn't JSON of at most 64 KiB, or `Stale` if the claim is over.
    pub async fn set_state(&self, state: impl Serialize + Send) -> Result<()> {
        let json = json::encode("state", &state)?;
        self.report_state(json, self.enclosing_step().is_some()).await
    }

    /// Carries out [`Task::progress`].
    #[doc(hidden)]
    #[boxed]
    pub async fn report_progress(&self, note: String, percent: Option<u8>, is_in_step: bool) -> Result<()> {
        let request = ProgressTask {
            key: self.short_id().to_owned(),
            token: self.token(),
            note: Some(note),
            percent,
        };
        self.report(request, is_in_step, |request| {
            self.run().held_reports.lock().0 = request;
        })
        .await
    }

    /// Carries out [`Task::set_state`].
    #[doc(hidden)]
    #[boxed]
    pub async fn report_state(&self, json: String, is_in_step: bool) -> Result<()> {
        let request = SetState::new(self.detail().task.id.clone(), self.token(), json);
        self.report(request, is_in_step, |request| {
            self.run().held_reports.lock().1 = request;
        })
        .await
    }

    async fn report<V: Verb>(&self, request: V, is_in_step: bool, hold: impl FnOnce(Option<V>)) -> Result<()> {
        // A replay has to get the same error.
        request.validate()?;
        self.record_progress();

        let report = async {
            self.load(self.client().clone()).await?;
            if self.run().replay().repeats_reports(is_in_step) {
                let may_be_news = self.run().replay().may_report_news();
                hold(may_be_news.then_some(request));
                return require_claim(self.client(), self.short_id(), self.token()).await;
            }
            hold(None);
            self.client().run(request).await.map(drop)
        };
        self.run().gate.report(pin!(report)).await
    }

    /// Sends the reports that have been held back, now that the run has caught up.
    pub(super) async fn send_held_reports(&self) -> Result<()> {
        let held = std::mem::take(&mut *self.run().held_reports.lock());
        match held {
            (None, None) => Ok(()),
            (progress, state) => self.send_reports(progress, state).await,
        }
    }

    #[boxed]
    async fn send_reports(&self, progress: Option<ProgressTask>, state: Option<SetState>) -> Result<()> {
        if let Some(progress) = progress {
            self.patient_client().run(progress).await?;
        }
        if let Some(state) = state {
            self.patient_client().run(state).await?;
        }
        Ok(())
    }
}
