//! The part of `agentcoord.testing` that skips time.

use std::sync::Arc;

use pyo3::prelude::*;
use tokio::sync::Mutex;

use crate::call::Call;
use crate::convert::seconds;
use crate::interpreter::{from_list, to_object};
use crate::runtime::Owned;
use crate::session::Session;

#[pyclass(frozen, module = "agentcoord._native")]
pub(crate) struct TestDriver(Owned<Arc<Mutex<agentcoord::testing::TestDriver>>>);

#[pymethods]
impl TestDriver {
    #[new]
    fn new(
        py: Python<'_>,
        session: &Session,
        #[pyo3(from_py_with = from_list)] tags: Vec<String>,
    ) -> PyResult<Py<Self>> {
        let driver = agentcoord::testing::TestDriver::for_tags(session.client(py)?, tags);
        to_object(py, Self(Owned::new(Arc::new(Mutex::new(driver)))))
    }

    fn allow(&self, py: Python<'_>, duration: Option<f64>) -> PyResult<Call> {
        let driver = Arc::clone(self.0.get(py)?);
        Ok(Call::new(async move {
            let duration = duration.map(|duration| seconds("duration", duration)).transpose()?;
            Ok(driver.lock().await.allow(duration).await?)
        }))
    }

    fn has_work(&self, py: Python<'_>) -> PyResult<Call> {
        let driver = Arc::clone(self.0.get(py)?);
        Ok(Call::new(async move { Ok(driver.lock().await.has_work().await?) }))
    }
}
