//! Names and paths from earlier events, because later events contain only their keys.

use std::collections::HashMap;

use agentcoord::core::lock::{LockPath, PathState};
use agentcoord::core::op::{Actor, decode};
use agentcoord::core::record::{Event, LockRecord, SessionRecord};
use agentcoord::core::table::{Record, Table};

use crate::context::Context;
use crate::error::CliError;

/// The most names, and the most locks, that are remembered.
const REMEMBERED: usize = 20_000;

#[derive(Debug, Default)]
pub(super) struct Known {
    /// Names of agents by session.
    names: HashMap<String, String>,
    /// Paths of locks by token.
    locks: HashMap<String, String>,
    /// What agents work on, by session.
    work: HashMap<String, String>,
}

impl Known {
    /// Returns the principal that acted, as records name it.
    pub(super) fn actor(&self, actor: &Actor) -> String {
        match actor {
            Actor::Human(name) => format!("human:{name}"),
            Actor::System => "system".to_owned(),
            Actor::Session(id) => match self.names.get(id.as_str()) {
                Some(name) => format!("agent:{name}"),
                None => format!("session:{id}"),
            },
        }
    }

    /// Remembers the names and paths in an event, and looks up the actor's name if it is unknown.
    pub(super) async fn learn(&mut self, context: &Context, event: &Event) -> Result<(), CliError> {
        for image in event.images.iter().filter(|image| !image.record.is_empty()) {
            match image.table {
                Table::Session => {
                    let session: SessionRecord = decode(&image.record, "session")?;
                    self.names.insert(image.key.clone(), session.name);
                }
                Table::Lock => {
                    let lock: LockRecord = decode(&image.record, "lock")?;
                    self.names.insert(lock.session.to_string(), lock.name);
                    self.locks.insert(image.key.clone(), paths(&lock.paths));
                }
                _ => {}
            }
        }
        // The session may have begun before the first event of this watch.
        if let Actor::Session(id) = &event.actor
            && !self.names.contains_key(id.as_str())
        {
            let store = context.store().await?;
            let found = store.engine().fetch(Table::Session, &[id.to_string()]).await?;
            if let Some(bytes) = found.into_iter().flatten().next() {
                let session: SessionRecord = decode(&bytes, "session")?;
                self.names.insert(id.to_string(), session.name);
            }
        }
        Ok(())
    }

    /// Remembers the existing locks, because the events that end them contain no paths.
    pub(super) fn remember(&mut self, held: Vec<(LockPath, PathState)>) {
        for lock in held.into_iter().flat_map(|(_, state)| state.holders) {
            self.locks.insert(lock.number.to_string(), paths(&lock.paths));
        }
    }

    pub(super) fn lock(&self, token: &str) -> String {
        self.locks
            .get(token)
            .cloned()
            .unwrap_or_else(|| format!("lock {token}"))
    }

    /// Returns whether a session has told before that it works on this.
    pub(super) fn has_told(&self, session: &str, work: &str) -> bool {
        self.work.get(session).is_some_and(|known| known == work)
    }

    /// Forgets the locks that an event has ended, and remembers what it has told about the work of agents.
    pub(super) fn forget(&mut self, event: &Event) {
        for (session, record) in written::<SessionRecord>(event) {
            self.work
                .insert(session.to_owned(), record.working_on.unwrap_or_default());
        }
        for image in event.images.iter().filter(|image| image.record.is_empty()) {
            self.locks.remove(&image.key);
        }
        // A watch can run for weeks. Names that are missing are looked up again.
        let all = [&mut self.names, &mut self.locks, &mut self.work];
        all.into_iter()
            .filter(|known| known.len() > REMEMBERED)
            .for_each(HashMap::clear);
    }
}

/// Returns paths as a list for people.
pub(super) fn paths(list: &[LockPath]) -> String {
    list.iter().map(LockPath::as_str).collect::<Vec<_>>().join(", ")
}

/// Returns the records of one table that an event has written, with their keys.
pub(crate) fn written<T: Record>(event: &Event) -> Vec<(&str, T)> {
    let images = event
        .images
        .iter()
        .filter(|image| image.table == T::TABLE && !image.record.is_empty());
    // An unreadable record is left out of the description.
    images
        .filter_map(|image| Some((image.key.as_str(), decode(&image.record, T::TABLE.name()).ok()?)))
        .collect()
}
