//! The workspace that belongs to the machine, where the slots of all repositories are locked.

use std::sync::Arc;

use agentcoord::CoordinationClient;
use agentcoord::backend::Store;
use agentcoord::core::boxed;
use agentcoord::flow::Semaphore;
use agentcoord_caller::{Invocation, NoticeLog};

use crate::error::BuildQueueError;
use crate::names::SLOT_PREFIX;
use crate::queue::BuildQueue;

/// The machine's workspace. It connects on first use.
#[derive(Debug)]
pub(crate) struct MachineWorkspace<'a> {
    queue: BuildQueue<'a>,
    invocation: Invocation,
}

/// A session in the machine's workspace, and the semaphore through which it takes slots.
#[derive(Debug)]
pub(crate) struct SlotSession {
    pub(crate) client: CoordinationClient,
    pub(crate) semaphore: Semaphore,
}

impl<'a> MachineWorkspace<'a> {
    pub(crate) fn new(queue: BuildQueue<'a>) -> Self {
        // Notices such as "not a repository" are meant for a project's workspace, so nobody reads these.
        let notices = Arc::new(NoticeLog::default());
        let invocation = Invocation::new(queue.settings.for_machine(), notices);
        Self { queue, invocation }
    }

    pub(crate) async fn store(&self) -> Result<Store, BuildQueueError> {
        Ok(self.invocation.store().await?)
    }

    /// Opens a session for taking the slots called `name`.
    #[boxed]
    pub(crate) async fn open_session(&self, name: &str) -> Result<SlotSession, BuildQueueError> {
        let connection = self.invocation.long_lived_connection().await?.clone();
        let client = CoordinationClient::session("turn")
            .role("command")
            .dir(&self.invocation.settings().cwd)
            .on(connection)
            .await?;

        // A semaphore adds the `@` itself.
        let semaphore_name = format!("{}{name}", SLOT_PREFIX.trim_start_matches('@'));
        let semaphore = client.semaphore(semaphore_name, self.queue.slot_count(name).max(1));
        Ok(SlotSession { client, semaphore })
    }
}
