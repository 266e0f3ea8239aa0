//! The task queue, for any backend.

use std::collections::HashMap;

use async_trait::async_trait;
use futures_util::future::{try_join, try_join3, try_join5};

use super::{BLOB_PAGE_SIZE, MAX_CANDIDATES, SCAN_PAGE_SIZE, Store, record_keys};
use crate::error::{Error, Noun, Result};
use crate::history::PrunedImport;
use crate::ids::{Id, IdPrefix, SHORT_ID, candidate_keys};
use crate::key_table::KeyKind;
use crate::op::Blob;
use crate::page::Page;
use crate::record::{DependencyRecord, FailedAttemptRecord, KeyRecord, TaskRecord};
use crate::table::{Entry, Keyed, Range, Table, index};
use crate::task::{
    ClaimRef, ClaimedTask, Dependency, Issue, Task, TaskDetail, TaskFilter, TaskInput, TaskQueue, TaskStatus,
};
use crate::time::{LeaseClock, NEVER};
use crate::{boxed, check};

impl Store {
    pub(super) async fn resolve_task(&self, id: &IdPrefix) -> Result<Keyed<TaskRecord>> {
        self.resolve::<TaskRecord>(Noun::Task, id, |task| &task.id).await
    }

    /// Like [`Store::resolve_task`], but never returns an outcome that a power failure could take back.
    #[boxed]
    async fn resolve_durably(&self, id: &IdPrefix) -> Result<Keyed<TaskRecord>> {
        let task = self.resolve_task(id).await?;
        if task.record.status.is_final() {
            self.engine.wait_for_disk().await?;
        }
        Ok(task)
    }

    /// Finds the index entries of tasks whose short IDs start with these digits, up to the number listed for an
    /// ambiguous ID.
    ///
    /// To keep adding a task cheap, tasks have no ID index. This scans all the task lists instead.
    #[boxed]
    pub(super) async fn find_tasks_by_prefix(&self, digits: &str) -> Result<Vec<Entry>> {
        let mut found = Vec::new();
        // This many digits is at least a whole key, and the caller has already looked those up.
        if digits.len() >= SHORT_ID {
            return Ok(found);
        }

        for mut range in [
            Range::under(&["ready", ""]),
            Range::under(&["status"]),
            Range::under(&["own"]),
        ] {
            loop {
                let page = self.engine.scan(&range, SCAN_PAGE_SIZE).await?;
                found.extend(
                    page.iter()
                        .filter(|entry| entry.key().starts_with(digits) && index::is_of_task(entry))
                        .cloned(),
                );
                match page.last() {
                    Some(last) if page.len() == SCAN_PAGE_SIZE && found.len() < MAX_CANDIDATES => {
                        range = range.after(last);
                    }
                    _ => break,
                }
            }
        }

        found.truncate(MAX_CANDIDATES);
        Ok(found)
    }
}

impl Store {
    /// Marks the pending tasks that no live session can take.
    pub(super) async fn mark_stranded(&self, tasks: &mut [Task]) -> Result<()> {
        let has_requirements = |task: &&mut Task| {
            // What a cleanup requires comes with a claim, rather than with a session.
            task.status == TaskStatus::Pending && !task.requires.is_empty() && task.facts().cleanup_of().is_none()
        };
        let mut candidates = tasks.iter_mut().filter(has_requirements).peekable();
        if candidates.peek().is_none() {
            return Ok(());
        }

        let capability_sets = self.live_capabilities().await?;
        for task in candidates {
            let can_claim = |capabilities: &Vec<String>| task.requires.iter().all(|name| capabilities.contains(name));
            task.stranded = !capability_sets.iter().any(can_claim);
        }
        Ok(())
    }
}

#[doc(hidden)]
impl Store {
    /// Reads why a task's attempts failed, oldest first.
    async fn read_failed_attempts(&self, key: &str, number: u32) -> Result<Vec<FailedAttemptRecord>> {
        let keys: Vec<String> = (1..=number).map(|n| FailedAttemptRecord::key(key, n)).collect();
        let records = self.get_all::<FailedAttemptRecord>(&keys).await?;
        Ok(records.into_iter().flatten().collect())
    }

