//! The native module `agentcoord._native` of the Python package in `python/agentcoord/`.
//!
//! It offers each operation of the client crate once, as a [`call::Call`]: ordinary code waits for it, and an event
//! loop awaits it. Names, defaults and documentation for users are in the Python files.

mod approval;
mod call;
mod convert;
mod ending;
mod error;
mod events;
mod lock;
mod log;
mod new_task;
mod outcome;
mod permit;
mod record;
mod runtime;
mod session;
mod settings;
mod task;
mod views;
mod worker;

use pyo3::prelude::*;

#[pymodule]
mod _native {
    use pyo3::prelude::*;

    #[pymodule_export]
    use super::approval::Approval;
    #[pymodule_export]
    use super::call::Call;
    #[pymodule_export]
    use super::ending::Ending;
    #[pymodule_export]
    use super::events::{Events, follow_events};
    #[pymodule_export]
    use super::lock::Lock;
    #[pymodule_export]
    use super::permit::Permit;
    #[pymodule_export]
    use super::runtime::end;
    #[pymodule_export]
    use super::session::{Message, Session, open};
    #[pymodule_export]
    use super::task::Task;
    #[pymodule_export]
    use super::views::{
        agents::Agents, approvals::Approvals, audit::Audit, board::Board, locks::list_locks, tasks::Tasks,
    };
    #[pymodule_export]
    use super::worker::{Job, Worker};

    #[pymodule_init]
    fn init(_module: &Bound<'_, PyModule>) -> PyResult<()> {
        super::log::collect();
        Ok(())
    }
}
