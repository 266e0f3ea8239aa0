//! A held lock.

use std::sync::Arc;

use agentcoord::core::ids::Token;
use agentcoord::core::lock::LockPath;
use agentcoord::core::store::Backend;
use agentcoord::{CoordinationClient, Error, FileLock, Noun};
use pyo3::prelude::*;
use tokio::sync::Mutex;

use crate::call::Call;
use crate::convert::{patience, seconds};
use crate::error::Failure;
use crate::runtime::Owned;
use crate::task::Task;

/// The options for locking files.
pub(crate) struct Terms {
    pub(crate) paths: Vec<String>,
    pub(crate) intent: Option<String>,
    pub(crate) wait: f64,
    pub(crate) ttl: Option<f64>,
    pub(crate) shared: bool,
    /// The thread or task that's asking for the lock. Deadlocks are detected between lanes.
    pub(crate) lane: String,
}

/// The lock or task that a new lock is nested in, so that the two don't conflict.
#[derive(FromPyObject)]
pub(crate) enum Within {
    Lock(Py<Lock>),
    Task(Py<Task>),
}

/// Like [`Within`], but usable without the GIL.
pub(crate) enum Above {
    Lock(Guard),
    Task(Arc<agentcoord::Task>),
}

impl Within {
    pub(crate) fn open(self, py: Python<'_>) -> PyResult<Above> {
        match self {
            Self::Lock(lock) => Ok(Above::Lock(Arc::clone(&lock.get().held.get(py)?.guard))),
            Self::Task(task) => Ok(Above::Task(task.get().claimed(py)?)),
        }
    }
}

/// The lock, or `None` once it has been released.
type Guard = Arc<Mutex<Option<FileLock>>>;

struct Held {
    client: CoordinationClient,
    guard: Guard,
    paths: Vec<LockPath>,
}

/// A held lock. It's released in the background when Python drops it.
#[pyclass(frozen, module = "agentcoord._native")]
pub(crate) struct Lock {
    held: Owned<Held>,
    #[pyo3(get)]
    token: u64,
    #[pyo3(get)]
    paths: Vec<String>,
}

impl Lock {
    /// Locks files.
    pub(crate) async fn acquire(
        client: CoordinationClient,
        terms: Terms,
        within: Option<Above>,
    ) -> Result<Self, Failure> {
        let mut request = match within {
            None => client.lock_files(terms.paths).lane(terms.lane),
            Some(Above::Task(task)) => task.lock_files(terms.paths),
            Some(Above::Lock(guard)) => match guard.lock().await.as_ref() {
                Some(lock) => lock.lock_files(terms.paths),
                // The outer lock has been released in the meantime, so the new one stands alone.
                None => client.lock_files(terms.paths).lane(terms.lane),
            },
        };
        request = request.wait(patience(terms.wait)?);
        if let Some(intent) = terms.intent {
            request = request.intent(intent);
        }
        if let Some(ttl) = terms.ttl {
            request = request.ttl(seconds("ttl", ttl)?);
        }
        if terms.shared {
            request = request.shared();
        }
        match request.await {
            Ok(lock) => Ok(Self::new(client, lock)),
            Err(error) => Err(Failure::of_lock(error, &client).await),
        }
    }

    fn new(client: CoordinationClient, lock: FileLock) -> Self {
        let paths = lock.paths().to_vec();
        Self {
            token: lock.token().0,
            paths: paths.iter().map(ToString::to_string).collect(),
            held: Owned::new(Held {
                client,
                guard: Arc::new(Mutex::new(Some(lock))),
                paths,
            }),
        }
    }
}

#[pymethods]
impl Lock {
    /// Releases the lock. A second call does nothing.
    fn release(&self, py: Python<'_>) -> PyResult<Call> {
        let guard = Arc::clone(&self.held.get(py)?.guard);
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
        let (client, paths, guard) = (held.client.clone(), held.paths.clone(), Arc::clone(&held.guard));
        Ok(Call::new(async move {
            let Some(token) = guard.lock().await.as_ref().map(FileLock::token) else {
                return Ok(false);
            };
            Ok(protects(&client, token, &paths).await?)
        }))
    }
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
