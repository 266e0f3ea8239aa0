//! A runner's side of feedback: it watches the record for messages and follow-ups, and notes what has been delivered.

use std::sync::Arc;
use std::time::Duration;

use agentcoord::CoordinationClient;
use agentcoord::core::board::{Mail, ReadInbox, ThreadPriority};
use agentcoord::core::ids::Id;
use agentcoord::core::principal::Principal;
use agentcoord::core::redact;
use agentcoord::core::task::TaskStatus;

use crate::error::Result;
use crate::event::TaskName;
use crate::marks::Mark;
use crate::record::{Entry, Message, Records, RunRecord, Sender};
use crate::run::Run;

/// How often a turn looks for a message that interrupts it. That only reads a ref, unless the record has changed.
const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// How often the record is fetched, if people on other machines can add to it.
const FETCH_INTERVAL: Duration = Duration::from_secs(10);
const MAX_MAIL: usize = 20;
const MASKED_MAIL: &str = "what looks like a secret was masked in a message to its agent, because this run's messages \
    are pushed; `agentcoord tell --allow-secrets TASK MESSAGE` sends it anyway";

impl Run {
    /// Returns this clone's latest version of the record.
    pub(crate) fn read_record(&self) -> Result<Arc<RunRecord>> {
        let mut latest = self.latest.lock();
        if let Some(record) = Records(&self.team.refs).read_if_changed(&latest)? {
            *latest = Arc::new(record);
        }
        Ok(latest.clone())
    }

    /// Gets what people on other machines have said. If that fails, the next time will do.
    pub(crate) async fn fetch_feedback(&self) {
        if !self.team.is_shared() {
            return;
        }
        let refs = self.team.refs.clone();
        let fetched = tokio::task::spawn_blocking(move || Records(&refs).fetch()).await;
        if let Ok(Err(error)) = fetched {
            tracing::info!("could not look for messages from other machines: {error}");
        }
    }

    pub(crate) async fn keep_fetching_feedback(&self) -> ! {
        loop {
            tokio::time::sleep(FETCH_INTERVAL).await;
            self.fetch_feedback().await;
        }
    }

    /// Lists the messages for a task that no finished turn has had.
    pub(crate) fn list_pending(&self, mark: &Mark) -> Result<Vec<Message>> {
        let record = self.read_record()?;
        let messages = record.find_entry(mark).into_iter().flat_map(|entry| &entry.messages);
        Ok(messages.filter(|message| !message.is_delivered).cloned().collect())
    }

    /// Returns whether a person has sent a task anything but the `known` messages.
    pub(crate) fn has_new_message(&self, mark: &Mark, known: &[Message]) -> Result<bool> {
        let pending = self.list_pending(mark)?;
        Ok(pending.iter().any(|one| one.is_owed() && !known.contains(one)))
    }

    pub(crate) async fn wait_for_new_message(&self, mark: &Mark, known: &[Message]) {
        // If the record can't be read, the turn may as well continue. Its work isn't submitted until it can.
        while !matches!(self.has_new_message(mark, known), Ok(true)) {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    pub(crate) async fn mark_delivered(&self, messages: &[Message]) -> Result<()> {
        if messages.is_empty() {
            return Ok(());
        }
        let ids: Vec<&Id> = messages.iter().map(|message| &message.id).collect();
        self.change_record(|record| {
            for message in record.entries.iter_mut().flat_map(|entry| &mut entry.messages) {
                message.is_delivered |= ids.contains(&&message.id);
            }
        })
        .await
    }

    /// Moves what has been sent to a seat over to the task that it has, once any of that is urgent, as with `agents tell`.
    pub(crate) async fn collect_mail(&self, seat: &CoordinationClient, mark: &Mark) -> Result<()> {
        let address = Principal::Agent(seat.name()).to_string();
        let store = self.connection.store().await?;
        let inbox = store.board().inbox(&address, None, MAX_MAIL).await?;
        let is_urgent = |mail: &Mail| mail.thread.priority == ThreadPriority::High;

        // Ordinary messages are left to the hooks, unless they could be hiding an urgent one.
        if !inbox.items.iter().any(is_urgent) && !inbox.more {
            return Ok(());
        }
        // A task that was added to the run by hand has no entry to keep them in.
        let Some(task) = self.read_record()?.find_entry(mark).map(TaskName::from) else {
            return Ok(());
        };

        let mut messages = Vec::new();
        for Mail { message, .. } in &inbox.items {
            let text = match self.team.refs.remote {
                Some(_) => redact::secrets(&message.content).to_string(),
                None => message.content.clone(),
            };
            if text != message.content {
                self.remark_on(&task, mark, vec![MASKED_MAIL.to_owned()]).await;
            }
            messages.push(Message {
                id: message.id.clone(),
                text,
                sender: Sender::Mail(message.author.clone()),
                is_delivered: false,
            });
        }
        self.change_record(|record| {
            for message in &messages {
                record.add_message(mark, message.clone());
            }
        })
        .await?;
        seat.run(ReadInbox { up_to: inbox.up_to }).await?;
        Ok(())
    }

    /// Queues the follow-ups that have no task yet, and returns whether there were any.
    pub(crate) async fn queue_follow_ups(&self) -> Result<bool> {
        let mut record = self.read_record()?;
        if !record.entries.iter().any(has_open_feedback) {
            return Ok(false);
        }

        // Recording an outcome is what turns a late message into a follow-up, and a revert into a drop.
        let tasks = record.list_tasks(&self.connection.store().await?).await?;
        let is_completed = |entry: &Entry| {
            let task = tasks.get(&entry.mark);
            task.is_some_and(|task| task.status == TaskStatus::Completed)
        };
        let needs_outcome = |entry: &Entry| has_open_feedback(entry) && is_completed(entry);
        if record.entries.iter().any(needs_outcome) {
            record = Arc::new(self.update_record(None).await?);
        }
        record.queue_feedback(&self.connection, &tasks).await
    }

    async fn change_record(&self, change: impl Fn(&mut RunRecord)) -> Result<()> {
        let _guard = self.recording.lock().await;
        let apply = async |record: &mut RunRecord| {
            change(record);
            Ok(())
        };
        Records(&self.team.refs).update(&self.team.name, apply).await.map(drop)
    }
}

/// Returns whether an entry has a message that's still to be delivered, or is a follow-up that has no outcome yet.
fn has_open_feedback(entry: &Entry) -> bool {
    let is_open_follow_up = entry.request.is_some() && entry.outcome.is_none();
    entry.is_owed_a_turn() || is_open_follow_up
}
