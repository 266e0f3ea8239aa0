//! The types that most programs need, in one import.
//!
//! ```
//! use agentcoord::prelude::*;
//! ```
//!
//! It leaves out [`Error`](crate::Error) and [`Result`](crate::Result), which would shadow your own.

#[doc(no_inline)]
#[rustfmt::skip]
pub use crate::{
    approval::Decision,
    session::CoordinationClient,
    task::{Definition, Failure, NewTask, Task, TaskFilter, TaskOutcome, TaskStatus},
    worker::Routes,
    workflow::WorkflowError,
};
