//! A held lock.

use std::sync::Arc;
use std::time::{Duration, Instant};

use agentcoord::core::ids::Token;
use agentcoord::core::lock::LockPath;
use agentcoord::lock::{FileLock, LockBuilder};
use agentcoord::{CoordinationClient, Error, Noun};
use pyo3::prelude::*;
use pyo3::types::PyList;
use tokio::sync::Mutex;

use crate::call::Call;
use crate::convert::seconds;
use crate::error::CallError;
use crate::holds::Hold;
use crate::interpreter::to_list;
use crate::runtime::{self, Owned};
use crate::task::Task;
use crate::writer::Writer;

/// How long a cancelled request gets to leave its queue, before a cycle that includes it counts as a deadlock.
const WITHDRAWAL_TIME: Duration = Duration::from_millis(100);

/// The options for locking files.
#[derive(Clone)]
pub(crate) struct Terms {
    pub(crate) paths: Vec<String>,
    pub(crate) intent: Option<String>,
    pub(crate) ttl: Option<f64>,
    pub(crate) shared: bool,
    /// The thread or task that's asking for the lock. Deadlocks are detected between lanes.
    pub(crate) lane: String,
    /// The file and line that asked.
    pub(crate) call_site: String,
}

/// The lock or task that a new lock is nested in, so that the two don't conflict.
#[derive(Clone)]
pub(crate) enum Within {
    Lock(Guard),
    Task(Arc<agentcoord::Task>),
}

impl Within {
    pub(crate) fn new(py: Python<'_>, lock: Option<&Lock>, task: Option<&Task>) -> PyResult<Option<Self>> {
        Ok(match (lock, task) {
            (Some(lock), _) => Some(Self::Lock(Arc::clone(&lock.held.get(py)?.guard))),
            (None, Some(task)) => Some(Self::Task(task.claimed(py)?)),
            (None, None) => None,
        })
    }
}

/// The lock, or `None` once it has been released.
type Guard = Arc<Mutex<Option<FileLock>>>;

struct Held {
    client: CoordinationClient,
    guard: Guard,
    paths: Vec<LockPath>,
    hold: std::sync::Mutex<Option<Hold>>,
}

/// A held lock. It's released in the background when Python drops it.
#[pyclass(frozen, module = "agentcoord._native")]
pub(crate) struct Lock {
    held: Owned<Held>,
    #[pyo3(get)]
    token: u64,
    paths: Vec<String>,
}

impl Lock {
    /// Locks files.
    pub(crate) async fn acquire(
        writer: Writer,
        client: CoordinationClient,
        terms: Terms,
        wait: Duration,
        within: Option<Within>,
    ) -> Result<Self, CallError> {
        // A task's locks are released with its claim, which has a hold of its own.
        let description = match within {
            Some(Within::Task(_)) => None,
            _ => Some(format!("the lock on {}", terms.paths.join(", "))),
        };

        let request = match within {
            None => client.lock_files(terms.paths).lane(terms.lane),
            Some(Within::Task(task)) => task.lock_files(terms.paths),
            Some(Within::Lock(guard)) => match guard.lock().await.as_ref() {
                Some(lock) => lock.lock_files(terms.paths),
                // The outer lock has been released in the meantime, so the new one stands alone.
                None => client.lock_files(terms.paths).lane(terms.lane),
            },
        };
        let mut request = request.called_from(terms.call_site);
        if let Some(intent) = terms.intent {
            request = request.intent(intent);
        }
        if let Some(ttl) = terms.ttl {
            request = request.ttl(seconds("ttl", ttl)?);
        }
        if terms.shared {
            request = request.shared();
        }
        match wait_for_lock(request, wait).await {
            Ok(lock) => {
                let hold = description.map(|description| writer.hold(&client, description));
                Ok(Self::new(client, lock, hold))
            }
            Err(error) => Err(CallError::of_lock(error, &client).await),
        }
    }

    fn new(client: CoordinationClient, lock: FileLock, hold: Option<Hold>) -> Self {
        let paths = lock.paths().to_vec();
        Self {
            token: lock.token().0,
            paths: paths.iter().map(ToString::to_string).collect(),
            held: Owned::new(Held {
                client,
                guard: Arc::new(Mutex::new(Some(lock))),
                paths,
                hold: hold.into(),
            }),
        }
    }
}

#[pymethods]
impl Lock {
    #[getter]
    fn paths<'py>(&self, py: Python<'py>) -> PyResult<Bound<'py, PyList>> {
        to_list(py, &self.paths)
    }

    /// Releases the lock. A second call does nothing.
    fn release(&self, py: Python<'_>) -> PyResult<Call> {
        let held = self.held.get(py)?;
        let guard = Arc::clone(&held.guard);
        runtime::lock(&held.hold).take();

        // A lock that's dropped is released too, and the session's next request waits for that. It wouldn't wait for a
        // shielded call, and could run into its own lock.
        if let Ok(mut idle) = Arc::clone(&guard).try_lock_owned()
            && let Some(lock) = idle.take()
        {
            return Ok(Call::new(async move {
                let _until_released = idle;
                Ok(lock.release().await?)
            }));
        }

        let release = async move {
            match guard.lock().await.take() {
                Some(lock) => Ok(lock.release().await?),
                None => Ok(()),
            }
        };
        Ok(Call::new(release).shielded())
    }

    /// Sets the deadline to `ttl` seconds from now.
    fn renew(&self, py: Python<'_>, ttl: f64) -> PyResult<Call> {
        let released = Error::Stale {
            noun: Noun::Lock,
            id: self.paths.join(", "),
            owner: None,
            current: None,
        };
        let guard = Arc::clone(&self.held.get(py)?.guard);
        Ok(Call::new(async move {
            match guard.lock().await.as_mut() {
                Some(lock) => Ok(lock.renew(seconds("ttl", ttl)?).await?),
                None => Err(released.into()),
            }
        }))
    }

    /// Returns whether the lock still protects all its files.
    fn is_held(&self, py: Python<'_>) -> PyResult<Call> {
        let held = self.held.get(py)?;
        let client = held.client.clone();
        let paths = held.paths.clone();
        let guard = Arc::clone(&held.guard);
        Ok(Call::new(async move {
            let Some(token) = guard.lock().await.as_ref().map(FileLock::token) else {
                return Ok(false);
            };
            Ok(protects(&client, token, &paths).await?)
        }))
    }
}

/// Waits for a lock, and only reports a deadlock that lasts.
///
/// A cancelled request is withdrawn in the background. Its own session waits for that, but other sessions can still see
/// it in the queue for a moment.
async fn wait_for_lock(request: LockBuilder, wait: Duration) -> agentcoord::Result<FileLock> {
    let started = Instant::now();
    let outcome = request.clone().wait(wait).await;
    if !matches!(outcome, Err(Error::Deadlock { .. })) {
        return outcome;
    }

    tokio::time::sleep(WITHDRAWAL_TIME).await;
    let remaining = match wait {
        Duration::MAX => wait,
        // A request that doesn't wait at all can't be part of a deadlock.
        _ => wait.saturating_sub(started.elapsed()).max(Duration::from_millis(1)),
    };
    request.wait(remaining).await
}

/// Asks the backend whether a token still protects all of the paths.
pub(crate) async fn protects(
    client: &CoordinationClient,
    token: Token,
    paths: &[LockPath],
) -> agentcoord::Result<bool> {
    let store = client.store().await?;
    for path in paths {
        if !store.locks().verify(path, token).await?.current {
            return Ok(false);
        }
    }
    Ok(true)
}
