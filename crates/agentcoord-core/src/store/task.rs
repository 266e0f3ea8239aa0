//! The task queue, for any backend.

use std::collections::HashMap;

use async_trait::async_trait;
use futures_util::future::{try_join, try_join3, try_join4};

use super::{MAX_CANDIDATES, SCAN_PAGE_SIZE, Store, record_keys};
use crate::error::{Error, Noun, Result};
use crate::formats::lost_result::is_placeholder;
use crate::history::PrunedImport;
use crate::ids::{Id, IdPrefix, SHORT_ID, candidate_keys};
use crate::key_table::KeyKind;
use crate::op::Blob;
use crate::page::Page;
use crate::record::{DependencyRecord, FailedAttemptRecord, KeyRecord, TaskRecord};
use crate::table::{Entry, Keyed, Range, Table, index};
use crate::task::{
    ClaimRef, ClaimedTask, Dependency, Issue, Task, TaskDetail, TaskExtras, TaskFilter, TaskInput, TaskQueue,
    TaskStatus,
};
use crate::time::{LeaseClock, NEVER};
use crate::{boxed, check};

pub(super) fn build_task(key: String, record: TaskRecord, clock: &LeaseClock) -> Task {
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

        for mut range in [Range::under(&["ready", ""]), Range::under(&["status"])] {
            loop {
                let page = self.engine.scan(&range, SCAN_PAGE_SIZE).await?;
                found.extend(page.iter().filter(|entry| entry.key().starts_with(digits)).cloned());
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
            Some(Keyed { key, record }) => Ok(build_task(key, record, &clock)),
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
        let keys = ids.iter().map(|id| KeyKind::PrunedImport.key(id)).collect();
        let stored = self.get_typed::<PrunedImport>(keys).await?;

        let to_task = |(id, pruned): (&Id, Option<PrunedImport>)| {
            let pruned = pruned?;
            let record = TaskRecord {
                id: id.clone(),
                status: TaskStatus::Completed,
                title: pruned.title,
                key: pruned.key,
                text: pruned.text,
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
        let name = |task: &TaskRecord| Blob::name("task", &task.id, task.description_name());
        self.read_blobs(&Vec::from_iter(tasks.iter().map(name))).await
    }

    /// Reads the payloads and arguments of tasks by their short IDs, in the same order. A missing task has neither.
    #[boxed]
    pub async fn task_inputs(&self, keys: &[String]) -> Result<Vec<TaskInput>> {
        let tasks = self.get_keyed::<TaskRecord>(keys.to_vec()).await?;
        let extras_keys = tasks.iter().map(|task| KeyKind::Extras.key(&task.id)).collect();
        let extras = self.get_typed::<TaskExtras>(extras_keys).await?;

        let mut names = Vec::new();
        for (task, extras) in tasks.iter().zip(extras) {
            let id = extras.unwrap_or_default().find_texts_id(&task.id)?;
            names.extend(["payload", "arguments"].map(|field| Blob::name("task", &id, field)));
        }

        let mut texts = self.read_blobs(&names).await?.into_iter();
        let mut next_input = || TaskInput::from_stored(texts.next().flatten(), texts.next().flatten());
        let by_key: HashMap<_, _> = tasks.iter().map(|task| (&task.key, next_input())).collect();
        Ok(keys
            .iter()
            .map(|key| by_key.get(key).cloned().unwrap_or_default())
            .collect())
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
        self.read_detail(claim.key.clone(), task, &clock).await
    }

    #[boxed]
    async fn read_detail(&self, key: String, record: TaskRecord, clock: &LeaseClock) -> Result<TaskDetail> {
        // A worker is waiting for this, so only ask for what exists. On Redis, a result takes an extra round trip.
        let has_texts = [record.has_description, record.has_payload].contains(&Some(true));
        let texts = async {
            let description = record.description_name();
            if record.has_result == Some(true) {
                self.read_texts("task", &record.id, [description, "payload", "arguments", "result"])
                    .await
            } else if has_texts {
                let fields = [description, "payload", "arguments"];
                let [description, payload, arguments] = self.read_texts("task", &record.id, fields).await?;
                Ok([description, payload, arguments, None])
            } else {
                Ok([const { None }; 4])
            }
        };
        let extras = async {
            if record.definition.is_some() || (has_texts && record.key.is_some()) {
                self.read_extras(&record.id).await
            } else {
                Ok(TaskExtras::default())
            }
        };
        let failed_attempts = self.read_failed_attempts(&key, record.failed_attempts.unwrap_or(0));
        let depends_on = async {
            if record.has_dependencies == Some(true) {
                self.dependencies(&key).await
            } else {
                Ok(Vec::new())
            }
        };
        let ([mut description, payload, arguments, mut result], extras, failed_attempts, depends_on) =
            try_join4(texts, extras, failed_attempts, depends_on).await?;
        let mut input = TaskInput::from_stored(payload, arguments);

        if extras.texts_id.is_some() {
            let (newest_description, newest_input) = self.read_newest_texts(&record.id, &extras).await?;
            if record.has_description == Some(true) && record.text.is_none() {
                description = newest_description;
            }
            input = newest_input;
        }

        // A cleanup has no texts of its own, since only requests carry those.
        let mut module = extras.module;
        let mut parameters = extras.parameters;
        if let Some(task) = record.facts().cleanup_of()
            && let Some(ending) = self.ending(&record).await?
        {
            let id: Id = ending.id.parse()?;
            let extras = self.read_extras(&id).await?;
            (_, input) = self.read_newest_texts(&id, &extras).await?;
            module = extras.module;
            parameters = extras.parameters;
            description.get_or_insert_with(|| match ending.status {
                TaskStatus::Cancelled => format!("Task {task} was {}", ending.reason),
                _ => format!("Task {task} failed: {}", ending.reason),
            });
        }

        let placeholder = result.take_if(|json| is_placeholder(json));
        let result_error = placeholder.map(|_| check::lost_result(&key).to_string());

        let mut task = build_task(key, record, clock);
        self.mark_stranded(std::slice::from_mut(&mut task)).await?;
        Ok(TaskDetail {
            task,
            description,
            payload: input.payload,
            arguments: input.arguments,
            module,
            parameters: parameters.unwrap_or_default(),
            result,
            result_error,
            depends_on,
            failed_attempts,
        })
    }

    /// Reads the description and the input of the last request that was merged into a task, or else its own.
    async fn read_newest_texts(&self, task: &Id, extras: &TaskExtras) -> Result<(Option<String>, TaskInput)> {
        let id = extras.find_texts_id(task)?;
        let fields = ["description", "payload", "arguments"];
        let [description, payload, arguments] = self.read_texts("task", &id, fields).await?;
        Ok((description, TaskInput::from_stored(payload, arguments)))
    }

    /// Reads a task's dependencies. One that has been pruned from the history has no status.
    pub async fn dependencies(&self, key: &str) -> Result<Vec<Dependency>> {
        let entries = self.scan_all(index::needs(key)).await?;
        let edges: Vec<DependencyRecord> = self
            .get_all(&record_keys(&entries))
            .await?
            .into_iter()
            .flatten()
            .collect();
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
        let mut found = build_task(key, record, &clock);
        self.mark_stranded(std::slice::from_mut(&mut found)).await?;
        Ok(found)
    }

    async fn show(&self, id: &IdPrefix) -> Result<TaskDetail> {
        let (Keyed { key, record }, (_, clock)) = try_join(self.resolve_durably(id), self.now()).await?;
        self.read_detail(key, record, &clock).await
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
            .map(|Keyed { key, record }| build_task(key, record, &clock))
            .collect())
    }
}