    /// Looks up what was created under each idempotency key in the last day, in the order given.
    pub async fn task_keys(&self, keys: &[&str]) -> Result<Vec<Option<KeyRecord>>> {
        let (_, clock) = self.now().await?;
        let keys: Vec<String> = keys.iter().map(|key| KeyKind::TaskKey.key(key)).collect();
        let records = self.get_all::<KeyRecord>(&keys).await?;
        // An expired key is free, even while its record is still stored.
        Ok(records
            .into_iter()
            .map(|key| key.filter(|key| key.expires > clock.now))
            .collect())
    }

    /// Like [`Store::task_keys`], but includes older keys, which only find their task if the digest is the same.
    pub async fn held_task_keys(&self, names: &[&str]) -> Result<Vec<Option<KeyRecord>>> {
        let keys_of = |kind: KeyKind| Vec::from_iter(names.iter().map(|name| kind.key(name)));
        let ((_, clock), fresh, kept) = try_join3(
            self.now(),
            self.get_all::<KeyRecord>(&keys_of(KeyKind::TaskKey)),
            self.get_all::<KeyRecord>(&keys_of(KeyKind::KeptTaskKey)),
        )
        .await?;

        let is_current = |record: &KeyRecord| clock.now < record.expires && record.expires < NEVER;
        let old = fresh.iter().chain(&kept).flatten().filter(|record| !is_current(record));
        let keys = Vec::from_iter(old.map(|record| record.key.clone()));
        let tasks = self.get_keyed::<TaskRecord>(keys).await?;
        let tasks: HashMap<_, _> = tasks.into_iter().map(|task| (task.key, task.record)).collect();

        let mut held = Vec::with_capacity(names.len());
        for ((name, fresh), kept) in names.iter().zip(fresh).zip(kept) {
            held.push(fresh.into_iter().chain(kept).find(|record| {
                is_current(record)
                    || tasks
                        .get(&record.key)
                        .is_some_and(|task| task.holds_key(name, clock.wall))
            }));
        }
        Ok(held)
    }

    /// Finds the newest task that was created with an idempotency key, for at least as long as the key lasts.
    ///
    /// # Errors
    /// `NotFound` if there's none.
    #[boxed]
    pub async fn find_task_by_key(&self, name: &str) -> Result<Task> {
        let record_keys = [KeyKind::TaskKey.key(name), KeyKind::KeptTaskKey.key(name)];
        let (uses, (_, clock)) = try_join(self.get_all::<KeyRecord>(&record_keys), self.now()).await?;

        let keys = Vec::from_iter(uses.into_iter().flatten().map(|used| used.key));
        let mut tasks = self.get_keyed::<TaskRecord>(keys).await?.into_iter();
        // Another task may have been given a pruned one's short ID.
        match tasks.find(|task| task.record.key.as_deref() == Some(name)) {
            Some(Keyed { key, record }) => Ok(Task::from_record(key, record, &clock)),
            None => Err(Error::not_found(Noun::Task, name)),
        }
    }

    /// Looks up the task for each issue, in the order given. An issue without a task yields `None`.
    pub async fn tasks_of_issues(&self, numbers: &[u32]) -> Result<Vec<Option<Keyed<TaskRecord>>>> {
        let ids: Vec<Id> = numbers.iter().copied().map(Issue::task_id).collect();
        self.tasks_of(&ids).await
    }

