//! A scratch workspace on SQLite to import into.

use std::collections::BTreeMap;
use std::path::Path;

use agentcoord::backend::{Config, Connection, ProcessLifetime, Store};
use agentcoord::core::history::PruneHistory;
use agentcoord::core::ids::{Csn, IdPrefix};
use agentcoord::core::op::{Actor, Verb, decode};
use agentcoord::core::record::{Image, TaskRecord};
use agentcoord::core::table::{Keyed, Table};
use agentcoord::core::task::{SettleTask, TaskStatus};
use tempfile::TempDir;

use super::{Notes, read};
use crate::diff::{Diff, Plan};
use crate::error::PlanError;
use crate::import::Import;
use crate::item::Item;
use crate::order::Phases;
use crate::report::Report;
use crate::source::Source;
use crate::stream::TaskIds;

pub(super) struct Workspace {
    root: TempDir,
    connection: Connection,
    pub(super) notes: Notes,
    pub(super) phases: Phases,
}

impl Workspace {
    pub(super) async fn new() -> Self {
        let root = tempfile::tempdir().expect("a directory");
        let config = Config::new(root.path(), root.path().join("state"));

        Self {
            connection: Connection::open(config, ProcessLifetime::OneShot)
                .await
                .expect("a connection"),
            root,
            notes: Notes::default(),
            phases: Phases::InOrder,
        }
    }

    pub(super) fn root(&self) -> &Path {
        self.root.path()
    }

    pub(super) async fn store(&self) -> Store {
        self.connection.store().await.expect("a store")
    }

    async fn diff(&self, import: Import) -> Result<Diff, PlanError> {
        match import {
            Import::Plan(plan) => plan.diff(&self.store().await, &self.notes).await,
            Import::Issues(issues) => issues.diff(&self.store().await, &self.notes).await,
            Import::JsonLines(_) => panic!("JSON lines have no diff"),
        }
    }

    /// Lists the tasks that an import would create, as `title < dependency, dependency`.
    pub(super) async fn preview(&self, content: impl AsRef<[u8]>) -> Result<String, PlanError> {
        let preview = match read(content, self.phases, &self.notes)? {
            Import::JsonLines(lines) => {
                let open_store = async || Ok::<_, PlanError>(self.store().await);
                let lines = lines.validate(self.root.path(), open_store, &self.notes).await?;
                lines.preview(&self.store().await).await?
            }
            import => self.diff(import).await?.preview(),
        };

        let changes = preview.changes.iter().map(|change| match &change.dependencies[..] {
            [] => change.title.clone(),
            dependencies => format!("{} < {}", change.title, dependencies.join(", ")),
        });
        Ok(Vec::from_iter(changes).join("; "))
    }

    pub(super) async fn try_import(&self, text: &str) -> Result<Report, PlanError> {
        match read(text, self.phases, &self.notes)? {
            Import::JsonLines(lines) => {
                let open_store = async || Ok::<_, PlanError>(self.store().await);
                let lines = lines.validate(self.root.path(), open_store, &self.notes).await?;
                lines
                    .apply(&self.connection, &person(), TaskIds::Collect, &self.notes)
                    .await
            }
            import => self.diff(import).await?.apply(&self.connection, &person()).await,
        }
    }

    /// Imports `text`, and counts the created, updated, closed and unchanged tasks.
    pub(super) async fn import(&self, text: &str) -> [usize; 4] {
        let report = self.try_import(text).await.expect("an import");
        [report.created, report.updated, report.closed, report.duplicates]
    }

    /// Imports `text` from another file, or from stdin if there's no `path`.
    pub(super) async fn import_from(&self, path: Option<&str>, text: &str) -> Result<Report, PlanError> {
        let source = Source::from_reader("stdin", text.as_bytes())?;
        let import = Import::read(source, path, self.phases, &self.notes)?;
        self.diff(import).await?.apply(&self.connection, &person()).await
    }

    /// Imports open items without reading anything into their titles, as earlier releases did.
    pub(super) async fn import_titles(&self, titles: &[&str]) {
        let items = titles.iter().map(|title| Item::titled(title)).collect();
        let plan = Plan::new("plan".to_owned(), "plan".to_owned(), Some("plan"), items);

        let diff = self.diff(Import::Plan(plan)).await.expect("a diff");
        diff.apply(&self.connection, &person()).await.expect("an import");
    }

    /// Every state that any task has been in, in order. A task that was deleted ends with `None`.
    pub(super) async fn history(&self) -> Vec<(String, Option<TaskRecord>)> {
        let events = self.store().await.events(Csn(0), 10_000).await.expect("events");
        let images = events.into_iter().flat_map(|event| event.images);

        let read_task = |image: Image| {
            let record = (!image.record.is_empty()).then(|| decode(&image.record, "task").expect("a task"));
            (image.key, record)
        };
        images
            .filter(|image| image.table == Table::Task)
            .map(read_task)
            .collect()
    }

    /// The tasks, oldest first.
    pub(super) async fn tasks(&self) -> Vec<Keyed<TaskRecord>> {
        let latest = BTreeMap::from_iter(self.history().await);

        let mut tasks: Vec<_> = latest
            .into_iter()
            .filter_map(|(key, record)| Some(Keyed { key, record: record? }))
            .collect();
        tasks.sort_by_key(|task| task.seq);
        tasks
    }

    pub(super) async fn task(&self, title: &str) -> Keyed<TaskRecord> {
        self.tasks()
            .await
            .into_iter()
            .find(|task| task.title == title)
            .expect(title)
    }

    pub(super) async fn description(&self, title: &str) -> String {
        let id = IdPrefix::parse("id", &self.task(title).await.key).expect("an id");
        let detail = self.store().await.tasks().show(&id).await.expect("a task");
        detail.description.expect("a description")
    }

    /// The titles of the tasks that an agent could claim.
    pub(super) async fn claimable(&self) -> Vec<String> {
        let pending = self
            .tasks()
            .await
            .into_iter()
            .filter(|task| task.status == TaskStatus::Pending);
        pending.map(|task| task.record.title).collect()
    }

    pub(super) async fn run<V: Verb>(&self, request: V) -> V::Reply {
        self.connection.run(&person(), request).await.expect("a reply")
    }

    pub(super) async fn complete(&self, title: &str) {
        let key = self.task(title).await.key;
        self.run(SettleTask { key, note: None }).await;
    }

    /// Deletes the finished tasks.
    pub(super) async fn prune(&self) {
        let pruned = self.run(PruneHistory { older_than: 0, keep: 0 }).await;
        assert!(pruned.tasks > 0);
    }
}

fn person() -> Actor {
    Actor::Human("ann".to_owned())
}
