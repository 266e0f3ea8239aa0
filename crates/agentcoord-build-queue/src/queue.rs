//! The entry point of the crate. The other modules add their methods to it.

use agentcoord::settings::Settings;

/// The machine's build queue, as seen from one checkout. Creating one does no I/O.
#[derive(Clone, Copy, Debug)]
pub struct BuildQueue<'a> {
    pub(crate) settings: &'a Settings,
}

impl<'a> BuildQueue<'a> {
    /// Creates a handle for the checkout that `settings` belong to.
    pub fn new(settings: &'a Settings) -> Self {
        Self { settings }
    }

    /// Whether anything has ever joined the queue. Reading the queue's state would create its directory, so readers
    /// check this first.
    pub(crate) fn has_been_used(self) -> bool {
        self.settings.machine_dir().exists()
    }
}
