//! `agentcoord._native`, the native module behind the Python package in `python/agentcoord/`.
//!
//! It exposes each of the client crate's operations once, as a [`call::Call`] that blocking code can wait for and an
//! event loop can await. The user-facing names, defaults and documentation are in the Python files.
//! Read [`interpreter`] before you add anything that touches a Python object.

// The tests are in Python. `cargo test --lib` still builds this crate, but has no interpreter to link it with.
#![cfg(not(test))]
#![cfg_attr(not(test), warn(clippy::disallowed_methods))]

mod approval;
mod bulk;
mod call;
mod closing;
mod convert;
mod credentials;
mod directory;
mod ending;
mod error;
mod events;
mod fate;
mod holds;
mod hung;
mod inbox;
mod interpreter;
mod limiter;
mod lock;
mod log;
mod new_task;
mod outcome;
mod permit;
mod record;
mod runtime;
mod schedule;
mod session;
mod stream;
mod task;
mod testing;
mod views;
mod worker;
mod workflow;
mod writer;

use pyo3::prelude::*;

// The bindings have only been tested with the GIL, and PyO3 would otherwise declare that they work without it.
#[pymodule(gil_used = true)]
mod _native {
    use pyo3::prelude::*;

    #[pymodule_export]
    use super::approval::Approval;
    #[pymodule_export]
    use super::bulk::{cancel_tasks, retry_tasks};
    #[pymodule_export]
    use super::call::{CallHandle, wait_for_inbox};
    #[pymodule_export]
    use super::closing::close_sessions;
    #[pymodule_export]
    use super::credentials::Credentials;
    #[pymodule_export]
    use super::ending::Ending;
    #[pymodule_export]
    use super::events::{Events, follow_events};
    #[pymodule_export]
    use super::hung::take_hung_tasks;
    #[pymodule_export]
    use super::inbox::Inbox;
    #[pymodule_export]
    use super::limiter::{Limiter, Reservation};
    #[pymodule_export]
    use super::lock::Lock;
    #[pymodule_export]
    use super::log::next_warning;
    #[pymodule_export]
    use super::new_task::check_tag;
    #[pymodule_export]
    use super::permit::Permit;
    #[pymodule_export]
    use super::schedule::{list_schedules, remove_schedule, start_schedule};
    #[pymodule_export]
    use super::session::{Message, Session, open, upgrade_workspace};
    #[pymodule_export]
    use super::stream::TaskStream;
    #[pymodule_export]
    use super::task::Task;
    #[pymodule_export]
    use super::testing::TestDriver;
    #[pymodule_export]
    use super::views::{
        agents::Agents,
        approvals::Approvals,
        audit::Audit,
        board::Board,
        locks::list_locks,
        tasks::{TaskWatch, Tasks},
    };
    #[pymodule_export]
    use super::worker::{Job, NativeWorker};
    #[pymodule_export]
    use super::workflow::Step;

    #[pymodule_init]
    fn init(module: &Bound<'_, PyModule>) -> PyResult<()> {
        super::log::collect();
        super::interpreter::import(module.py())
    }
}
