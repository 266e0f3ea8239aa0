//! Waits until the task queue is idle.

use agentcoord_core::Result;
use agentcoord_core::ids::Id;
use agentcoord_core::store::Backend;
use agentcoord_core::table::Counts;

use crate::connection::Connection;

impl Connection {
    /// Waits until no task is claimed or scheduled, and returns the counts at that moment. From then on, no task can
    /// become ready unless a pending one is claimed or a new one is added. The claims of session `except` are ignored.
    ///
    /// # Errors
    /// `Unavailable` if the event log can't be followed.
    #[doc(hidden)]
    pub async fn wait_for_idle_queue(&self, except: Option<&Id>) -> Result<Counts> {
        // Subscribe before reading the queue, so that no change is missed in between.
        let mut events = self.events(None);
        events.begin().await?;

        loop {
            // An unavailable backend says nothing about the queue, so we keep waiting.
            if let Ok(Some(counts)) = self.read_counts_if_idle(except).await {
                return Ok(counts);
            }

            events.next().await?;
            while events.ready().is_some() {}
        }
    }

    async fn read_counts_if_idle(&self, except: Option<&Id>) -> Result<Option<Counts>> {
        let store = self.store().await?;
        let own_tasks = match except {
            Some(session) => store.tasks().of_session(session).await?,
            None => Vec::new(),
        };
        // A task that has only been offered to the session is about to end its wait.
        let ignored = own_tasks.iter().filter(|task| task.offer.is_none()).count();

        let counts = store.state().await?.counts;
        let claimed = usize::try_from(counts.claimed + counts.in_progress).unwrap_or(0);
        Ok((claimed <= ignored && counts.scheduled == 0).then_some(counts))
    }
}
