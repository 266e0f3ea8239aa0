//! The tamper-evident log of decisions.
//!
//! Add to it with [`log_decision`](crate::CoordinationClient::log_decision), and read it with [`AuditLog`]. To check
//! that nobody has tampered with it, call [`verify`](fn@verify).

mod anchor;
mod explain;
mod seal;
mod verify;

pub use self::anchor::Anchor;
pub use self::verify::{Missing, Report, verify};
#[doc(hidden)]
pub use self::{
    anchor::{MARK, anchor},
    explain::explain,
    seal::{head, seal},
};
#[doc(hidden)]
pub use crate::backend::audit_entry::{BackendChange, Entry};

#[doc(inline)]
#[rustfmt::skip]
pub use agentcoord_core::{
    audit::{AuditEntry, AuditLog, Extent},
    audit::{chain::Head, verify::{Finding, Witness}},
};
