//! Tells an event loop which of its calls have finished, without taking the GIL.

use std::io::{self, PipeReader, PipeWriter, Read, Write};
use std::sync::{Arc, Mutex};

use agentcoord_system::files::raw_descriptor;
use pyo3::prelude::*;
use pyo3::types::PyList;
use tokio::sync::Notify;

use crate::interpreter::{to_object, without_collector};
use crate::runtime::{Owned, lock};

/// The numbers of the calls that have finished since Python last asked.
pub(crate) struct FinishedCalls {
    numbers: Mutex<Vec<u64>>,
    /// It holds one byte while there are numbers, so neither end ever blocks.
    pipe: Option<(PipeReader, PipeWriter)>,
    /// Takes the place of the pipe, if there's none.
    pub(crate) added: Notify,
}

impl FinishedCalls {
    pub(crate) fn add(&self, number: u64) {
        let mut numbers = lock(&self.numbers);
        numbers.push(number);

        match &self.pipe {
            // Both ends are open, and the pipe is empty, so this can't fail.
            Some((_, writer)) if numbers.len() == 1 => drop({ writer }.write_all(b".")),
            Some(_) => {}
            None => self.added.notify_one(),
        }
    }

    fn take(&self) -> io::Result<Vec<u64>> {
        let mut numbers = lock(&self.numbers);
        if let Some((reader, _)) = &self.pipe
            && !numbers.is_empty()
        {
            { reader }.read_exact(&mut [0])?;
        }
        Ok(std::mem::take(&mut numbers))
    }
}

/// Collects finished calls. An event loop watches its `descriptor`. If it has none, a thread has to wait for it.
#[pyclass(frozen, module = "agentcoord._native")]
pub(crate) struct Inbox {
    finished: Owned<Arc<FinishedCalls>>,
    #[pyo3(get)]
    descriptor: Option<i32>,
}

impl Inbox {
    pub(crate) fn share(&self, py: Python<'_>) -> PyResult<Arc<FinishedCalls>> {
        self.finished.get(py).cloned()
    }
}

#[pymethods]
impl Inbox {
    #[new]
    fn new(py: Python<'_>, has_pipe: bool) -> PyResult<Py<Self>> {
        let pipe = has_pipe.then(io::pipe).transpose()?;
        let descriptor = pipe.as_ref().and_then(|(reader, _)| raw_descriptor(reader));
        let finished = Owned::new(Arc::new(FinishedCalls {
            numbers: Mutex::default(),
            pipe,
            added: Notify::new(),
        }));
        to_object(py, Self { finished, descriptor })
    }

    /// Removes the numbers of the finished calls. A forked child gets none, because they belong to its parent.
    fn take<'py>(&self, py: Python<'py>) -> PyResult<Bound<'py, PyList>> {
        let numbers = match self.finished.get(py) {
            Ok(finished) => finished.take()?,
            Err(_) => Vec::new(),
        };
        without_collector(py, || PyList::new(py, numbers))
    }
}
