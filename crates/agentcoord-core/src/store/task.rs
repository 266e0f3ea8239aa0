//! The task queue, for any backend.

use async_trait::async_trait;
use futures_util::future::{try_join, try_join3};

use super::pending::{self, Pending, Place};
use super::{CANDIDATES, FETCH_PAGE, SCAN_PAGE, Store, keys_of};
use crate::error::{Error, Noun, Result};
use crate::ids::{Id, IdPrefix, SHORT_ID, candidate_keys};
use crate::op::Blob;
use crate::page::{self, Page, decode_cursor};
use crate::record::{DependencyRecord, FailedAttemptRecord, KeyRecord, TaskRecord};
use crate::table::{Entry, Keyed, Range, Table, index};
use crate::task::{ClaimRef, ClaimedTask, Dependency, Issue, Task, TaskDetail, TaskFilter, TaskQueue, TaskStatus};
use crate::time::LeaseClock;
use crate::{boxed, limits};

/// How many results are read at once. Each can be a megabyte.
const RESULT_PAGE: usize = 32;

fn task(key: String, record: TaskRecord, clock: &LeaseClock) -> Task {
    let deadline_at = record.deadline.map(|at| clock.wall_at(at));
    let next_attempt_at = record.retry_at.map(|at| clock.wall_at(at));
    Task {
        key,
        record,
        deadline_at,
        next_attempt_at,
        stranded: false,
    }
}

impl Store {
    /// Finds the index entries of tasks whose short IDs start with these digits, up to the number listed for an
    /// ambiguous ID.
    ///
    /// To keep adding a task cheap, tasks have no ID index. This scans all the task lists instead.
    #[boxed]
    pub(super) async fn tasks_like(&self, digits: &str) -> Result<Vec<Entry>> {
        let mut found = Vec::new();
        // This many digits is at least a whole key, and the caller has already looked those up.
        if digits.len() >= SHORT_ID {
            return Ok(found);
        }
        for mut range in [Range::under(&["ready", ""]), Range::under(&["status"])] {
            loop {
                let page = self.engine.scan(&range, SCAN_PAGE).await?;
                found.extend(page.iter().filter(|entry| entry.key().starts_with(digits)).cloned());
                match page.last() {
                    Some(last) if page.len() == SCAN_PAGE && found.len() < CANDIDATES => range = range.after(last),
                    _ => break,
                }
            }
        }
        found.truncate(CANDIDATES);
        Ok(found)
    }
}

/// Tasks of one state, in claim order.
enum Source {
    Queues(Pending),
    List(Option<Range>),
}

impl Source {
    async fn open(store: &Store, status: TaskStatus, tags: &[String], after: Option<Place>) -> Result<Self> {
        if status == TaskStatus::Pending {
            return Ok(Self::Queues(Pending::open(store, tags, after.as_ref()).await?));
        }
        let all = Range::under(&["status", status.word()]);
        Ok(Self::List(Some(match after {
            Some((order, key)) => all.after(&index::status(status.word(), &order, &key)),
            None => all,
        })))
    }

    /// Reads the next page, which is empty once there's nothing left.
    #[boxed]
    async fn page(&mut self, store: &Store) -> Result<Vec<Place>> {
        let rest = match self {
            Self::Queues(queues) => return queues.page(store).await,
            Self::List(rest) => rest,
        };
        let Some(range) = rest.take() else {
            return Ok(Vec::new());
        };
        let entries = store.engine.scan(&range, FETCH_PAGE).await?;
        if let Some(last) = entries.last().filter(|_| entries.len() == FETCH_PAGE) {
            *rest = Some(range.after(last));
        }
        Ok(entries.iter().filter_map(pending::place).collect())
    }
}

