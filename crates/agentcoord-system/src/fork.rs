//! Global state that a forked child doesn't share with its parent.

use std::sync::OnceLock;

use crate::system::fork::depth;
pub use crate::system::fork::has_closed_descriptors;

/// A `static` that every process initializes for itself.
///
/// A forked child has none of its parent's threads, so the parent's value could be locked forever, or describe threads
/// that don't exist. The child never touches that value, not even to drop it.
#[derive(Debug)]
pub struct PerProcess<T> {
    value: OnceLock<T>,
    /// Only ever set in a forked child.
    in_child: OnceLock<Box<Self>>,
}

impl<T> PerProcess<T> {
    /// Creates an empty cell.
    #[must_use]
    pub const fn new() -> Self {
        Self {
            value: OnceLock::new(),
            in_child: OnceLock::new(),
        }
    }

    /// Returns this process's value, if it has one.
    pub fn get(&self) -> Option<&T> {
        self.own_cell().get()
    }

    /// Returns this process's value, which `init` creates on the first call.
    pub fn get_or_init(&self, init: impl FnOnce() -> T) -> &T {
        self.own_cell().get_or_init(init)
    }

    fn own_cell(&self) -> &OnceLock<T> {
        let mut cell = self;
        for _ in 0..depth() {
            cell = cell.in_child.get_or_init(Box::default);
        }
        &cell.value
    }
}

impl<T> Default for PerProcess<T> {
    fn default() -> Self {
        Self::new()
    }
}
