//! The tamper-evident log of decisions.
//!
//! Add to it with [`log_decision`](crate::CoordinationClient::log_decision), and read it with [`AuditLog`]. The
//! functions here seal and verify it, and create anchors that you can store outside the backend.

mod anchor;
pub(crate) mod entry;
mod explain;
mod seal;
mod verify;

pub use self::anchor::{Anchor, MARK, anchor};
#[doc(hidden)]
pub use self::entry::BackendChange;
pub use self::entry::Entry;
pub use self::explain::explain;
pub use self::seal::{head, seal};
pub use self::verify::{Missing, Report, verify};

#[doc(inline)]
#[rustfmt::skip]
pub use agentcoord_core::{
    audit::{AuditEntry, AuditLog},
};
