//! Sends new tasks, so that a reordered payload doesn't defeat an idempotency key.

use agentcoord_core::op::Actor;
use agentcoord_core::task::{CreateTasks, Created, NewTask};
use agentcoord_core::{Result, boxed};

use crate::backend::connection::Connection;

#[doc(hidden)]
impl Connection {
    /// Runs the request. A task whose payload only differs in order from the one that its key was used for counts as a
    /// duplicate. Nothing extra is read or sent unless a digest differs.
    ///
    /// # Errors
    /// The same as for [`Connection::run`].
    #[boxed]
    pub async fn create_tasks(&self, actor: &Actor, mut batch: CreateTasks) -> Result<Created> {
        if !batch.tasks.iter().any(NewTask::has_keyed_payload) {
            return self.run(actor, batch).await;
        }

        // An old key mustn't pass to a new task before the payloads have been compared.
        batch.guards_old_keys = true;
        loop {
            let refusal = match self.run(actor, batch.clone()).await {
                Err(error) if error.is_key_reused() => error,
                outcome => return outcome,
            };

            // This may be needed more than once, if another client is creating the same tasks.
            let store = self.store().await?;
            let has_changed = store.align_repeated_tasks(&mut batch.tasks).await?;
            if !has_changed && !batch.guards_old_keys {
                return Err(refusal);
            }
            batch.guards_old_keys = false;
        }
    }
}
