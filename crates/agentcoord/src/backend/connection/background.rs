//! A thread with its own runtime, for work that must keep running while the caller's executor is blocked.

use std::sync::mpsc;

use agentcoord_core::{Error, Result};
use tokio::runtime::{Builder, Handle, Runtime};
use tokio::sync::oneshot;

/// A handle to the thread. Dropping it stops the thread, along with any tasks that are still running there.
pub(crate) struct Background {
    pub(crate) runtime: Handle,
    _stop: oneshot::Sender<()>,
}

impl Background {
    pub(super) fn start() -> Result<Self> {
        let start_error = |error| Error::backend("could not start the heartbeat thread", error);
        let (stop, stopped) = oneshot::channel();

        // Start the thread first, and send it the runtime afterward. Otherwise, a failure to spawn the thread would
        // drop the runtime here, and dropping a runtime from async code panics.
        let (runtime_sender, runtime_receiver) = mpsc::channel::<Runtime>();
        let run = move || {
            // Nothing arrives if the runtime couldn't be built.
            if let Ok(runtime) = runtime_receiver.recv() {
                // The wait ends with an error when `_stop` is dropped, which is the signal to exit.
                runtime.block_on(stopped).unwrap_or(());
            }
        };
        let thread = std::thread::Builder::new().name("agentcoord".into());
        drop(thread.spawn(run).map_err(start_error)?);

        let runtime = Builder::new_current_thread()
            .enable_all()
            .build()
            .map_err(start_error)?;
        let handle = runtime.handle().clone();
        // This can't fail, because the thread is waiting for it.
        drop(runtime_sender.send(runtime));

        Ok(Self {
            runtime: handle,
            _stop: stop,
        })
    }
}