impl Store {
    /// Marks the pending tasks that no live session can take.
    async fn mark_stranded(&self, tasks: &mut [Task]) -> Result<()> {
        let is_demanding = |task: &&mut Task| task.status == TaskStatus::Pending && !task.requires.is_empty();
        let mut demanding = tasks.iter_mut().filter(is_demanding).peekable();
        if demanding.peek().is_none() {
            return Ok(());
        }
        let able = self.live_capabilities().await?;
        for task in demanding {
            task.stranded = !able
                .iter()
                .any(|able| task.requires.iter().all(|word| able.contains(word)));
        }
        Ok(())
    }
}

impl TaskFilter {
    /// Returns whether any task in this state could match.
    fn may_fit(&self, status: TaskStatus) -> bool {
        let wanted = self.statuses.is_empty() || self.statuses.contains(&status);
        let waits = matches!(
            status,
            TaskStatus::Blocked | TaskStatus::Scheduled | TaskStatus::Pending
        );
        // A waiting task has no claimer.
        wanted && !(waits && self.claimed_by.is_some())
    }

    fn fits(&self, record: &TaskRecord) -> bool {
        let tags = self.tags.is_empty() || self.tags.iter().any(|t| record.tags.contains(t));
        let claimer = self
            .claimed_by
            .as_ref()
            .is_none_or(|by| record.name.as_ref() == Some(by));
        let text = self
            .text
            .as_ref()
            .is_none_or(|t| record.title.to_lowercase().contains(&t.to_lowercase()));
        tags && claimer && text
    }
}

impl Store {
    /// Reads why a task's attempts failed, oldest first.
    async fn failed_attempts(&self, key: &str, number: u32) -> Result<Vec<FailedAttemptRecord>> {
        let keys: Vec<String> = (1..=number).map(|n| FailedAttemptRecord::key(key, n)).collect();
        let records = self.get_all::<FailedAttemptRecord>(&keys).await?;
        Ok(records.into_iter().flatten().collect())
    }

    /// Looks up what was created under each idempotency key, in the order given. An unused key yields `None`.
    pub async fn task_keys(&self, keys: &[&str]) -> Result<Vec<Option<KeyRecord>>> {
        let (_, clock) = self.now().await?;
        let keys: Vec<String> = keys.iter().map(|key| KeyRecord::of_task(key)).collect();
        let known = self.get_all::<KeyRecord>(&keys).await?;
        // An expired key is free, even while its record is still stored.
        Ok(known
            .into_iter()
            .map(|key| key.filter(|key| key.expires > clock.now))
            .collect())
    }

    /// Looks up the task for each issue, in the order given. An issue without a task yields `None`.
    pub async fn tasks_of_issues(&self, numbers: &[u32]) -> Result<Vec<Option<Keyed<TaskRecord>>>> {
        self.tasks_of(&numbers.iter().map(|number| Issue::task_id(*number)).collect::<Vec<_>>())
            .await
    }

    /// Looks up tasks by their full IDs, in the order given. An unknown ID yields `None`.
    pub async fn tasks_of(&self, ids: &[Id]) -> Result<Vec<Option<Keyed<TaskRecord>>>> {
        // A free short ID doesn't rule out a longer key, because the task that had the short one may have been pruned.
        // This only looks one digit further, since anything longer takes three IDs with the same first eight digits.
        let likely_keys = |id: &Id| [SHORT_ID, SHORT_ID + 1].map(|length| id.as_str()[..length].to_owned());
        let keys: Vec<String> = ids.iter().flat_map(likely_keys).collect();
        let records = self.get_all::<TaskRecord>(&keys).await?;
        let mut stored = keys.into_iter().zip(records);

        let mut tasks = Vec::with_capacity(ids.len());
        for id in ids {
            tasks.push(match (stored.next(), stored.next()) {
                (Some((key, Some(record))), _) if record.id == *id => Some(Keyed { key, record }),
                (Some((_, None)), Some((_, None))) => None,
                _ => match self.resolve(Noun::Task, &id.into(), |t: &TaskRecord| &t.id).await {
                    Err(Error::NotFound { .. }) => None,
                    found => Some(found?),
                },
            });
        }
        Ok(tasks)
    }

