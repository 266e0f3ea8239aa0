//! Remembers agent names and lock paths from earlier events, because later events only contain their keys.

use std::collections::HashMap;

use agentcoord::Result;
use agentcoord::backend::Connection;
use agentcoord::core::ids::Id;
use agentcoord::core::lock::{LockPath, PathState};
use agentcoord::core::op::{Actor, decode};
use agentcoord::core::principal::Principal;
use agentcoord::core::record::{Event, LockRecord, LockTicketRecord, SessionRecord};
use agentcoord::core::table::{Record, Table};

use crate::records::{deleted_keys, written_records};

/// A map that grows beyond this is cleared, since `watch` can run for weeks. Missing names are looked up again.
const MAX_ENTRIES: usize = 20_000;

#[derive(Debug, Default)]
pub(super) struct NameCache {
    names_by_session: HashMap<String, String>,
    /// The paths of locks and of queued requests, by their table and key.
    paths: HashMap<(Table, String), Vec<LockPath>>,
    /// What each agent last said it was working on.
    work_by_session: HashMap<String, String>,
}

impl NameCache {
    /// Remembers the locks that already exist, because the event that deletes a lock may not contain its paths.
    pub(super) fn add_held_locks(&mut self, locks: Vec<(LockPath, PathState)>) {
        for lock in locks.into_iter().flat_map(|(_, state)| state.holders) {
            self.paths
                .insert((Table::Lock, lock.number.to_string()), lock.record.paths);
        }
    }

    /// Learns the names and paths that are needed to describe an event.
    pub(super) async fn prepare_for_event(&mut self, connection: &Connection, event: &Event) -> Result<()> {
        for image in event.images.iter().filter(|image| !image.record.is_empty()) {
            match image.table {
                Table::Session => {
                    let session: SessionRecord = decode(&image.record, "session")?;
                    self.names_by_session.insert(image.key.clone(), session.name);
                }
                Table::Lock => {
                    let lock: LockRecord = decode(&image.record, "lock")?;
                    self.names_by_session.insert(lock.session.to_string(), lock.name);
                    self.paths.insert((Table::Lock, image.key.clone()), lock.paths);
                }
                Table::LockTicket => {
                    let ticket: LockTicketRecord = decode(&image.record, "lock request")?;
                    self.paths.insert((Table::LockTicket, image.key.clone()), ticket.paths);
                }
                _ => {}
            }
        }

        // The actor's session may have started before the first event that we saw.
        if let Actor::Session(session) = &event.actor
            && !self.names_by_session.contains_key(session.as_str())
            && let Some(record) = fetch_session(connection, session).await?
        {
            self.names_by_session.insert(session.to_string(), record.name);
        }
        Ok(())
    }

    /// Forgets the locks that an event released, and remembers the work it announced. Call this after describing the
    /// event, because the description needs the state from before.
    pub(super) fn finish_event(&mut self, event: &Event) {
        for session in written_records::<SessionRecord>(event) {
            self.work_by_session
                .insert(session.key, session.record.working_on.unwrap_or_default());
        }
        for image in event.images.iter().filter(|image| image.record.is_empty()) {
            self.paths.remove(&(image.table, image.key.clone()));
        }

        if self.paths.len() > MAX_ENTRIES {
            self.paths.clear();
        }
        for map in [&mut self.names_by_session, &mut self.work_by_session] {
            if map.len() > MAX_ENTRIES {
                map.clear();
            }
        }
    }

    /// Names an actor the way records do, such as `agent:finch` or `human:ada`.
    pub(super) fn actor_name(&self, actor: &Actor) -> String {
        match actor {
            Actor::Human(name) => Principal::Person(name).to_string(),
            Actor::System => "system".to_owned(),
            Actor::Session(id) => match self.names_by_session.get(id.as_str()) {
                Some(name) => Principal::Agent(name).to_string(),
                None => format!("session:{id}"),
            },
        }
    }

    /// Returns the paths of the lock or queued request that an event deleted, if they're known.
    pub(super) fn deleted_paths<T: Record>(&self, event: &Event) -> Option<Vec<LockPath>> {
        deleted_keys::<T>(event).find_map(|key| self.paths.get(&(T::TABLE, key.to_owned())).cloned())
    }

    /// Whether a session has already announced that it's working on `work`.
    pub(super) fn has_announced(&self, session: &str, work: &str) -> bool {
        self.work_by_session
            .get(session)
            .is_some_and(|announced| announced == work)
    }
}

/// Formats paths as a comma-separated list.
pub(super) fn join_paths(paths: &[LockPath]) -> String {
    paths.iter().map(LockPath::as_str).collect::<Vec<_>>().join(", ")
}

pub(crate) async fn fetch_session(connection: &Connection, session: &Id) -> Result<Option<SessionRecord>> {
    let store = connection.store().await?;
    let records = store.engine().fetch(Table::Session, &[session.to_string()]).await?;
    let Some(bytes) = records.into_iter().flatten().next() else {
        return Ok(None);
    };

    decode(&bytes, "session").map(Some)
}
