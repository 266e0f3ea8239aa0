//! What the steps of a hook have in common: the [`agent`] that they act for, its [`Checkouts`], and their errors.

pub(crate) mod agent;
pub(crate) mod audience;
mod checkouts;
pub(crate) mod error;
pub(crate) mod options;
pub(crate) mod outcomes;
mod runtime;
pub(crate) mod status;
pub(crate) mod wakeable;

pub(crate) use self::checkouts::{Checkouts, is_in_other_checkout};
pub(crate) use self::runtime::new_runtime;