    /// Reads the records of tasks by their keys, in the same order. A task that doesn't exist is `None`.
    pub async fn task_records(&self, keys: &[String]) -> Result<Vec<Option<TaskRecord>>> {
        self.get_all(keys).await
    }

    /// Reads the results of tasks by their full IDs, in the same order. A missing result is `None`.
    pub async fn task_results(&self, ids: &[Id]) -> Result<Vec<Option<String>>> {
        let mut results = Vec::with_capacity(ids.len());
        for page in ids.chunks(RESULT_PAGE) {
            let names: Vec<_> = page.iter().map(|id| Blob::name("task", id, "result")).collect();
            let blobs = self.engine.blobs(&names).await?;

            for (name, blob) in names.into_iter().zip(blobs) {
                let text = blob.map(String::from_utf8).transpose();
                results.push(text.map_err(|error| Error::corrupt(name, error))?);
            }
        }
        Ok(results)
    }

    /// Returns a claimed task's details, including its long texts. Whatever came with the claim isn't read again.
    pub async fn claimed(&self, claim: &ClaimRef) -> Result<TaskDetail> {
        let Some(claimed_task) = &claim.claimed_task else {
            return self.show(&IdPrefix::parse("id", &claim.key)?).await;
        };
        let ClaimedTask { now, task } = (**claimed_task).clone();
        // The clock is only used to convert deadlines to wall-clock time. The claim gives the same moment in both lease
        // time and wall-clock time, which is all that takes.
        let clock = LeaseClock {
            now,
            wall: task.claimed_at.unwrap_or(0),
            ..LeaseClock::default()
        };
        self.detail(claim.key.clone(), task, &clock).await
    }

    #[boxed]
    async fn detail(&self, key: String, record: TaskRecord, clock: &LeaseClock) -> Result<TaskDetail> {
        // Most tasks have no texts, so skip the read rather than keep a worker waiting.
        let has_texts = [record.has_description, record.has_payload, record.has_result].contains(&Some(true));
        let texts = async {
            match has_texts {
                true => {
                    self.texts("task", &record.id, [record.description_name(), "payload", "result"])
                        .await
                }
                false => Ok([const { None }; 3]),
            }
        };
        let failed_attempts = self.failed_attempts(&key, record.failed_attempts.unwrap_or(0));
        let depends_on = async {
            if record.has_dependencies == Some(true) {
                self.dependencies(&key).await
            } else {
                Ok(Vec::new())
            }
        };
        let ([description, payload, result], failed_attempts, depends_on) =
            try_join3(texts, failed_attempts, depends_on).await?;
        let mut task = task(key, record, clock);
        self.mark_stranded(std::slice::from_mut(&mut task)).await?;
        Ok(TaskDetail {
            task,
            description,
            payload,
            result,
            depends_on,
            failed_attempts,
        })
    }

    /// Reads a task's dependencies. One that has been pruned from the history has no status.
    pub async fn dependencies(&self, key: &str) -> Result<Vec<Dependency>> {
        let entries = self.scan_all(index::needs(key)).await?;
        let edges: Vec<DependencyRecord> = self.get_all(&keys_of(&entries)).await?.into_iter().flatten().collect();
        let keys: Vec<String> = edges.iter().map(|edge| edge.dependency.clone()).collect();
        let tasks = self.get_all::<TaskRecord>(&keys).await?;
        let dependency = |(edge, task): (DependencyRecord, Option<TaskRecord>)| Dependency {
            key: edge.dependency,
            status: task.map(|t| t.status),
            state: edge.state,
        };
        Ok(edges.into_iter().zip(tasks).map(dependency).collect())
    }
}

