//! Closes sessions, either on request or when the program exits.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, Weak};

use agentcoord::CoordinationClient;
use agentcoord::session::ReopeningClient;
use agentcoord_system::fork::PerProcess;
use pyo3::prelude::*;
use tokio::sync::watch;
use tokio::task::JoinSet;

use crate::call::Call;
use crate::holds::Holds;
use crate::runtime::lock;

static SESSIONS: PerProcess<Mutex<Vec<Weak<OpenSession>>>> = PerProcess::new();

/// The requests that are finishing or releasing a session's tasks.
///
/// They continue in the background after a cancellation. If closing the session overtook one, its result would be lost,
/// and its task would be charged with a crash.
#[derive(Clone, Default)]
pub(crate) struct Endings(watch::Sender<()>);

impl Endings {
    /// Keeps the session from closing until `request` has finished or is dropped.
    pub(crate) fn track<F: Future>(&self, request: F) -> impl Future<Output = F::Output> + use<F> {
        let in_flight = self.0.subscribe();
        async move {
            let _in_flight = in_flight;
            request.await
        }
    }
}

/// What closes a session. That determines which of its tasks are charged with a crash.
pub(crate) enum Closer {
    /// The end of its `with` block, without an exception.
    Block,
    /// A call to `close`, an exception or the program's exit.
    Program,
    /// The handler that has this client.
    Handler(CoordinationClient),
}

pub(crate) struct OpenSession {
    pub(crate) sessions: ReopeningClient,
    pub(crate) holds: Holds,
    pub(crate) endings: Endings,
    /// Whether the program has ever claimed a task without a worker.
    pub(crate) has_claimed: AtomicBool,
}

impl OpenSession {
    /// Remembers a session for [`close_sessions`], for as long as the result is alive.
    pub(crate) fn new(client: CoordinationClient) -> Arc<Self> {
        let session = Arc::new(Self {
            sessions: ReopeningClient::new(client),
            holds: Holds::default(),
            endings: Endings::default(),
            has_claimed: AtomicBool::new(false),
        });

        let mut sessions = lock(SESSIONS.get_or_init(Mutex::default));
        sessions.retain(|session| session.strong_count() > 0);
        sessions.push(Arc::downgrade(&session));
        session
    }

    pub(crate) async fn close(self: Arc<Self>, closer: Closer) -> agentcoord::Result<()> {
        // During an outage, a worker's requests would wait indefinitely.
        let client = self.sessions.current();
        tokio::select! {
            () = self.endings.0.closed() => {}
            () = client.connection().stalled() => {}
        }

        let last = self.sessions.stop_reopening().await;
        match closer {
            Closer::Block if self.has_claimed.load(Ordering::Relaxed) => last.close_releasing_all().await,
            Closer::Handler(client) if client.session_id() == last.session_id() => client.close().await,
            _ => last.close().await,
        }
    }
}

/// Closes all of this process's sessions. Returns `None` if it has never had one.
///
/// `error` is the type of the exception that has ended the program.
#[pyfunction]
#[pyo3(signature = (error=None))]
pub(crate) fn close_sessions(error: Option<&str>) -> Option<Call> {
    SESSIONS.get()?;
    if let Some(error) = error {
        for open in list_sessions() {
            open.sessions.current().report_crash(error);
        }
    }

    let closing = close_all();
    Some(Call::new(async move {
        closing.await;
        Ok(())
    }))
}

fn list_sessions() -> Vec<Arc<OpenSession>> {
    let sessions = lock(SESSIONS.get_or_init(Mutex::default));
    sessions.iter().filter_map(Weak::upgrade).collect()
}

/// Closes the sessions that are open now.
pub(crate) fn close_all() -> impl Future<Output = ()> {
    let sessions = list_sessions();
    async move {
        let closing: JoinSet<_> = sessions
            .into_iter()
            .map(|session| session.close(Closer::Program))
            .collect();
        // A session that can't be closed will expire.
        closing.join_all().await;
    }
}
