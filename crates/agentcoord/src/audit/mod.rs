//! Seals and verifies the audit log, and creates anchors that you can store outside the backend.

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
