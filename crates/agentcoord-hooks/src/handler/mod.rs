//! [`EventHandler`], which holds everything that's needed to handle one event in one repository.
//!
//! Its methods are grouped by subject, in [`dispatch`](crate::dispatch) and the modules that it calls.

pub(crate) mod agent;
mod checkouts;
pub(crate) mod error;
mod event_handler;
pub(crate) mod options;
pub(crate) mod outcomes;
mod runtime;
mod status;

pub(crate) use self::checkouts::{is_in_other_checkout, is_on_file};
pub(crate) use self::event_handler::EventHandler;
pub(crate) use self::runtime::new_runtime;
