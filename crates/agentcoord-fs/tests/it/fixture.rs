//! A store in a temporary directory, and agents that use it.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use agentcoord_core::agent::{Register, SessionKind};
use agentcoord_core::engine::Engine;
use agentcoord_core::ids::{Epoch, Id, RequestNo, Ticket, Token};
use agentcoord_core::lock::{AcquireLock, LockPath, ReleaseLock};
use agentcoord_core::op::{Actor, Call, Op, Verb, answer};
use agentcoord_core::task::{CreateTasks, NewTask};
use agentcoord_core::{Result, limits};
use agentcoord_fs::{Durability, FsEngine, ModeEngine, ModeLock, ModeRow, Namespace, StateDir, SystemClock};
use tempfile::TempDir;

pub(crate) const EPOCH: Epoch = Epoch(7);
pub(crate) const NAMESPACE: &str = "test";

/// A store whose active backend is SQLite.
pub(crate) struct Store {
    pub(crate) dir: TempDir,
    pub(crate) namespace: Namespace,
}

impl Store {
    pub(crate) fn new() -> Self {
        let store = Self::without_mode();
        let row = ModeRow::serving(EPOCH, ModeEngine::Sqlite);
        ModeLock::take(&store.namespace).unwrap().write(&row).unwrap();
        store
    }

    /// Creates a store for which no backend has been chosen yet.
    pub(crate) fn without_mode() -> Self {
        let dir = tempfile::tempdir().unwrap();
        let namespace = open(dir.path());
        Self { dir, namespace }
    }

    /// Returns the path of one of the namespace's files.
    pub(crate) fn file(&self, name: &str) -> PathBuf {
        self.dir.path().join("namespaces").join(NAMESPACE).join(name)
    }

    pub(crate) fn engine(&self) -> Arc<FsEngine> {
        engine(&self.namespace)
    }
}

pub(crate) fn open(dir: &Path) -> Namespace {
    Namespace::open(&StateDir::open(dir).unwrap(), NAMESPACE).unwrap()
}

pub(crate) fn engine(namespace: &Namespace) -> Arc<FsEngine> {
    let clock = Arc::new(SystemClock::new());
    Arc::new(FsEngine::new(namespace, EPOCH, clock, Durability::Process))
}

/// A backend's client, with its own session.
pub(crate) struct Agent {
    engine: Arc<dyn Engine>,
    pub(crate) client: Id,
    session: Id,
    requests: AtomicU64,
}

impl Agent {
    pub(crate) async fn register(engine: Arc<dyn Engine>, name: &str) -> Self {
        let agent = Self {
            engine,
            client: Id::random(),
            session: Id::random(),
            requests: AtomicU64::new(0),
        };

        let body = Register {
            agent: Id::random(),
            session: agent.session.clone(),
            name: name.to_owned(),
            key: String::new(),
            role: "Tester".into(),
            working_on: None,
            capabilities: Vec::new(),
            host: "here".into(),
            process: None,
            kind: SessionKind::Process,
            ttl: limits::SESSION_TTL,
            parent: None,
            resume: false,
            metadata: None,
            is_generated: false,
            former_name: None,
        };
        let _registered = agent.run_as(Actor::System, body).await.unwrap();
        agent
    }

    pub(crate) fn call<V: Verb>(&self, actor: Actor, body: V) -> Call {
        let request = RequestNo(self.requests.fetch_add(1, Ordering::Relaxed) + 1);
        Call::encode(&Op {
            epoch: EPOCH,
            client: self.client.clone(),
            request,
            actor,
            fence: None,
            body,
        })
        .unwrap()
    }

    pub(crate) fn session(&self) -> Actor {
        Actor::Session(self.session.clone())
    }

    pub(crate) async fn run<V: Verb>(&self, body: V) -> Result<V::Reply> {
        self.run_as(self.session(), body).await
    }

    pub(crate) async fn run_as<V: Verb>(&self, actor: Actor, body: V) -> Result<V::Reply> {
        answer::<V>(&self.engine.step(self.call(actor, body)).await?)
    }

    pub(crate) async fn release(&self, number: Token) {
        let _released = self.run(ReleaseLock { number, paths: vec![] }).await.unwrap();
    }

    /// Returns the ticket of the last request.
    pub(crate) fn last_ticket(&self) -> Ticket {
        Ticket::of(&self.client, RequestNo(self.requests.load(Ordering::Relaxed)))
    }
}

pub(crate) fn lock(path: &str, wait: Option<u64>) -> AcquireLock {
    AcquireLock {
        wait,
        ..AcquireLock::new(vec![LockPath::parse(path).unwrap()])
    }
}

pub(crate) fn tasks(titles: impl IntoIterator<Item = String>) -> CreateTasks {
    CreateTasks::new(titles.into_iter().map(NewTask::titled).collect())
}

/// Runs a future on a new runtime.
pub(crate) fn run<F: Future>(future: F) -> F::Output {
    tokio::runtime::Builder::new_multi_thread()
        .worker_threads(2)
        .enable_all()
        .build()
        .unwrap()
        .block_on(future)
}
