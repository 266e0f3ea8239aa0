//! What the program that runs a hook has to supply.

use std::io;
use std::path::PathBuf;
use std::pin::Pin;

use agentcoord_util::environment::Environment;

use crate::integrations::HookCall;

/// Completes when the coding agent has stopped waiting for the hook.
pub type Cancellation = Pin<Box<dyn Future<Output = ()>>>;

/// How to handle an event.
#[derive(Clone, Debug)]
pub struct HookOptions {
    /// The environment that the coding agent runs its hooks in.
    pub environment: Environment,
    /// The `agentcoord` executable. Trial merges and build slots need a background process, so they're skipped without
    /// it.
    pub executable: Option<PathBuf>,
    /// How the hook was called.
    pub call: HookCall,
    /// Starts watching for the coding agent to give up on the hook. It's called inside a Tokio runtime, just before a
    /// hook starts to wait for a person or for news.
    pub watch_for_cancellation: fn() -> io::Result<Cancellation>,
}

impl HookOptions {
    /// Creates options for a standard call that starts no background processes and is never cancelled.
    #[must_use]
    pub fn new(environment: Environment) -> Self {
        Self {
            environment,
            executable: None,
            call: HookCall::Standard,
            watch_for_cancellation: || Ok(Box::pin(std::future::pending())),
        }
    }
}
