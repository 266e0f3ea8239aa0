//! Takes an event to its response, and makes sure that there is one whatever goes wrong.
//!
//! [`handle`] splits the event by repository, and runs [`dispatch`](crate::dispatch) for each under a [`watchdog`]. The
//! reply then goes through [`delivery`], or through [`outage`] if the hook failed. A workspace in an earlier
//! format needs a [`conversion`] first.

pub(crate) mod conversion;
mod delivery;
pub(crate) mod handle;
mod outage;
pub(crate) mod watchdog;
