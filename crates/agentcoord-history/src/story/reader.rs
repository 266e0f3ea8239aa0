//! Collects a history from the event log, and keeps up with new events.

use std::collections::VecDeque;

use agentcoord::Result;
use agentcoord::backend::{Connection, Store};
use agentcoord::core::record::{Event, MessageRecord, TaskRecord, ThreadRecord};
use agentcoord::core::task::{Task, TaskStatus};
use agentcoord::core::time::WallMs;
use agentcoord::monitoring::attention::QUESTION_TAG;
use agentcoord::monitoring::outcome::{Outcome, Record};
use agentcoord::monitoring::task_state::TaskState;
use agentcoord_util::escape::shorten_principal;

use super::approvals::{describe_own_request, is_request_for_task};
use super::entry::{Entry, Kind};
use super::task::{describe_change, is_creation, is_restart};
use crate::Cursor;
use crate::narration::{Narrator, affects_agent, find_task_key, list_withdrawn_waits};
use crate::records::written_records;

const MAX_ENTRIES: usize = 200;
/// How long after a task has ended its landing may still be recorded, in milliseconds.
const LANDING_GRACE_MS: u64 = 10_000;
/// Every event in a task's history contains the task's key, apart from the [holdups](is_holdup), which contain either
/// this or [`REFUSAL_TAG`].
const REQUEST_VERB: &str = "approval/request";
const REFUSAL_TAG: &str = r#""outcome":"refused""#;

/// What a history is about, and the time that it covers. Only that part of the log is read.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[expect(missing_docs, reason = "the names say it all")]
pub enum Subject {
    Task {
        key: String,
        since: WallMs,
        until: Option<WallMs>,
    },
    Agent {
        name: String,
        since: WallMs,
    },
}

impl From<&Task> for Subject {
    fn from(task: &Task) -> Self {
        Self::Task {
            key: task.key.clone(),
            since: task.created_at,
            until: task.completed_at.map(|at| at + LANDING_GRACE_MS),
        }
    }
}

/// What has happened to a task or an agent.
#[derive(Debug)]
pub struct Story {
    subject: Subject,
    cursor: Cursor,
    /// Whether the events have gone past the subject's time.
    is_over: bool,
    /// The task, as of the last event.
    record: Option<TaskRecord>,
    /// The latest entries, oldest first.
    pub entries: VecDeque<Entry>,
    /// Whether earlier entries are missing, because there are too many or the log has been pruned.
    pub is_partial: bool,
    /// What the agents have cost in millionths of a dollar, if they report that.
    pub microdollars: Option<u64>,
}

impl Story {
    /// Reads the history so far.
    pub async fn read(connection: &Connection, subject: Subject) -> Result<Self> {
        let store = connection.store().await?;
        let (Subject::Task { since, .. } | Subject::Agent { since, .. }) = subject;

        let mut story = Self {
            cursor: Cursor::before(&store, since, 0, store.state().await?.csn).await?,
            is_over: false,
            record: None,
            entries: VecDeque::new(),
            // A task's history counts as partial until we've seen the event that created the task.
            is_partial: matches!(subject, Subject::Task { .. }),
            microdollars: None,
            subject,
        };
        story.read_new_events(connection, &store).await?;
        Ok(story)
    }

    /// Adds what has happened since the last read.
    pub async fn catch_up(&mut self, connection: &Connection) -> Result<()> {
        let store = connection.store().await?;
        if self.cursor.is_lost(&store, store.state().await?.csn).await? {
            *self = Self::read(connection, self.subject.clone()).await?;
            return Ok(());
        }
        self.read_new_events(connection, &store).await
    }

    async fn read_new_events(&mut self, connection: &Connection, store: &Store) -> Result<()> {
        let last = store.state().await?.csn;
        let subject = self.subject.clone();
        let mut narrator = Narrator::default();
        let words = match &subject {
            Subject::Task { key, .. } => vec![key.clone(), REQUEST_VERB.to_owned(), REFUSAL_TAG.to_owned()],
            Subject::Agent { .. } => Vec::new(),
        };

        while !self.is_over
            && let Some(page) = self.cursor.search_page(store, last, &words).await?
        {
            for event in &page.events {
                let entry = match &subject {
                    Subject::Task { since, .. } | Subject::Agent { since, .. } if event.at < *since => None,
                    Subject::Task { key, until, .. } => {
                        self.is_over = until.is_some_and(|until| event.at > until);
                        self.follow_task(connection, &mut narrator, event, key).await?
                    }
                    Subject::Agent { name, .. } => describe_for_agent(connection, &mut narrator, event, name).await?,
                };
                if let Some(entry) = entry {
                    self.push(entry);
                }
            }
        }
        Ok(())
    }

    fn push(&mut self, entry: Entry) {
        if let Some(cost) = entry.microdollars {
            self.microdollars = Some(self.microdollars.unwrap_or_default().saturating_add(cost));
        }

        self.entries.push_back(entry);
        if self.entries.len() > MAX_ENTRIES {
            self.entries.pop_front();
            self.is_partial = true;
        }
    }