    /// Like [`Store::tasks_of`], for imported tasks that were completed and have since been pruned. These only have
    /// the fields that an import recognizes them by.
    #[doc(hidden)]
    pub async fn pruned_imports(&self, ids: &[Id]) -> Result<Vec<Option<Keyed<TaskRecord>>>> {
        let keys = Vec::from_iter(ids.iter().map(Id::to_string));
        let stored = self.get_all::<PrunedImport>(&keys).await?;

        let to_task = |(id, pruned): (&Id, Option<PrunedImport>)| {
            let pruned = pruned?;
            let record = TaskRecord {
                id: id.clone(),
                status: TaskStatus::Completed,
                title: pruned.title,
                fingerprint: pruned.fingerprint,
                seq: pruned.seq,
                created_at: pruned.created_at,
                completed_at: pruned.completed_at,
                ..TaskRecord::default()
            };
            let key = pruned.short_id;
            Some(Keyed { key, record })
        };
        Ok(ids.iter().zip(stored).map(to_task).collect())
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
            let under_short_key = stored.next();
            let under_longer_key = stored.next();

            tasks.push(match (under_short_key, under_longer_key) {
                (Some((key, Some(record))), _) if record.id == *id => Some(Keyed { key, record }),
                // Neither key is in use.
                (Some((_, None)), Some((_, None))) => None,
                // Several tasks have had this short ID, so it takes a full lookup.
                _ => match self.resolve_task(&id.into()).await {
                    Err(Error::NotFound { .. }) => None,
                    found => Some(found?),
                },
            });
        }
        Ok(tasks)
    }

    /// Looks up tasks by their IDs or prefixes of those, in the same order.
    #[boxed]
    pub async fn resolve_tasks(&self, ids: &[IdPrefix]) -> Result<Vec<Keyed<TaskRecord>>> {
        // The first candidate is nearly always the right one, so try all of those in a single lookup.
        let likely_keys: Vec<String> = ids
            .iter()
            .map(|id| candidate_keys(id.as_str()).next().unwrap_or(id.as_str()).to_owned())
            .collect();
        let records = self.get_all::<TaskRecord>(&likely_keys).await?;

        let mut tasks = Vec::with_capacity(ids.len());
        for ((id, key), record) in ids.iter().zip(likely_keys).zip(records) {
            tasks.push(match record {
                Some(record) if record.id.as_str().starts_with(id.as_str()) => Keyed { key, record },
                _ => self.resolve_task(id).await?,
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
        let names: Vec<_> = ids.iter().map(|id| Blob::name("task", id, "result")).collect();
        self.read_blobs(&names).await
    }

    /// Reads the descriptions of tasks, in the same order.
    #[doc(hidden)]
    pub async fn task_descriptions(&self, tasks: &[TaskRecord]) -> Result<Vec<Option<String>>> {
        self.read_blobs(&Vec::from_iter(tasks.iter().map(TaskRecord::description_blob)))
            .await
    }

    /// Reads the inputs of tasks by their short IDs, in the same order. A missing task's is empty.
    #[boxed]
    pub async fn task_inputs(&self, keys: &[String]) -> Result<Vec<TaskInput>> {
        let tasks = self.get_all::<TaskRecord>(keys).await?;
        let name = |task: &Option<TaskRecord>| {
            task.as_ref()
                .filter(|task| task.input_size.is_some())
                .map(TaskRecord::input_blob)
        };
        let names = Vec::from_iter(tasks.iter().map(name));

        let mut blobs = Vec::new();
        for page in Vec::from_iter(names.iter().flatten().cloned()).chunks(BLOB_PAGE_SIZE) {
            blobs.extend(self.engine.blobs(page).await?);
        }
        let mut blobs = blobs.into_iter();
        let decode = |name: Option<String>| TaskInput::decode(name.and_then(|_| blobs.next()?).as_deref());
        names.into_iter().map(decode).collect()
    }

    /// Returns a claimed task's details, including its long texts. Whatever came with the claim isn't read again.
    pub async fn claimed(&self, claim: &ClaimRef) -> Result<TaskDetail> {
        let Some(claimed_task) = &claim.claimed_task else {
            return self.show(&IdPrefix::parse("id", &claim.key)?).await;
        };
        let ClaimedTask { now, task, input } = (**claimed_task).clone();

        // The clock is only used to convert deadlines to wall-clock time. The claim gives the same moment in both lease
        // time and wall-clock time, which is all that takes.
        let clock = LeaseClock {
            now,
            wall: task.claimed_at.unwrap_or(0),
            ..LeaseClock::default()
        };
        self.read_detail(claim.key.clone(), task, input, &clock).await
    }

    #[boxed]
    async fn read_detail(
        &self,
        key: String,
        record: TaskRecord,
        input: Option<Vec<u8>>,
        clock: &LeaseClock,
    ) -> Result<TaskDetail> {
        // A worker is waiting for this, so only ask for what exists.
        let read_text = async |name: Option<String>| Ok(self.read_blobs(name.as_slice()).await?.pop().flatten());
        let description = read_text(record.has_description.map(|_| record.description_blob()));
        let result = read_text(record.has_result.map(|_| Blob::name("task", &record.id, "result")));
        let input = async {
            match input {
                Some(input) => Ok(Some(input)),
                None => self.read_input(&record).await,
            }
        };
        let failed_attempts = self.read_failed_attempts(&key, record.failed_attempts.unwrap_or(0));
        let depends_on = async {
            match record.has_dependencies {
                Some(_) => self.dependencies(&key).await,
                None => Ok(Vec::new()),
            }
        };
        let (mut description, result, input, failed_attempts, depends_on) =
            try_join5(description, result, input, failed_attempts, depends_on).await?;
        let input = TaskInput::decode(input.as_deref())?;

        if let Some(ending) = &record.ending {
            description.get_or_insert_with(|| match ending.status {
                TaskStatus::Cancelled => format!("Task {} was {}", ending.task, ending.reason),
                _ => format!("Task {} failed: {}", ending.task, ending.reason),
            });
        }
        let result_error = record.is_result_lost.map(|_| check::lost_result(&key).to_string());

        let mut task = Task::from_record(key, record, clock);
        self.mark_stranded(std::slice::from_mut(&mut task)).await?;
        Ok(TaskDetail {
            task,
            description,
            payload: input.payload,
            arguments: input.arguments,
            module: input.module,
            parameters: input.parameters,
            result,
            result_error,
            depends_on,
            failed_attempts,
        })
    }

    /// Reads a task's input. A cleanup gets the original task's input.
    async fn read_input(&self, task: &TaskRecord) -> Result<Option<Vec<u8>>> {
        let ended = match task.facts().cleanup_of() {
            Some(key) => self.get::<TaskRecord>(key).await?,
            None => None,
        };
        // A cleanup's ID ends like its task's, whereas another task may have been given a pruned one's short ID.
        let ended = ended.filter(|ended| ended.id.as_str()[SHORT_ID..] == task.id.as_str()[SHORT_ID..]);

        let owner = ended.as_ref().unwrap_or(task);
        if owner.input_size.is_none() {
            return Ok(None);
        }
        Ok(self.engine.blobs(&[owner.input_blob()]).await?.pop().flatten())
    }

    /// Reads a task's dependencies, in the order in which its creator named them. One that has been pruned from the history has no status.
    pub async fn dependencies(&self, key: &str) -> Result<Vec<Dependency>> {
        let entries = self.scan_all(index::needs(key)).await?;
        let mut edges: Vec<DependencyRecord> = self
            .get_all(&record_keys(&entries))
            .await?
            .into_iter()
            .flatten()
            .collect();
        edges.sort_by_cached_key(|edge| edge.position.map_or(u64::MAX, u64::from));
        let keys: Vec<String> = edges.iter().map(|edge| edge.dependency.clone()).collect();
        let tasks = self.get_all::<TaskRecord>(&keys).await?;

        let dependency = |(edge, task): (DependencyRecord, Option<TaskRecord>)| Dependency {
            key: edge.dependency,
            status: task.map(|task| task.status),
            state: edge.state,
        };
        Ok(edges.into_iter().zip(tasks).map(dependency).collect())
    }
}

#[async_trait]
impl TaskQueue for Store {
    async fn keys(&self, ids: &[IdPrefix]) -> Result<Vec<String>> {
        let tasks = self.resolve_tasks(ids).await?;
        Ok(tasks.into_iter().map(|task| task.key).collect())
    }

    async fn find(&self, id: &IdPrefix) -> Result<Task> {
        let (Keyed { key, record }, (_, clock)) = try_join(self.resolve_durably(id), self.now()).await?;
        let mut found = Task::from_record(key, record, &clock);
        self.mark_stranded(std::slice::from_mut(&mut found)).await?;
        Ok(found)
    }

    async fn show(&self, id: &IdPrefix) -> Result<TaskDetail> {
        let (Keyed { key, record }, (_, clock)) = try_join(self.resolve_durably(id), self.now()).await?;
        let mut detail = self.read_detail(key, record, None, &clock).await?;
        detail.task.state = self.latest_task_state(&detail.task).await?;
        Ok(detail)
    }

    async fn list(&self, filter: &TaskFilter) -> Result<Page<Task>> {
        self.list_tasks_where(filter, &|_| true).await
    }

    async fn of_session(&self, session: &Id) -> Result<Vec<Task>> {
        let scan = self.scan_all(index::owned_in(session.as_str(), Table::Task));
        let (entries, (_, clock)) = try_join(scan, self.now()).await?;
        let tasks = self.get_keyed(record_keys(&entries)).await?;
        Ok(tasks
            .into_iter()
            .map(|Keyed { key, record }| Task::from_record(key, record, &clock))
            .collect())
    }
}
