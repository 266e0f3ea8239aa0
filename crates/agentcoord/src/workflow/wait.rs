//! What all kinds of wait have in common.

use std::sync::Arc;

use agentcoord_core::op::Verb;
use agentcoord_core::workflow::{SaveStep, SavedStep, WithdrawWaits, Withdrawal};
use agentcoord_core::{Error, Result, boxed, limits};
use agentcoord_system::polling::keep_polling;
use agentcoord_system::spawn::spawn_on;
use tokio::runtime::Handle;
use tokio::sync::oneshot;

use crate::replay::{Ending, Event, PendingWait, Replay};
use crate::run::{Call, WaitWatcher};
use crate::session::CoordinationClient;
use crate::task::Task;
use crate::task::claim_check::stale_claim_error;
use crate::workflow::WorkflowError;

pub(super) type ListWaits = fn(&mut Replay) -> Vec<Withdrawal>;

impl Task {
    /// Carries out a wait for as long as the session lasts, and returns its outcome once the handler may have it.
    pub(super) async fn run_wait<T>(
        &self,
        call: &Call,
        wait: impl Future<Output = Result<T, WorkflowError>>,
    ) -> Result<T, WorkflowError> {
        let outcome = match self.within_session(wait).await {
            Err(WorkflowError::RunEnded) if self.is_handed_over() => Err(stale_claim_error(self.short_id()).into()),
            outcome => outcome.map_err(|error| call.escalate(error)),
        }?;
        call.wait_for_turn().await;
        self.run().replay().require_running(true)?;
        Ok(outcome)
    }

    /// Returns what has been saved for a wait. If it's new, or [has to begin again](is_reopened), it may then act.
    pub(super) async fn prepare_wait(&self, call: &Call) -> Result<Option<Arc<SavedStep>>, WorkflowError> {
        let saved = self.find_saved(call).await?;
        if let Some(after_ms) = saved.as_ref().and_then(|saved| saved.withdrawn_after) {
            call.expect_drop(after_ms).await?;
        }

        if saved.as_deref().is_none_or(is_reopened) {
            // Beside other calls, the lock may be another branch's, so it only matters if the task is suspended.
            if !call.is_concurrent()
                && let Some(obstacle) = self.find_held_lock().map(describe_lock)
            {
                return Err(call.fail_task(obstacle));
            }
            self.start_call(call).await?;
        }
        Ok(saved)
    }

    /// Returns a path that the handler has locked, if there is one.
    pub(super) fn find_held_lock(&self) -> Option<String> {
        self.lock_finder()()
    }

    fn lock_finder(&self) -> impl Fn() -> Option<String> + use<> {
        let (client, lane) = (self.client().clone(), self.owner().lane);
        let (token, is_in_worker) = (self.token(), self.is_in_worker());
        move || {
            let locks = client.held_locks();
            let held = match locks.find_in_lane(&lane) {
                None if is_in_worker => locks.find_taken_by(token),
                held => held,
            };
            held.map(|path| path.to_string())
        }
    }

    /// Waits until a saved wait is the next to be delivered, and lets it save its outcome. In a worker, the run may end
    /// first. Anywhere else, this blocks for as long as the claim lasts.
    #[boxed]
    pub(super) async fn wait_for_ending(&self, call: &Call, wait: PendingWait) -> Result<Ending, WorkflowError> {
        call.record(Event::Saved);
        loop {
            let ending = self.wait_to_be_chosen(call, wait.clone()).await?;
            let has_dropped_message = self.run().replay().has_dropped_message();
            self.let_call_act(call).await?;
            // This isn't a new call, so an error may yet end the run before any other dropped wait is withdrawn.
            if !has_dropped_message {
                return Ok(ending);
            }
            // The message that this puts back may come first.
            self.withdraw_dropped_waits().await?;
        }
    }