    /// Describes what an event means for the task `key`, and keeps our copy of the task's record up to date.
    async fn follow_task(
        &mut self,
        connection: &Connection,
        narrator: &mut Narrator,
        event: &Event,
        key: &str,
    ) -> Result<Option<Entry>> {
        // A decision also wakes the task, so there's more to follow.
        if let Some(entry) = describe_own_request(event, key) {
            self.push(entry);
        }
        for (_, name) in list_withdrawn_waits(event).iter().filter(|(task, _)| task == key) {
            self.push(Entry::new(
                event.at,
                "",
                Kind::Routine,
                format!("It stopped waiting at {name}"),
            ));
        }
        if let Some(entry) = self.describe_wait(connection, narrator, event, key).await? {
            return Ok(Some(entry));
        }
        if let Some(Record { who, outcome }) = Record::from_event(event) {
            if find_task_key(event).as_deref() != Some(key) {
                return Ok(None);
            }
            return Ok(Entry::from_outcome(event.at, &who, outcome));
        }
        if event.verb.starts_with("board/") {
            return describe_message(&connection.store().await?, event, key).await;
        }
        // Most events are about other tasks, whose records needn't be decoded.
        if !event.images.iter().any(|image| image.key == key) {
            return Ok(None);
        }

        let Some(mut task) = written_records::<TaskRecord>(event).find(|task| task.key == key) else {
            return Ok(None);
        };
        let is_creation = self.record.is_none() && is_creation(event, &task);
        if is_creation {
            self.is_partial = false;
        }

        // A task that has only been offered to a waiting agent may never reach it, so that isn't a claim yet.
        if task.offer.is_some() {
            let has_run = |before: &TaskRecord| before.status.is_final() || TaskState::of(before) == TaskState::Active;
            let is_back_in_queue = self.record.as_ref().is_some_and(has_run);
            if !is_creation && !is_back_in_queue && !is_restart(event, key) {
                return Ok(None);
            }
            task.record.status = TaskStatus::Pending;
            task.record.token = TaskRecord::default().token;
        }

        let actor = narrator.describe(connection, event).await?.actor;
        let entry = describe_change(event, &actor, key, self.record.as_ref(), &task);
        self.record = Some(task.record);
        Ok(entry)
    }

    /// Describes what has held up the task's agent: another agent's work, or an approval.
    async fn describe_wait(
        &self,
        connection: &Connection,
        narrator: &mut Narrator,
        event: &Event,
        key: &str,
    ) -> Result<Option<Entry>> {
        let Some(task) = &self.record else {
            return Ok(None);
        };
        if TaskState::of(task) != TaskState::Active || !is_holdup(event) {
            return Ok(None);
        }

        let description = narrator.describe(connection, event).await?;
        let is_by_claimant = task.name.as_deref() == Some(shorten_principal(&description.actor));
        if !is_by_claimant {
            return Ok(None);
        }
        if event.verb == REQUEST_VERB && !is_request_for_task(connection, event, key, task).await? {
            return Ok(None);
        }
        let Some(text) = description.predicate() else {
            return Ok(None);
        };

        // An agent that keeps running into the same obstacle only gets one entry for it.
        if self.entries.back().is_some_and(|last| last.text == text) {
            return Ok(None);
        }
        Ok(Some(Entry::new(event.at, &description.actor, Kind::Wait, text)))
    }
}

/// Whether an event is a request for approval or a refusal.
fn is_holdup(event: &Event) -> bool {
    event.verb == REQUEST_VERB
        || Record::from_event(event).is_some_and(|record| matches!(record.outcome, Outcome::Refused(_)))
}

/// Describes a message in a thread that links to the task.
async fn describe_message(store: &Store, event: &Event, key: &str) -> Result<Option<Entry>> {
    let mut threads = written_records::<ThreadRecord>(event);
    let Some(thread) = threads.find(|thread| thread.link.as_deref() == Some(key)) else {
        return Ok(None);
    };
    let has_new_message = written_records::<MessageRecord>(event).next().is_some();
    if !has_new_message {
        return Ok(None);
    }

    // The new message is the last one that the thread had at the time.
    let Some(message) = store.board().messages(&thread, thread.count - 1, 1).await?.pop() else {
        return Ok(None);
    };

    let is_question = thread.tags.iter().any(|tag| tag == QUESTION_TAG);
    let (by, kind, text) = match thread.count {
        1 if is_question => ("", Kind::Wait, "Its agent asked"),
        1 => (&message.author[..], Kind::Routine, "wrote"),
        _ => (&message.author[..], Kind::Routine, "replied"),
    };
    Ok(Some(
        Entry::new(event.at, by, kind, text).quoting(Some(&message.content)),
    ))
}

/// Describes an event that the agent caused, or that happened to it.
async fn describe_for_agent(
    connection: &Connection,
    narrator: &mut Narrator,
    event: &Event,
    name: &str,
) -> Result<Option<Entry>> {
    let description = narrator.describe(connection, event).await?;
    if shorten_principal(&description.actor) != name && !affects_agent(event, name) {
        return Ok(None);
    }

    // The entry for a landing or a turn has more details than its sentence.
    let detailed =
        Record::from_event(event).and_then(|record| Entry::from_outcome(event.at, &record.who, record.outcome));
    let mut entry = match (detailed, description.predicate()) {
        (Some(entry), _) => entry,
        (None, Some(text)) => Entry::new(event.at, &description.actor, Kind::Routine, text),
        (None, None) => return Ok(None),
    };

    entry.task = find_task_key(event);
    Ok(Some(entry))
}