#[async_trait]
impl TaskQueue for Store {
    async fn keys(&self, ids: &[IdPrefix]) -> Result<Vec<String>> {
        let mut keys = Vec::with_capacity(ids.len());
        // The first candidate is nearly always the right one, so try all of those in a single lookup.
        let first: Vec<String> = ids
            .iter()
            .map(|id| candidate_keys(id.as_str()).next().unwrap_or(id.as_str()).to_owned())
            .collect();
        let records = self.get_all::<TaskRecord>(&first).await?;
        for ((id, key), record) in ids.iter().zip(first).zip(records) {
            let is_it = record.is_some_and(|r| r.id.as_str().starts_with(id.as_str()));
            keys.push(if is_it {
                key
            } else {
                self.resolve::<TaskRecord>(Noun::Task, id, |t| &t.id).await?.key
            });
        }
        Ok(keys)
    }

    async fn find(&self, id: &IdPrefix) -> Result<Task> {
        let (Keyed { key, record }, (_, clock)) =
            try_join(self.resolve(Noun::Task, id, |t: &TaskRecord| &t.id), self.now()).await?;
        let mut found = task(key, record, &clock);
        self.mark_stranded(std::slice::from_mut(&mut found)).await?;
        Ok(found)
    }

    async fn show(&self, id: &IdPrefix) -> Result<TaskDetail> {
        let (Keyed { key, record }, (_, clock)) =
            try_join(self.resolve(Noun::Task, id, |t: &TaskRecord| &t.id), self.now()).await?;
        self.detail(key, record, &clock).await
    }

    async fn list(&self, filter: &TaskFilter) -> Result<Page<Task>> {
        let (_, clock) = self.now().await?;
        let resume = filter.cursor.as_deref().map(decode_cursor).transpose()?;
        let mut statuses: Vec<TaskStatus> = TaskStatus::ALL.into_iter().filter(|s| filter.may_fit(*s)).collect();
        let mut after = None;
        if let Some(entry) = &resume {
            let at = entry.parts().get(1).copied().unwrap_or_default();
            let passed = statuses.iter().position(|s| s.word() == at);
            let passed = passed.zip(pending::place(entry));
            let given = filter.cursor.as_deref().unwrap_or_default();
            let (passed, place) =
                passed.ok_or_else(|| Error::invalid("cursor", given, "a cursor from an earlier page"))?;
            statuses.drain(..passed);
            after = Some(place);
        }
        let mut items = Vec::new();
        let mut cursor = None;
        let mut left = limits::TASKS_PER_LOOK;
        'all: for status in statuses {
            let mut source = Source::open(self, status, &filter.tags, after.take()).await?;
            loop {
                let places = source.page(self).await?;
                if places.is_empty() {
                    break;
                }
                let keys: Vec<String> = places.iter().map(|(_, key)| key.clone()).collect();
                let records = self.get_all::<TaskRecord>(&keys).await?;
                left = left.saturating_sub(places.len());
                // A page may end on a task that doesn't match. The next one then resumes after the last task examined.
                let end = places
                    .last()
                    .map(|(order, key)| index::status(status.word(), order, key));
                for ((order, key), record) in places.into_iter().zip(records) {
                    let Some(record) = record.filter(|r| filter.fits(r)) else {
                        continue;
                    };
                    if items.len() + 1 == filter.limit {
                        cursor = Some(page::cursor(&index::status(status.word(), &order, &key)));
                    }
                    items.push(task(key, record, &clock));
                    if cursor.is_some() {
                        break 'all;
                    }
                }
                if left == 0 {
                    cursor = end.as_ref().map(page::cursor);
                    break 'all;
                }
            }
        }
        self.mark_stranded(&mut items).await?;
        Ok(Page { items, cursor })
    }

    async fn of_session(&self, session: &Id) -> Result<Vec<Task>> {
        let scan = self.scan_all(index::owned_in(session.as_str(), Table::Task));
        let (entries, (_, clock)) = try_join(scan, self.now()).await?;
        let tasks = self.keyed(keys_of(&entries)).await?;
        Ok(tasks
            .into_iter()
            .map(|Keyed { key, record }| task(key, record, &clock))
            .collect())
    }
}
