//! Samples the queues of ready tasks, at a cost that doesn't depend on how long they are.

use std::cmp::Reverse;
use std::collections::{BTreeSet, HashMap};

use super::{FETCH_PAGE_SIZE, Store};
use crate::agent::ANY_TAG;
use crate::key_table::KeyKind;
use crate::record::TaskRecord;
use crate::table::{Entry, Keyed, Range, index, split_words};
use crate::task::facts::flow::parse_group_tag;
use crate::task::{BacklogSamples, ReadyQueue, ReadyTask, TaskStatus};
use crate::time::WallMs;
use crate::{Result, boxed};

/// How many pages of the index are read. A long queue takes one for each of its priorities.
const MAX_PAGES: usize = 16;
/// How many queues are sampled. A program may give each task a tag of its own.
const MAX_QUEUES: usize = 24;
/// How many tasks of each priority are read from a queue.
const SAMPLE_SIZE: usize = 4;

/// A queue, and the keys of the tasks to read from it.
type UnreadQueue = (ReadyQueue, Vec<String>);

#[doc(hidden)]
impl Store {
    /// Samples the longest queues of ready tasks. There's one for each tag and set of requirements.
    ///
    /// # Behavior
    /// - `ready_tasks_say_when_they_last_became_ready`.
    pub async fn ready_queues(&self) -> Result<Vec<ReadyQueue>> {
        self.sample_queues(Range::under(&["ready"])).await
    }

    /// Returns when the longest-waiting of the tasks at the front of the queue became ready.
    pub async fn oldest_ready_since(&self) -> Result<Option<WallMs>> {
        let queues = self.sample_queues(Range::under(&["ready", ANY_TAG])).await?;
        let tasks = queues.iter().flat_map(|queue| &queue.first);
        Ok(tasks.map(|task| task.since).min())
    }

    /// Reads how many tasks were ready a while ago, and when that was. Only a live worker keeps this up to date.
    ///
    /// # Behavior
    /// - `workers_sample_the_backlog_when_it_changes`.
    #[boxed]
    pub async fn earlier_backlog(&self, now: WallMs) -> Result<Option<(u64, WallMs)>> {
        let mut stored = self.get_typed::<BacklogSamples>(vec![KeyKind::Backlog.key("")]).await?;
        Ok(stored.pop().flatten().and_then(|samples| samples.baseline(now)))
    }

    #[boxed]
    async fn sample_queues(&self, range: Range) -> Result<Vec<ReadyQueue>> {
        let mut queues = self.scan_queues(range).await?;
        queues.sort_by_key(|(queue, _)| Reverse(queue.count));
        queues.truncate(MAX_QUEUES);

        let keys = BTreeSet::from_iter(queues.iter().flat_map(|(_, keys)| keys).cloned());
        let mut records = self.get_keyed::<TaskRecord>(Vec::from_iter(keys)).await?;
        records.retain(|task| task.status == TaskStatus::Pending);
        let by_key = |Keyed { key, record }: Keyed<TaskRecord>| {
            let since = record.ready_time();
            (key, ReadyTask { record, since })
        };
        let tasks: HashMap<String, ReadyTask> = records.into_iter().map(by_key).collect();
        let fill = |(queue, keys): UnreadQueue| ReadyQueue {
            first: keys.iter().filter_map(|key| tasks.get(key)).cloned().collect(),
            ..queue
        };
        Ok(queues.into_iter().map(fill).collect())
    }

    /// Counts the tasks in each queue, skipping whatever one priority has beyond a page.
    async fn scan_queues(&self, mut range: Range) -> Result<Vec<UnreadQueue>> {
        let mut queues = Vec::new();

        for _ in 0..MAX_PAGES {
            let entries = self.engine.scan(&range, FETCH_PAGE_SIZE).await?;
            let is_last_page = entries.len() < FETCH_PAGE_SIZE;
            let mut sections = Vec::from_iter(entries.chunk_by(|one, next| section_of(one) == section_of(next)));

            // The last section may be cut short. If others came before it, the next page starts with it.
            let mut is_cut = false;
            if let Some(last) = sections.last().map(|section| &section[0]).filter(|_| !is_last_page) {
                let [tag, required, priority] = section_of(last);
                range.from = if parse_group_tag(tag).is_some() {
                    skip_group_tags(tag)
                } else if sections.len() > 1 {
                    sections.pop();
                    last.0.clone()
                } else {
                    is_cut = true;
                    // A colon sorts after the digits of a sequence number.
                    Entry::of(&["ready", tag, required, &format!("{priority}:")]).0
                };
            }

            for section in sections {
                add_section(&mut queues, section, is_cut);
            }
            if is_last_page {
                break;
            }
        }
        Ok(queues)
    }
}

/// Returns the tag, the requirements and the priority that an index entry is listed under.
fn section_of(entry: &Entry) -> [&str; 3] {
    match entry.parts()[..] {
        [_, tag, required, order, _] => [tag, required, order.get(..1).unwrap_or_default()],
        _ => [""; 3],
    }
}

/// Returns the position just past the queues of all groups, given the tag of one. Its prefix ends in a colon.
fn skip_group_tags(tag: &str) -> Vec<u8> {
    let (prefix, _) = tag.split_once(':').unwrap_or_default();
    Entry::of(&["ready", &format!("{prefix};")]).0
}

fn add_section(queues: &mut Vec<UnreadQueue>, entries: &[Entry], is_cut: bool) {
    let [tag, required, _] = section_of(&entries[0]);
    if parse_group_tag(tag).is_some() {
        return;
    }

    let required = required.strip_prefix(index::FOR_DEFINITION).unwrap_or(required);
    let requires = Vec::from_iter(split_words(required).into_iter().map(str::to_owned));
    let same = queues
        .iter()
        .position(|(queue, _)| queue.tag == tag && queue.requires == requires);
    let (mut queue, mut keys) = same.map(|position| queues.remove(position)).unwrap_or_default();

    queue.tag = tag.to_owned();
    queue.requires = requires;
    queue.count += entries.len();
    queue.is_partial |= is_cut;
    keys.extend(super::record_keys(entries.iter().take(SAMPLE_SIZE)));
    queues.push((queue, keys));
}
