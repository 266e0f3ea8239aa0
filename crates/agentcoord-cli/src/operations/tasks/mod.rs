//! Task operations shared by several commands.

pub(crate) mod bulk;
pub(crate) mod claimed;
pub(crate) mod import;
pub(crate) mod next;
pub(crate) mod overlap;
pub(crate) mod remaining;
pub(crate) mod scope;
pub(crate) mod tick;
