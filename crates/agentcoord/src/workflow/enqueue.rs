//! Creates a task, or sends a message to a key, from a Python handler, once.

use agentcoord_core::op::sha256;
use agentcoord_core::task::{CreateTasks, CreatedTask, EnqueueStep, NewTask};
use agentcoord_core::workflow::StepKind;
use agentcoord_core::{Error, boxed, json};

use super::{Letter, WorkflowError};
use crate::replay::{Event, NOT_CONCURRENT};
use crate::run::Call;
use crate::task::Task;

impl Task {
    /// Creates a task, and in the same transaction, saves its ID as the result of a step that has nothing to replay.
    #[doc(hidden)]
    #[boxed]
    pub async fn save_enqueue(&self, call: &Call, new: NewTask) -> Result<CreatedTask, WorkflowError> {
        let client = self.creating_client();
        let mut tasks = vec![new];
        client.resolve_touches(&mut tasks)?;

        let mut request = CreateTasks::new(tasks);
        let identity = self.run().replay().identity_to_save(call.name());
        request.step = Some(Box::new(EnqueueStep {
            id: self.detail().task.id.clone(),
            token: self.token(),
            name: call.name().to_owned(),
            order: NOT_CONCURRENT,
            identity: identity.unwrap_or_default(),
        }));

        let create = async { Ok(client.create_batch(request).await?) };
        let created = self.within_session(create).await?.pop();
        let created = created.ok_or_else(|| Error::corrupt("a reply", "it has no task"))?;

        self.run().replay().number_result(call.name());
        call.record(Event::Saved);
        Ok(created)
    }

    /// Sends a message to the key of `new`, and saves the recipient's ID in the same way. That's a second request, so the
    /// message gets a key that keeps the next run from sending it again.
    #[doc(hidden)]
    #[boxed]
    pub async fn save_sending(&self, call: &Call, new: NewTask, mut letter: Letter) -> Result<String, WorkflowError> {
        let origin = format!("{}/{}/{}", self.detail().task.id, call.name(), letter.json);
        letter.key.get_or_insert_with(|| sha256(origin.as_bytes()));

        let send = async {
            let id = self.creating_client().send_letter_to_key(new, letter).await?.key;
            let request = self.save_request(call, StepKind::Step { order: NOT_CONCURRENT });
            self.save_value(request, json::encode("result", &id)?, 0).await?;
            Ok(id)
        };
        let id = self.within_session(send).await?;

        self.run().replay().number_result(call.name());
        call.record(Event::Saved);
        Ok(id)
    }
}
