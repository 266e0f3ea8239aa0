//! Looks up what the second format stored about a task outside its record.

use std::collections::{BTreeMap, HashMap, HashSet};

use serde::de::DeserializeOwned;

use super::records::{CalendarStart, decode_members};
use crate::error::Result;
use crate::ids::{Id, SHORT_ID};
use crate::op::decode;
use crate::record::{DependencyRecord, Event, KeyRecord};
use crate::table::Table;

pub(super) struct Side {
    /// The `key` table.
    pub(super) records: BTreeMap<String, KeyRecord>,
    /// The memberships and endings that only the event log still has.
    deleted: HashMap<String, KeyRecord>,
    /// The tag of the pause that each task was set aside for.
    pub(super) paused_by: HashMap<String, String>,
    /// The tasks that others depend on, and those others.
    pub(super) dependencies: HashSet<String>,
    pub(super) dependents: HashSet<String>,
    /// The keys that are longer than a short ID, since that was taken.
    long_keys: HashSet<String>,
    pub(super) calendar_start: u64,
}

impl Side {
    pub(super) fn collect(stored: &BTreeMap<(String, String), Vec<u8>>, events: &[Event]) -> Result<Self> {
        let mut side = Self {
            records: BTreeMap::new(),
            deleted: HashMap::new(),
            paused_by: HashMap::new(),
            dependencies: HashSet::new(),
            dependents: HashSet::new(),
            long_keys: HashSet::new(),
            calendar_start: u64::MAX,
        };

        for ((table, key), bytes) in stored {
            match Table::parse(table) {
                Some(Table::Key) => {
                    side.paused_by.extend(parse_pause_position(key));
                    side.records.insert(key.clone(), decode(bytes, key)?);
                }
                Some(Table::Dependency) => {
                    let edge: DependencyRecord = decode(bytes, key)?;
                    side.dependencies.insert(edge.dependency);
                    side.dependents.insert(edge.dependent);
                }
                Some(Table::Task) if key.len() > SHORT_ID => drop(side.long_keys.insert(key.clone())),
                _ => {}
            }
        }

        for image in events.iter().flat_map(|event| &event.images) {
            let is_wanted = image.key.starts_with("member/") || image.key.starts_with("ending/");
            if image.table == Table::Key
                && is_wanted
                && !image.record.is_empty()
                && !side.records.contains_key(&image.key)
            {
                side.deleted
                    .insert(image.key.clone(), decode(&image.record, &image.key)?);
            }
        }

        let start = side.read::<CalendarStart>("calendar-start", "")?;
        side.calendar_start = start.map_or(u64::MAX, |start| start.seq);
        Ok(side)
    }

    pub(super) fn read<T: DeserializeOwned>(&self, kind: &str, name: &str) -> Result<Option<T>> {
        let key = format!("{kind}/{name}");
        let record = self.records.get(&key).or_else(|| self.deleted.get(&key));
        record.map(|record| decode_members(&key, record)).transpose()
    }

    /// Lists what follows `prefix` in each key that starts with it.
    fn list(&self, prefix: String) -> impl Iterator<Item = &str> {
        let keys = self.records.range(prefix.clone()..).map(|(key, _)| key);
        keys.map_while(move |key| key.strip_prefix(&prefix))
    }

    pub(super) fn has_history(&self, task: &Id) -> bool {
        self.records.contains_key(&format!("calls/{task}")) || self.list(format!("saved/{task}/")).next().is_some()
    }

    /// Lists the cleanups that a group is waiting for.
    pub(super) fn list_cleanups(&self, group: &str) -> impl Iterator<Item = &str> {
        self.list(format!("roster/cleanups/{}:{group}/", group.len()))
    }

    /// Returns the key of the task with this full ID.
    pub(super) fn find_key<'a>(&self, id: &'a str) -> &'a str {
        let mut prefixes = (SHORT_ID + 1..=2 * SHORT_ID)
            .rev()
            .filter_map(|length| id.get(..length));
        let long = prefixes.find(|prefix| self.long_keys.contains(*prefix));
        long.or(id.get(..SHORT_ID)).unwrap_or(id)
    }
}

/// Reads the task and the tag from `line/pause/LENGTH:TAG/RANK/TASK`.
fn parse_pause_position(key: &str) -> Option<(String, String)> {
    let (length, rest) = key.strip_prefix("line/pause/")?.split_once(':')?;
    let (_, task) = rest.rsplit_once('/')?;
    Some((task.to_owned(), rest.get(..length.parse().ok()?)?.to_owned()))
}
