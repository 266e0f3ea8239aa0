//! Notifies a process when its namespace's mode changes, so that it can resume waiting on the new backend.

use std::time::Duration;

use agentcoord_core::Result;
use agentcoord_system::watch::Waker;

use crate::error::Fault;
use crate::ipc::signals;
use crate::namespace::Namespace;

/// How long to wait for a notification before reading the mode word anyway.
const FALLBACK_POLL_INTERVAL: Duration = Duration::from_secs(5);

/// A thread that reads the mode word whenever its file is written to. It stops on drop.
#[derive(Debug)]
pub struct ModeWatch {
    _thread: Waker,
}

impl ModeWatch {
    /// Starts a thread that calls `on_change` whenever the word changes. `on_change` must not block.
    ///
    /// # Errors
    /// `Unavailable` if the thread can't be started.
    pub fn start(namespace: &Namespace, on_change: impl Fn() + Send + 'static) -> Result<Self> {
        let path = &namespace.files().mode;
        let (waker, mut listener) = signals::listen(path)?;
        let namespace = namespace.clone();
        let mut seen = namespace.mode_word();

        let thread = move || {
            while listener.wait(Some(FALLBACK_POLL_INTERVAL)).is_some() {
                let word = namespace.mode_word();
                if word != seen {
                    seen = word;
                    on_change();
                }
            }
        };

        std::thread::Builder::new()
            .name("agentcoord-mode".into())
            .spawn(thread)
            .map_err(Fault::io("start a thread to watch", path))?;
        Ok(Self { _thread: waker })
    }
}