    async fn wait_to_be_chosen(&self, call: &Call, wait: PendingWait) -> Result<Ending, WorkflowError> {
        let chosen = call.wait_until_chosen(wait, || self.new_watcher());

        if self.is_in_worker() {
            chosen.await
        } else {
            // The task stays claimed, so the heartbeats have to say that it's waiting rather than hung.
            let _tracked = self.client().handlers().start(self.token());
            let _call = self.client().begin_call();
            tokio::select! {
                biased;
                ending = chosen => ending,
                () = self.lost() => Err(stale_claim_error(self.short_id()).into()),
            }
        }
    }

    fn new_watcher(&self) -> WaitWatcher {
        let find_lock = self.lock_finder();
        let find_obstacle = Box::new(move || find_lock().map(describe_lock));
        WaitWatcher {
            client: self.patient_client(),
            task: self.detail().task.id.clone(),
            ticket: self.detail().task.ticket.clone(),
            find_obstacle: self.is_in_worker().then_some(find_obstacle),
        }
    }

    /// Sends a request that saves a wait. It's finished even if the handler drops the wait, so that it can't arrive
    /// after the withdrawal.
    pub(super) async fn send_for_wait<V: Verb>(
        &self,
        call: &Call,
        client: CoordinationClient,
        request: V,
    ) -> Result<V::Reply, WorkflowError> {
        let sending = keep_polling(Arc::clone(&self.run().wait_requests).read_owned()).await;
        self.run().replay().begin_request(call.name())?;

        let _call = self.client().begin_call();
        let (sender, reply) = oneshot::channel();
        spawn_on(&Handle::current(), async move {
            let _sending = sending;
            tokio::select! {
                // Nobody needs the reply if the wait has been dropped.
                reply = client.run(request) => drop(sender.send(reply)),
                () = client.lost() => drop(sender.send(Err(client.stale_session_error()))),
            }
        });
        Ok(reply
            .await
            .map_err(|_| Error::unavailable("the runtime has stopped"))??)
    }

    /// Finishes a wait with a JSON value, which the next run won't have to read back.
    #[boxed]
    pub(super) async fn save_outcome(
        &self,
        call: &Call,
        request: SaveStep,
        value: String,
    ) -> Result<(), WorkflowError> {
        self.run().replay().open.get_mut(call.name()).has_result = true;
        let request = request.with_value(value);
        self.run().known.lock().expect_value(&request);
        self.send_for_wait(call, self.patient_client(), request).await.map(drop)
    }

    /// Withdraws the waits that the handler has dropped, if any.
    pub(super) async fn withdraw_dropped_waits(&self) -> Result<()> {
        if !self.run().replay().has_waits() {
            return Ok(());
        }
        self.withdraw(Replay::list_due_withdrawals).await
    }

    /// Withdraws the waits that `list` returns.
    #[boxed]
    pub(super) async fn withdraw(&self, list: ListWaits) -> Result<()> {
        let run = Arc::clone(self.run());
        if list(&mut run.replay()).is_empty() {
            return Ok(());
        }

        let (client, id, token) = (self.patient_client(), self.detail().task.id.clone(), self.token());
        keep_polling(async move {
            let _alone = run.wait_requests.write().await;
            let waits = list(&mut run.replay());

            for batch in waits.chunks(limits::WITHDRAWN_WAITS) {
                for wait in batch {
                    run.known.lock().expect_step(&id, wait.kind, &wait.name);
                }
                let (id, waits) = (id.clone(), batch.to_vec());
                client.run(WithdrawWaits { id, token, waits }).await?;
                batch.iter().for_each(|wait| run.replay().record_withdrawal(wait));
            }
            Ok(())
        })
        .await
    }
}

/// Returns whether a saved wait has to begin again, because it was withdrawn or a person has retried its task.
pub(super) fn is_reopened(saved: &SavedStep) -> bool {
    saved.retried_at.is_some() || saved.withdrawn_after.is_some()
}

#[expect(clippy::needless_pass_by_value, reason = "it's passed to `map`")]
fn describe_lock(path: String) -> String {
    format!("a task can't keep its lock on {path} while it waits; release the lock first, and take it again afterwards")
}
