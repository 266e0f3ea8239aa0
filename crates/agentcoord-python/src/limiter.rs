//! A rate limiter, and the quota that a call has taken from it.

use std::sync::Arc;

use pyo3::prelude::*;
use tokio::sync::Mutex;

use crate::call::Call;
use crate::convert::{not_negative, seconds};
use crate::error::raise;
use crate::interpreter::to_object;
use crate::runtime::Owned;
use crate::session::Session;

/// A rate limiter. Each call uses the session that's current at the time.
#[pyclass(frozen, module = "agentcoord._native")]
pub(crate) struct Limiter {
    session: Py<Session>,
    limiter: Owned<agentcoord::flow::Limiter>,
}

#[pymethods]
impl Limiter {
    #[new]
    fn new(
        py: Python<'_>,
        session: Py<Session>,
        name: String,
        per: f64,
        requests: Option<i64>,
        tokens: Option<i64>,
        burst: Option<f64>,
    ) -> PyResult<Py<Self>> {
        let client = session.get().client(py)?;
        let build = || {
            let mut limiter = client.limiter(name, seconds("per", per)?);
            if let Some(quota) = requests {
                limiter = limiter.requests(not_negative("requests", quota)?);
            }
            if let Some(quota) = tokens {
                limiter = limiter.tokens(not_negative("tokens", quota)?);
            }
            if let Some(burst) = burst {
                limiter = limiter.burst(seconds("burst", burst)?);
            }
            limiter.validate().map(|()| limiter)
        };

        let limiter = Owned::new(build().map_err(|error| raise(py, error))?);
        to_object(py, Self { session, limiter })
    }

    fn take(&self, py: Python<'_>, tokens: i64, wait: f64, cancels_handlers: bool) -> PyResult<Call> {
        let writer = self.session.get().writer(py)?;
        let limiter = self.limiter.get(py)?.clone();
        let take = writer.send_unless_lost(wait, cancels_handlers, move |client, wait| async move {
            let request = limiter.with_client(client).take(not_negative("tokens", tokens)?);
            let reservation = request.wait(wait).await?;
            Ok(Reservation(Owned::new(Arc::new(Mutex::new(reservation)))))
        });
        Ok(Call::new(take))
    }

    fn pause(&self, py: Python<'_>, duration: f64) -> PyResult<Call> {
        let writer = self.session.get().writer(py)?;
        let limiter = self.limiter.get(py)?.clone();
        Ok(writer.call(move |client| async move {
            Ok(limiter
                .with_client(client)
                .pause(seconds("duration", duration)?)
                .await?)
        }))
    }
}

/// The quota that was taken for one call.
#[pyclass(frozen, module = "agentcoord._native")]
pub(crate) struct Reservation(Owned<Arc<Mutex<agentcoord::flow::Reservation>>>);

#[pymethods]
impl Reservation {
    fn used(&self, py: Python<'_>, tokens: i64) -> PyResult<Call> {
        let reservation = Arc::clone(self.0.get(py)?);
        let correct = async move {
            let tokens = not_negative("tokens", tokens)?;
            reservation.lock().await.used(tokens).await;
            Ok(())
        };
        Ok(Call::new(correct).shielded())
    }
}
