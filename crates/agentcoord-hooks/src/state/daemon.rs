//! Remembers that Codex runs its hooks in a daemon, which explains why they ignore a terminal's variables.

use std::path::Path;

use agentcoord::backend::state_file::CacheFile;
use agentcoord::core::agent::ProcessIdentity;
use agentcoord::internal::process::{self, Liveness};
use agentcoord_caller::nearest_coding_agent;

use crate::event::Event;
use crate::integrations::EventKind;

/// What to tell a person whose Codex uses the daemon.
pub const DAEMON_ADVICE: &str = "Codex runs hooks in a shared daemon, which keeps the variables of the terminal that \
    started it. After changing one, run `codex app-server daemon restart`, or use `codex --no-daemon`";

fn file(state_dir: &Path) -> CacheFile<Option<ProcessIdentity>> {
    CacheFile::new(state_dir.join("hook-daemon"))
}

/// Records the daemon when one of its sessions starts. This has to work even if the settings or the backend don't.
pub(crate) fn record_daemon(event: &Event, state_dir: &Path) {
    if event.kind == EventKind::SessionStart
        && state_dir.exists()
        && let Some(daemon) = nearest_coding_agent().filter(|agent| agent.is_daemon)
    {
        file(state_dir).update(|stored| *stored = Some(daemon.process));
    }
}

/// Returns whether a daemon that has run hooks in this workspace is still there.
#[must_use]
pub fn is_daemon_running(state_dir: &Path) -> bool {
    file(state_dir)
        .read_existing()
        .flatten()
        .is_some_and(|daemon| process::is_alive(&daemon) == Liveness::Alive)
}
