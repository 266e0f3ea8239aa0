//! SQLite's own locks are safe on Windows, where a lock belongs to the handle that took it.

use std::ffi::CStr;

/// Returns the name of the VFS to open databases with.
#[must_use]
pub fn vfs() -> &'static CStr {
    c"win32"
}
