//! A held semaphore permit.

use std::sync::Arc;
use std::time::Duration;

use agentcoord::CoordinationClient;
use pyo3::prelude::*;
use tokio::sync::Mutex;

use crate::call::Call;
use crate::convert::not_negative;
use crate::error::CallError;
use crate::holds::Hold;
use crate::lock::protects;
use crate::runtime::{Owned, lock};
use crate::writer::Writer;

struct Held {
    client: CoordinationClient,
    /// Empty once the permit has been released.
    permit: Mutex<Option<agentcoord::flow::Permit>>,
    hold: std::sync::Mutex<Option<Hold>>,
}

/// A held permit. It's released in the background when Python drops it.
#[pyclass(frozen, module = "agentcoord._native")]
pub(crate) struct Permit {
    held: Owned<Arc<Held>>,
    #[pyo3(get)]
    slot: usize,
}

impl Permit {
    pub(crate) async fn acquire(
        writer: Writer,
        client: CoordinationClient,
        name: String,
        permits: i64,
        wait: Duration,
        intent: Option<String>,
    ) -> Result<Self, CallError> {
        let semaphore = client.semaphore(name.clone(), not_negative("permits", permits)?);
        let mut request = semaphore.acquire().wait(wait);
        if let Some(intent) = intent {
            request = request.intent(intent);
        }

        let permit = request.await?;
        Ok(Self {
            slot: permit.slot(),
            held: Owned::new(Arc::new(Held {
                hold: Some(writer.hold(&client, format!("the permit for {name}"))).into(),
                client,
                permit: Mutex::new(Some(permit)),
            })),
        })
    }
}

#[pymethods]
impl Permit {
    /// Releases the permit. A second call does nothing.
    fn release(&self, py: Python<'_>) -> PyResult<Call> {
        let held = Arc::clone(self.held.get(py)?);
        lock(&held.hold).take();

        let release = async move {
            match held.permit.lock().await.take() {
                Some(permit) => Ok(permit.release().await?),
                None => Ok(()),
            }
        };
        Ok(Call::new(release).shielded())
    }

    fn is_held(&self, py: Python<'_>) -> PyResult<Call> {
        let held = Arc::clone(self.held.get(py)?);
        Ok(Call::new(async move {
            match held.permit.lock().await.as_ref() {
                Some(permit) => Ok(protects(&held.client, permit.token(), permit.paths()).await?),
                None => Ok(false),
            }
        }))
    }
}
